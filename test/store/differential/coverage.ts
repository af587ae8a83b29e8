/**
 * Counts the hard cases that the generated entries reach. It observes only the release, whose code never changes, so
 * the counts do not depend on how this program is built.
 */

import type {
  Command,
  ItemOutcome,
  Limits,
  Operation,
  Outcome,
  Payload,
} from "../../../src/state-machine/index.ts";
import { NEVER_DUE, type ObservedExpiry, type RowObserver } from "./released.ts";

/** The cases that runs with any limits must reach. */
export const CASES = [
  "payload format 1",
  "payload format 2",
  "overflow",
  "counter of a period",
  "list",
  "batch undone",
  "batch of plain adds",
  "setting changed",
  "TTL moved",
  "TTL removed",
  "counter expired",
  "equal expiries cut by the work limit",
  "hold confirmed",
  "hold released",
  "hold expired",
  "hold renewed",
  "hold removed with its counter",
  "cleanup of IDs begun",
  "cleanup of IDs continued",
  "cleanup of IDs finished",
  "ID added during a cleanup",
  "counter deleted again during a cleanup",
  "add, delete and the same add on a counter with many IDs",
  "key replayed",
  "key reused",
  "key expired",
  "refusal replayed",
  "session replayed",
  "session expired",
  "entry applied before the commit",
  "entry applied after the commit",
  "crash before the commit",
  "crash after the commit",
  "entry replayed",
  "rows compared",
  "watch history shortened",
] as const;

/** The cases that would take a million keys or 100,000 sessions with the production limits. */
export const CAPACITY_CASES = [
  "key evicted",
  "key refused at capacity",
  "session evicted",
  "session refused at capacity",
  "refusal run again",
] as const;

/** The cases whose entries are so large that few logs have them. */
export const LARGE_CASES = ["over a thousand IDs removed at once"] as const;

/** The cases that only the third release has. */
export const METERING_CASES = [
  "payload format 3",
  "event counted",
  "anchored period",
  "hold resized",
  "hold partly confirmed",
  "hold of a period changed",
  "expiry passed",
  "clock skew",
  "tenant's command replayed",
] as const;

export type Case = (
  | typeof CASES
  | typeof CAPACITY_CASES
  | typeof LARGE_CASES
  | typeof METERING_CASES
)[number];

export class Coverage {
  readonly counts: Map<Case, number> = new Map();
  /** The log time of the entry that is being applied. */
  #now = 0;
  /** The counters whose cleanup of IDs the current entry has begun. */
  readonly #cleared = new Set<string>();
  /** The commands that were refused with a limit that resets. A retry is the same operation object. */
  readonly #limited = new WeakSet<Operation>();

