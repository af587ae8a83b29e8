/**
 * Predicts the outcomes of plain adds, so that they are answered as soon as they are committed and need not wait for the
 * state machine's thread. They follow from what earlier applies gave ({@link Foresight}), and from the state: values that are not known
 * are asked for while their entry is on its way to a majority. Reads do wait for the state.
 *
 * The state machine's results are compared with the prediction. A difference stops the process: one of them is wrong.
 */

import { assert, defined } from "../../base/index.ts";
import { type Bundle, Foresight, type ItemOutcome } from "../../counter/index.ts";
import type { Entry } from "../../raft/index.ts";
import type { Applied, QueryAnswers } from "../../store/index.ts";
import type { Effects } from "./events.ts";

/** The writes that wait for outcomes; see `WriteQueue`. */
export interface WaitingWrites {
  awaits(index: number): boolean;
  entryAt(index: number): { readonly items: Bundle["items"]; readonly time: number } | undefined;
  gave(index: number, outcomes: readonly ItemOutcome[]): void;
}

/** In one of this many fully predicted applies all outcomes are compared, not only the revision. */
const PROOF_EVERY = 16;
/** Counters that the state is asked for at once. The writes of others wait for the state machine. */
const LOOKS_MAX = 1_000;
/** Reads have tickets from 1 on. */
export const LOOK_TICKET = 0;

const NO_COMMANDS = { items: [], time: 0 };

/** What was predicted of one entry. */
interface ForetoldEntry {
  /** Undefined if it has no commands. */
  readonly outcomes: readonly ItemOutcome[] | undefined;
  /** After it. */
  readonly revision: number | undefined;
}

/** What was predicted of one apply. */
interface Foretold {
  /** The revision that it leads to; undefined if it was not predicted as a whole. */
  readonly revision: number | undefined;
  /** The outcomes to be compared, from its first entry of commands on. */
  readonly outcomes: Outcomes;
  /** Whether a snapshot is loaded, and nothing applied. */
  readonly isRestore?: true;
}

/** For each entry of commands, the outcomes of its items. */
type Outcomes = readonly (readonly ItemOutcome[])[];

export class Foretelling {
  readonly #foresight: Foresight;
  readonly #writes: WaitingWrites;
  /** The outcomes of all entries up to here are known. */
  #upTo: number;
  /** Of the entries after those that were handed out, in order. */
  #told: ForetoldEntry[] = [];
  /** For each open apply, oldest first. */
  readonly #expected: Foretold[] = [];
  #foretold = 0;
  #predicting: number | undefined;
  /** A state before this entry may lack a change of a counter that is not known. */
  #lostAt = 0;
  #losses = 0;
  /** Counters that the state has to be asked for. */
  readonly #wanted: Set<string> = new Set();
  /** Those that it is asked for now. One question at a time, however busy it is. */
  #asking: readonly string[] | undefined;

  /**
   * @param applied how far the state machine had applied at the start.
   * @param foresight one with less memory in tests.
   */
  constructor(applied: number, writes: WaitingWrites, foresight: Foresight = new Foresight()) {
    this.#upTo = applied;
    this.#writes = writes;
    this.#foresight = foresight;
  }

