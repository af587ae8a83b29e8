/** Collects concurrent writes into bundles, and gives each caller its own result. */

import {
  type Bundle,
  type Combined,
  Combiner,
  type Command,
  encodeBundle,
  InvalidCommand,
  type Item,
  type ItemOutcome,
  isRefusedWithOthers,
  outcomeOf,
  type Ticket,
  unpackOutcomes,
} from "../../state-machine/index.ts";
import { BatchingDelay } from "./batching-delay.ts";
import { afterCallback } from "./microtask.ts";
import type { AccessVersion, BundleResult, NodeRefusal, WriteResult, WritesResult } from "./types.ts";

/**
 * A full bundle is sent without a batching delay and usually becomes a log entry of its own, so a low limit would split
 * pipelined commands into many small entries.
 */
const COMMANDS_MAX = 2_048;
/** A bundle is full as soon as it reaches this many bytes. */
const BYTES_MAX = 262_144;

type UnpackedResult =
  | Exclude<BundleResult, { readonly kind: "applied" }>
  | {
      readonly kind: "applied";
      readonly outcomes: readonly ItemOutcome[];
      readonly index: number;
      readonly term: number;
    };

type ResultCallback = (result: UnpackedResult) => void;

interface PendingBundle {
  readonly combined: Combined;
  readonly accessVersion: AccessVersion;
  readonly callbacks: readonly ResultCallback[];
}

/**
 * Submits a bundle, and calls `onResult` once with its result. For a full bundle, the returned promise resolves when
 * the next bundle may be submitted, which is usually before the result arrives.
 */
export type SubmitBundle = (
  bundle: Bundle,
  onResult: (result: BundleResult) => void,
  isFull: boolean,
) => void | Promise<void>;

/** A delayed bundle is reconsidered after this many ms, even if no write arrives. */
const RECHECK_MS = 5;

