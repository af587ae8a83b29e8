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
type Caller = (result: BundleResult) => void;

interface Gathered {
  readonly bundle: Bundle;
  readonly callers: readonly Caller[];
}

/**
 * Takes a bundle and calls `answer` once, with what became of it. After a full one, resolves when it can take the next,
 * which is usually sooner.
 */
export type BundleTaker = (
  bundle: Bundle,
  answer: (result: BundleResult) => void,
  isFull: boolean,
) => void | Promise<void>;

/** How often a bundle that is being gathered is looked at if nothing else happens, ms. */
const LOOK_MS = 5;

export class Bundler {
  readonly #take: BundleTaker;
  readonly #combiner = new Combiner();
  #callers: Caller[] = [];
  /** Full bundles that were not taken yet, oldest first. */
  readonly #full: Gathered[] = [];
  readonly #delay = new BatchingDelay();
  /** Bundles without an answer. */
  #inFlight = 0;
  /** Commands in the latest bundle. */
  #latest = 0;
  #isPlanned = false;
  /** Whether a full bundle is being taken. */
  #isTaking = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(take: BundleTaker) {
    this.#take = take;
  }

  write(command: Command): Promise<WriteResult> {
    return new Promise((resolve) => {
      try {
        const ticket = this.#combiner.add(command);
        this.#expect((result) => resolve(resultOf(result, ticket)), this.#combiner.commands);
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
      this.#expect((result) => resolve(partsOf(result, bundle, tickets)), this.#combiner.items);
    });
  }

  /** @param size what is waiting, in commands. */
  #expect(caller: Caller, size: number): void {
    this.#callers.push(caller);
    if (size >= COMMANDS_MAX || this.#combiner.bytes >= BYTES_MAX) this.#full.push(this.#gathered());
    this.#plan();
  }

  #gathered(): Gathered {
    const callers = this.#callers;
    this.#callers = [];
    return { bundle: this.#combiner.take(), callers };
  }

  /** Looks at the end of this turn of the event loop, when all of its writes are here. A lone caller need not wait for it. */
  #plan(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    const later = this.#latest === 1 && this.#inFlight === 0 ? queueMicrotask : setImmediate;
    later(() => {
      this.#isPlanned = false;
      this.#look();
    });
  }

  #look(): void {
    if (this.#isTaking) return;
    const full = this.#full.shift();
    if (full !== undefined) {
      this.#isTaking = true;
      void this.#send(full, true).then(() => {
        this.#isTaking = false;
        this.#plan();
      });
      return;
    }
    if (this.#combiner.isEmpty) return;
    const waits = { waiting: this.#combiner.commands, inFlight: this.#inFlight > 0 };
    if (this.#delay.isOver(waits, performance.now())) void this.#send(this.#gathered(), false);
    else this.#timer ??= setTimeout(() => this.#lookLater(), LOOK_MS);
  }

  #lookLater(): void {
    this.#timer = undefined;
    this.#look();
  }

  async #send({ bundle, callers }: Gathered, isFull: boolean): Promise<void> {
    this.#delay.sent(isFull ? 0 : bundle.commands, performance.now());
    this.#inFlight += 1;
    this.#latest = bundle.commands;
    const answer = (result: BundleResult): void => {
      this.#inFlight -= 1;
      // What waits is looked at when the first of them writes again: by then others have, too.
      for (const hear of callers) hear(result);
    };
    await this.#take(bundle, answer, isFull);
  }
}

/** What became of one bundle that others have joined. */
function partsOf(result: BundleResult, { items }: Bundle, tickets: readonly Ticket[]): BundleResult {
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
