/** Follows the value of the demo counter, from a watch and from the responses to this page's writes. */

import type { WatchEvent } from "../../client/index.ts";
import { isLeaderless } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import { DEMO_KEY } from "./demo.ts";
import { keepWatching, type WatchState } from "./watcher.ts";
import type { Writer } from "./writer.ts";

/** The rate of change is averaged over this many ms. */
const RATE_MS = 3_000;
/**
 * The value counts as stale after this many ms without a live watch. The delay avoids a flicker when the watch switches
 * to another node.
 */
const STALE_MS = 800;

export interface DemoReading {
  readonly value: bigint | undefined;
  readonly revision: number;
  readonly isStale: boolean;
  /** The change of the value per second. */
  readonly rate: number;
  /** The error message if a node has refused the watch, or else "". */
  readonly denied: string;
}

export class DemoValue {
  readonly #store: ClusterStore;
  readonly #writer: Writer;
  #value: bigint | undefined;
  #revision = 0;
  #state: WatchState = "waiting";
  #denied = "";
  /** The `performance.now()` at which the value was last known to be current. */
  #freshAtMs = 0;
  /** The values over the last {@link RATE_MS}. */
  readonly #samples: { readonly atMs: number; readonly value: bigint }[] = [];
  #onChange: () => void = () => undefined;

  constructor(store: ClusterStore, writer: Writer) {
    this.#store = store;
    this.#writer = writer;
  }

  /** Starts the watch. @returns a function that stops it. */
  follow(onChange: () => void): () => void {
    this.#onChange = onChange;
    const stopWatch = keepWatching(
      { store: this.#store, writer: this.#writer, prefer: "leader" },
      { key: DEMO_KEY },
      {
        event: (event) => this.#onEvent(event),
        state: (state) => {
          this.#state = state;
          onChange();
        },
        denied: ({ message }) => {
          this.#denied = message;
          this.#value = undefined;
          onChange();
        },
      },
    );
    // The response to a write often arrives before the watch event.
    const unsubscribe = this.#writer.onResult((result) => {
      if (result.kind === "counted" && result.key === DEMO_KEY && result.revision > this.#revision)
        this.#set(result.value, result.revision);
    });
    return () => {
      stopWatch();
      unsubscribe();
    };
  }

  /** Call this several times a second, because it also takes the samples for the rate and the staleness. */
  read(): DemoReading {
    const nowMs = performance.now();
    if (this.#state === "live" && !isLeaderless(this.#store.get())) this.#freshAtMs = nowMs;
    return {
      value: this.#value,
      revision: this.#revision,
      isStale: nowMs - this.#freshAtMs > STALE_MS,
      rate: this.#sampleRate(nowMs),
      denied: this.#denied,
    };
  }

  #onEvent(event: WatchEvent): void {
    if (event.kind === "open" || event.kind === "resync") this.#revision = 0;
    if (event.kind === "open" && event.counter !== undefined) this.#set(event.counter.value, event.revision);
    if (event.kind === "change" && event.revision >= this.#revision) this.#set(event.value, event.revision);
    if (event.kind === "resync") void this.#reread(event);
  }

  /**
   * Reads the counter again after the watch has missed changes. The counter may have been deleted, or a different
   * cluster may be responding.
   */
  async #reread(at: { readonly revision: number; readonly index: number }): Promise<void> {
    const reading = await this.#writer
      .client()
      .get(DEMO_KEY, { consistency: "stale", minIndex: at.index })
      .then(
        (found) => found ?? { value: 0n, revision: at.revision },
        () => undefined,
      );
    if (reading !== undefined && reading.revision >= this.#revision)
      this.#set(reading.value, reading.revision);
  }

  #set(value: bigint, revision: number): void {
    this.#value = value;
    this.#revision = revision;
    this.#denied = "";
    this.#onChange();
  }

  #sampleRate(atMs: number): number {
    const value = this.#value;
    const samples = this.#samples;
    if (value === undefined) return 0;
    const last = samples.at(-1);
    if (last === undefined || atMs - last.atMs > 100) samples.push({ atMs, value });
    while (samples.length > 1 && atMs - (samples[0]?.atMs ?? atMs) > RATE_MS) samples.shift();
    const [first] = samples;
    if (first === undefined || atMs - first.atMs < 500) return 0;
    return Math.round((Number(value - first.value) * 1_000) / (atMs - first.atMs));
  }
}