export class Bundler {
  readonly #submit: SubmitBundle;
  readonly #combiner = new Combiner();
  #callbacks: ResultCallback[] = [];
  /** The access version that all commands in `#combiner` share. */
  #accessVersion: AccessVersion;
  /** Full bundles that have not been submitted yet, oldest first. */
  readonly #full: PendingBundle[] = [];
  readonly #delay = new BatchingDelay();
  #inFlight = 0;
  #latestSize = 0;
  #isScheduled = false;
  /** Whether a full bundle has been submitted, and the receiver is not yet ready for the next one. */
  #isSubmitting = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(submit: SubmitBundle) {
    this.#submit = submit;
  }

  write(command: Command, accessVersion?: AccessVersion): Promise<WriteResult> {
    return this.#write(command, accessVersion, true);
  }

  #write(command: Command, accessVersion: AccessVersion, mayJoin: boolean): Promise<WriteResult> {
    this.#useAccessVersion(accessVersion);
    return new Promise((resolve) => {
      try {
        const ticket = this.#combiner.add(command, mayJoin);
        const callback: ResultCallback = (result) =>
          resolve(
            result.kind === "applied" && isRefusedWithOthers(result.outcomes, ticket)
              ? this.#write(command, accessVersion, false)
              : resultOf(result, ticket),
          );
        this.#enqueue(callback, this.#combiner.commands);
      } catch (error) {
        resolve(invalid(error));
      }
    });
  }

  /** Submits commands that must share a bundle. They may be merged with other callers' writes. */
  writeAll(commands: readonly Command[], accessVersion?: AccessVersion): Promise<WritesResult> {
    this.#useAccessVersion(accessVersion);
    return new Promise((resolve) => {
      try {
        const tickets = this.#combiner.addAll(commands);
        const callback: ResultCallback = (result) => {
          if (result.kind !== "applied") return resolve(result);
          const { outcomes, index, term } = result;
          resolve({ kind: "applied", outcomes, tickets, index, term });
        };
        // Measure the size in items, not commands. Identical adds to one counter are merged into one item, which costs
        // as much as a single command.
        this.#enqueue(callback, this.#combiner.items);
      } catch (error) {
        resolve(invalid(error));
      }
    });
  }

  /** Another version starts a new bundle, because the leader refuses an outdated bundle as a whole. */
  #useAccessVersion(accessVersion: AccessVersion): void {
    if (accessVersion === this.#accessVersion) return;
    if (!this.#combiner.isEmpty) {
      this.#full.push(this.#closeBundle());
      this.#scheduleCheck();
    }
    this.#accessVersion = accessVersion;
  }

  /** @param size - the size of the bundle that is being filled, which is compared with `COMMANDS_MAX`. */
  #enqueue(callback: ResultCallback, size: number): void {
    this.#callbacks.push(callback);
    if (size >= COMMANDS_MAX || this.#combiner.bytes >= BYTES_MAX) this.#full.push(this.#closeBundle());
    this.#scheduleCheck();
  }

  #closeBundle(): PendingBundle {
    const callbacks = this.#callbacks;
    this.#callbacks = [];
    return { combined: this.#combiner.take(), accessVersion: this.#accessVersion, callbacks };
  }

  /**
   * Schedules `#check`, which decides whether to send a bundle, for the end of this event loop turn. By then all of the
   * turn's writes have arrived. If there seems to be only one caller, `#check` runs in a microtask instead.
   */
  #scheduleCheck(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const later = this.#latestSize === 1 && this.#inFlight === 0 ? afterCallback : setImmediate;
    later(() => {
      this.#isScheduled = false;
      this.#check();
    });
  }

  #check(): void {
    if (this.#isSubmitting) return;
    const full = this.#full.shift();
    if (full !== undefined) {
      this.#isSubmitting = true;
      void this.#send(full, true).then(() => {
        this.#isSubmitting = false;
        this.#scheduleCheck();
      });
      return;
    }
    if (this.#combiner.isEmpty) return;
    const load = { waiting: this.#combiner.commands, inFlight: this.#inFlight > 0 };
    if (this.#delay.isOver(load, performance.now())) void this.#send(this.#closeBundle(), false);
    else this.#timer ??= setTimeout(() => this.#recheck(), RECHECK_MS);
  }

  #recheck(): void {
    this.#timer = undefined;
    this.#check();
  }

  async #send({ combined, accessVersion, callbacks }: PendingBundle, isFull: boolean): Promise<void> {
    const bundle = { ...encodeBundle(combined), accessVersion };
    this.#delay.sent(isFull ? 0 : bundle.commands, performance.now());
    this.#inFlight += 1;
    this.#latestSize = bundle.commands;
    const onResult = (packed: BundleResult): void => {
      this.#inFlight -= 1;
      const result = unpackResult(packed, combined.items);
      // Do not schedule `#check` here: the next write does. By the time it runs, the other callers of this bundle have
      // sent their next writes too, and all those writes share one bundle.
      for (const callback of callbacks) callback(result);
    };
    await this.#submit(bundle, onResult, isFull);
  }
}

/** Converts an `InvalidCommand` to a refusal, and throws any other error again. */
function invalid(error: unknown): NodeRefusal {
  if (!(error instanceof InvalidCommand)) throw error;
  return { kind: "failed", code: "INVALID_BODY", detail: error.message, retryAfterMs: 0 };
}

export function unpackResult(result: BundleResult, items: readonly Item[]): UnpackedResult {
  if (result.kind !== "applied") return result;
  const { outcomes, index, term } = result;
  return { kind: "applied", outcomes: unpackOutcomes(outcomes, items), index, term };
}

export function resultOf(result: UnpackedResult, ticket: Ticket): WriteResult {
  if (result.kind !== "applied") return result;
  const { outcomes, index, term } = result;
  return { kind: "applied", outcome: outcomeOf(outcomes, ticket), index, term };
}