  note(name: Case, isReached: boolean = true): void {
    if (isReached) this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  observer({ windowMs }: Limits): RowObserver {
    return {
      putExpiry: (row, before) => this.#beforePut(row, before),
      foundDue: (rows, rowsMax) => this.#noteDue(rows, rowsMax),
      addId: (set, generation) => {
        const [key = ""] = set.split("\u0001");
        this.note("ID added during a cleanup", set !== key && generation(key)?.at !== NEVER_DUE);
      },
      deletedIds: (ids, holds) => {
        this.note("hold removed with its counter", holds > 0);
        this.note("over a thousand IDs removed at once", ids > 1_000);
      },
      deleteOutcome: (at) => this.note(this.#now - at > windowMs ? "key expired" : "key evicted"),
      deleteSession: (at) => this.note(this.#now - at > windowMs ? "session expired" : "session evicted"),
    };
  }

  /** @param now - the log time of the entry. */
  beforeEntry({ format }: Payload, now: number): void {
    this.note(
      format === undefined ? "payload format 1" : format === 2 ? "payload format 2" : "payload format 3",
    );
    this.#now = now;
    this.#cleared.clear();
  }

  afterEntry({ items }: Payload, outcomes: readonly ItemOutcome[]): void {
    const operations = items.map((item) => (item.kind === "run" ? undefined : item.command.operation));
    for (const [at, item] of items.entries()) {
      const made = outcomes[at];
      if (item.kind === "run" || made?.kind !== "command") continue;
      this.#noteOperation(item.command.operation, made.outcome);
      this.#noteToken(item.command, made.outcome);
      this.#noteMetering(item.command, made.outcome);
      this.note("batch of plain adds", made.outcome.kind === "done" && isPlainBatch(item.command));
      const [first, second, third] = operations.slice(at, at + 3);
      if (first?.kind !== "add" || second?.kind !== "delete" || third?.kind !== "add") continue;
      const isSame = first.once !== undefined && first.once === third.once && first.key === third.key;
      const isCleared = second.key === first.key && this.#cleared.has(first.key);
      this.note("add, delete and the same add on a counter with many IDs", isSame && isCleared);
    }
  }

  #beforePut(
    { key, at, hold, generation }: ObservedExpiry,
    before: Omit<ObservedExpiry, "key"> | undefined,
  ): void {
    if (hold !== undefined) this.note("hold renewed", before !== undefined);
    else if (generation === undefined) this.note("TTL moved", before !== undefined);
    else if (at === NEVER_DUE) this.note("cleanup of IDs finished");
    else {
      if (before?.generation?.since === generation.since) return this.note("cleanup of IDs continued");
      this.note("cleanup of IDs begun");
      this.note("counter deleted again during a cleanup", before !== undefined && before.at !== NEVER_DUE);
      this.#cleared.add(key);
    }
  }

  #noteDue(rows: readonly ObservedExpiry[], rowsMax: number): void {
    const [holds, others] = [rows.filter(({ hold }) => hold), rows.filter(({ hold }) => !hold)];
    this.note("hold expired", holds.length > 0);
    this.note(
      "counter expired",
      others.some(({ generation }) => generation === undefined),
    );
    this.note(
      "equal expiries cut by the work limit",
      rows.length > rowsMax && rows.at(-1)?.at === rows.at(-2)?.at,
    );
  }

  #noteOperation(operation: Operation, outcome: Outcome): void {
    if (outcome.kind === "refused") {
      this.note("overflow", outcome.code === "COUNTER_OVERFLOW");
      this.note("batch undone", outcome.position > 0);
      this.note(
        "session refused at capacity",
        operation.kind === "openSession" && outcome.code === "IDEMPOTENCY_CAPACITY",
      );
      return;
    }
    this.note("list", operation.kind === "list");
    this.note("setting changed", operation.kind === "setting");
    if (outcome.results[0]?.changed !== true) return;
    if (operation.kind === "resolveHold") this.note(operation.confirms ? "hold confirmed" : "hold released");
    this.note("TTL removed", operation.kind === "expire" && operation.expiry === undefined);
    this.note("counter of a period", operation.kind === "add" && operation.per !== undefined);
  }

  #noteMetering({ operation, tenant }: Command, outcome: Outcome): void {
    this.note("tenant's command replayed", tenant !== undefined && outcome.replayed);
    if (outcome.kind === "refused") {
      this.note("expiry passed", outcome.code === "EXPIRY_PASSED");
      this.note("clock skew", outcome.code === "CLOCK_SKEW");
    } else if (outcome.results[0]?.changed !== true) return;
    else if (operation.kind === "add") {
      if (operation.resolved !== undefined)
        this.note(operation.at === undefined ? "anchored period" : "event counted");
    } else if (operation.kind === "resizeHold" || operation.kind === "resolveHold") {
      this.note(
        operation.kind === "resizeHold" ? "hold resized" : "hold partly confirmed",
        operation.by !== undefined,
      );
      this.note("hold of a period changed", operation.per !== undefined);
    }
  }

  #noteToken({ operation, idempotency }: Command, outcome: Outcome): void {
    if (idempotency === undefined) return;
    this.note(idempotency.kind === "key" ? "key replayed" : "session replayed", outcome.replayed);
    this.note(
      "refusal run again",
      this.#limited.has(operation) && outcome.kind === "done" && !outcome.replayed,
    );
    if (outcome.kind === "done") return;
    this.note("refusal replayed", outcome.replayed);
    if (outcome.limit?.expiry !== undefined) this.#limited.add(operation);
    if (idempotency.kind !== "key") return;
    this.note("key reused", outcome.code === "IDEMPOTENCY_KEY_REUSED");
    this.note("key refused at capacity", outcome.code === "IDEMPOTENCY_CAPACITY");
  }
}

function isPlainBatch({ operation, idempotency }: Command): boolean {
  if (operation.kind !== "batch" || idempotency !== undefined) return false;
  return operation.changes.every((change) => change.kind === "add" && Object.keys(change).length === 3);
}