  /** An entry with these items will be committed. */
  proposed(items: Bundle["items"]): void {
    for (const key of this.#foresight.missing(items)) {
      if (this.#wanted.size >= LOOKS_MAX) return;
      this.#wanted.add(key);
    }
  }

  takeLooks(): Effects["queries"] {
    if (this.#wanted.size === 0 || this.#asking !== undefined) return [];
    const keys = [...this.#wanted];
    this.#wanted.clear();
    this.#asking = keys;
    return [{ ticket: LOOK_TICKET, queries: [{ kind: "getMany", keys }] }];
  }

  looked({ answers: [answer], index }: QueryAnswers): void {
    const keys = defined(this.#asking, "foretelling: what is answered was asked for");
    this.#asking = undefined;
    // What has changed since is known, unless something was forgotten.
    if (answer?.kind !== "getMany" || index < this.#lostAt || index > this.#upTo) return;
    for (const [at, key] of keys.entries()) {
      if (answer.ends?.[at] === undefined) this.#foresight.look(key, answer.values[at] ?? 0n);
    }
    this.#noteLosses();
  }

  /**
   * Answers the writes in entries that are committed and not handed out yet.
   * @param handedOut the last entry that was.
   */
  committed(handedOut: number): void {
    while (this.#upTo >= handedOut) {
      const entry = this.#writes.entryAt(this.#upTo + 1);
      if (entry === undefined || !this.#foretell(entry, true)) return;
    }
  }

  /** The same for `entries`, which are handed out next. */
  foretell(entries: readonly Entry[]): void {
    for (const { index, kind } of entries) {
      if (index <= this.#upTo) continue;
      const entry = kind === "command" ? this.#writes.entryAt(index) : NO_COMMANDS;
      if (index !== this.#upTo + 1 || entry === undefined) return;
      if (!this.#foretell(entry, kind === "command")) return;
    }
  }

  #foretell(
    { items, time }: { readonly items: Bundle["items"]; readonly time: number },
    hasCommands: boolean,
  ): boolean {
    this.#predicting = this.#upTo + 1;
    const outcomes = this.#foresight.foretell(items, time);
    if (outcomes !== undefined) this.#accept(outcomes, hasCommands);
    this.#predicting = undefined;
    return outcomes !== undefined;
  }

  #accept(outcomes: readonly ItemOutcome[], hasCommands: boolean): void {
    this.#upTo++;
    this.#told.push({ outcomes: hasCommands ? outcomes : undefined, revision: this.#foresight.revision });
    this.#noteLosses();
    if (hasCommands) this.#writes.gave(this.#upTo, outcomes);
  }

  /** The index of the entry that is being predicted. It stays set if the prediction throws. */
  get predicting(): number | undefined {
    return this.#predicting;
  }

  /** No entry after this one has been answered. */
  get upTo(): number {
    return this.#upTo;
  }

  /** Whether the outcomes of all entries up to `index` are known, from a prediction or from the state machine. */
  isKnownUpTo(index: number): boolean {
    return this.#upTo >= index;
  }

  /** Makes no more predictions from earlier values. */
  forget(): void {
    this.#foresight.forget();
    this.#noteLosses();
  }

  /** The state machine has to load another state. */
  askedToRestore(): void {
    this.#told = [];
    this.#expected.push({ revision: undefined, outcomes: [], isRestore: true });
  }

  /**
   * The state machine has to apply the next entries, so many.
   * @returns whether their outcomes are needed for a comparison.
   */
  asked(entries: number): boolean {
    const told = this.#told.splice(0, entries);
    const outcomes = told.flatMap((entry) => (entry.outcomes === undefined ? [] : [entry.outcomes]));
    if (told.length < entries) {
      this.#expected.push({ revision: undefined, outcomes });
      return outcomes.length > 0;
    }
    this.#foretold += 1;
    const isProof = this.#foretold % PROOF_EVERY === 0;
    this.#expected.push({ revision: told.at(-1)?.revision, outcomes: isProof ? outcomes : [] });
    return isProof;
  }

  /**
   * The oldest apply is done. Call this before its writes are answered.
   * @param commands the indexes of its commands.
   * @throws {InvariantViolation} if the outcomes differ from the prediction.
   */
  answered({ index, outcomes, totals }: Applied, commands: readonly number[]): void {
    const expected = defined(this.#expected.shift(), "foretelling: what is answered was asked for");
    compare(expected.outcomes, outcomes.slice(0, expected.outcomes.length));
    if (expected.revision !== undefined) {
      assert(expected.revision === totals.revision, "foretelling: the revision is the one that was foretold");
      return;
    }
    // What is known is of the state before. Nothing was predicted from it since: entries were missing.
    if (expected.isRestore === true) this.#foresight.forget();
    for (const [at, command] of commands.entries()) {
      if (command <= this.#upTo) continue;
      const given = outcomes[at];
      if (given === undefined) this.#foresight.forget();
      else this.#foresight.learn(this.#writes.entryAt(command)?.items, given);
    }
    this.#foresight.reached(totals);
    this.#upTo = index;
    this.#noteLosses();
  }

  #noteLosses(): void {
    if (this.#losses === this.#foresight.losses) return;
    this.#losses = this.#foresight.losses;
    this.#lostAt = this.#upTo;
  }
}

function compare(expected: Outcomes, given: Outcomes): void {
  const text = (outcomes: Outcomes): string => outcomes.map((of) => of.map(runText).join(" ")).join("; ");
  assert(text(expected) === text(given), "foretelling: the outcomes are those that were foretold");
}

function runText(outcome: ItemOutcome): string {
  if (outcome.kind !== "run") return outcome.kind;
  const { first, applied } = outcome;
  return applied === 0 ? "nothing" : `${applied} from ${first.key} ${first.value} ${first.revision}`;
}
