/** Gathers writes into bundles, and gives each caller its own result. */

import {
  type Bundle,
  Combiner,
  type Command,
  InvalidCommand,
  outcomeOf,
  partOf,
  type Ticket,
} from "../counter/index.ts";
import { BatchingDelay } from "./batching-delay.ts";
import type { BundleResult, WriteResult } from "./types.ts";

/** Commands in one bundle. What takes bundles has to do other work between two of them. */
const COMMANDS_MAX = 256;
/** A bundle ends with the command that reaches this many bytes. */
const BYTES_MAX = 262_144;

/** Hears what became of the bundle that its commands are in. */
type ResultCallback = (result: BundleResult) => void;

interface PendingBundle {
  readonly bundle: Bundle;
  readonly callbacks: readonly ResultCallback[];
}

/**
 * Takes a bundle and calls `answer` once, with what became of it. After a full one, resolves when it can take the next,
 * which is usually sooner.
 */
export type SubmitBundle = (
  bundle: Bundle,
  onResult: (result: BundleResult) => void,
  isFull: boolean,
) => void | Promise<void>;

/** How often a bundle that is being gathered is looked at if nothing else happens, ms. */
const RECHECK_MS = 5;

export class Bundler {
  readonly #submit: SubmitBundle;
  readonly #combiner = new Combiner();
  #callbacks: ResultCallback[] = [];
  /** Full bundles that were not taken yet, oldest first. */
  readonly #full: PendingBundle[] = [];
  readonly #delay = new BatchingDelay();
  /** Bundles without an answer. */
  #inFlight = 0;
  /** Commands in the latest bundle. */
  #latestSize = 0;
  #isScheduled = false;
  /** Whether a full bundle is being taken. */
  #isSubmitting = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(submit: SubmitBundle) {
    this.#submit = submit;
  }

  write(command: Command): Promise<WriteResult> {
    return new Promise((resolve) => {
      try {
        const ticket = this.#combiner.add(command);
        this.#enqueue((result) => resolve(resultOf(result, ticket)), this.#combiner.commands);
      } catch (error) {
        if (!(error instanceof InvalidCommand)) throw error;
        resolve({ kind: "failed", code: "INVALID_BODY", detail: error.message, retryAfterMs: 0 });
      }
    });
  }

  /** For commands that their caller has gathered. */
  writeAll(bundle: Bundle): Promise<BundleResult> {
    return new Promise((resolve) => {
      const tickets = this.#combiner.join(bundle);
      // A run costs as much as one command.
      this.#enqueue((result) => resolve(extractBundleResult(result, bundle, tickets)), this.#combiner.items);
    });
  }

  /** @param size what is waiting, in commands. */
  #enqueue(callback: ResultCallback, size: number): void {
    this.#callbacks.push(callback);
    if (size >= COMMANDS_MAX || this.#combiner.bytes >= BYTES_MAX) this.#full.push(this.#closeBundle());
    this.#scheduleCheck();
  }

  #closeBundle(): PendingBundle {
    const callbacks = this.#callbacks;
    this.#callbacks = [];
    return { bundle: this.#combiner.take(), callbacks };
  }

  /** Looks at the end of this turn of the event loop, when all of its writes are here. A lone caller need not wait for it. */
  #scheduleCheck(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const later = this.#latestSize === 1 && this.#inFlight === 0 ? queueMicrotask : setImmediate;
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

  async #send({ bundle, callbacks }: PendingBundle, isFull: boolean): Promise<void> {
    this.#delay.sent(isFull ? 0 : bundle.commands, performance.now());
    this.#inFlight += 1;
    this.#latestSize = bundle.commands;
    const onResult = (result: BundleResult): void => {
      this.#inFlight -= 1;
      // What waits is looked at when the first of them writes again: by then others have, too.
      for (const callback of callbacks) callback(result);
    };
    await this.#submit(bundle, onResult, isFull);
  }
}

/** What became of one bundle that others have joined. */
function extractBundleResult(
  result: BundleResult,
  { items }: Bundle,
  tickets: readonly Ticket[],
): BundleResult {
  if (result.kind !== "applied") return result;
  const outcomes = tickets.map((ticket, at) => {
    const item = items[at];
    return partOf(result.outcomes, ticket, item?.kind === "run" ? item.count : 1);
  });
  return { ...result, outcomes };
}

/** What became of one command of a bundle. */
export function resultOf(result: BundleResult, ticket: Ticket): WriteResult {
  if (result.kind !== "applied") return result;
  const { outcomes, index, term } = result;
  return { kind: "applied", outcome: outcomeOf(outcomes, ticket), index, term };
}
