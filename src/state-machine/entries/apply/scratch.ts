/**
 * A private copy of some counters, on which operations run through the state machine's own functions. Scripts use it to
 * compute their effects before anything is proposed. It knows nothing of holds, and only whether a counter has `once` IDs or
 * is a period of a policy.
 */

import { InvariantViolation } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { type Change, changeDefinition } from "../../features/counters/operations/changes.ts";
import { type ListedOperation, listedDefinition } from "../../features/counters/operations/list.ts";
import { SCRIPTED_PERIOD } from "../../features/direct-writes/guards.ts";
import { EXPIRY_MS_MAX } from "../../storage/encoding/fields.ts";
import { type OpenCounter, OpenCounters } from "../../storage/transaction/open-counters.ts";
import type { CounterTransaction } from "../../storage/transaction/transaction.ts";
import { type CounterRow, NO_AMOUNTS, type Outcome, type Sum } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";

/** At least what a list counts for a small value in addition to its text. */
const VALUE_OVERHEAD_BYTES = 8;

export class ScratchView extends OpenCounters {
  /** The keys outside the view that were used. Their counters were taken to be absent, so all later results are guesses. */
  readonly missing: Set<string> = new Set();
  /** The keys that were used since {@link begin}. */
  readonly used: Set<string> = new Set();
  /** The size of the small values that the net effect writes. */
  valueBytes = 0;
  protected readonly sumsHolds = false;
  readonly #withIds = new Set<string>();
  /** A counter with a later revision has been changed. */
  readonly #baseRevision: number;
  #hasSmallValues = false;
  readonly #rows: readonly CounterRow[];
  readonly #counters = new Map<string, OpenCounter>();
  /** The state of each used counter at the last {@link begin} before a key was missing. */
  readonly #before = new Map<OpenCounter, OpenCounter>();
  readonly #transaction: CounterTransaction;

  /** @param rows - the counters as of `time`. A counter that does not exist has revision 0. */
  constructor(rows: readonly CounterRow[], time: number) {
    super();
    this.#rows = rows;
    const periods = new Set<string>();
    let revision = 0;
    for (const row of rows) {
      this.#counters.set(row.key, openCounter(row));
      revision = Math.max(revision, row.revision);
      if (row.hasIds === true) this.#withIds.add(row.key);
      if (row.isPeriod === true) periods.add(row.key);
      this.#hasSmallValues ||= row.small !== undefined;
    }
    this.#baseRevision = revision;
    // Only the net effect is replicated, so a script can follow the newest rules whatever the cluster's version.
    const behavior = findBehavior();
    const totals = { time, revision, ends: 0, holdsEnded: 0 };
    this.#transaction = {
      behavior,
      periods: undefined,
      totals,
      writeSet: this,
      // The net effect of an increment is a set, so a period takes no write at all.
      refuseWrite: ({ key }) => (periods.has(key) ? SCRIPTED_PERIOD : undefined),
      isPeriod: () => false,
      hasDroppedEvents: () => false,
      beginPeriod: () => undefined,
      refuseGrowth: () => undefined,
    };
  }

  at(key: string): OpenCounter {
    let counter = this.#counters.get(key);
    if (counter === undefined) {
      counter = openCounter({ key, value: 0n, revision: 0 });
      this.#counters.set(key, counter);
      this.missing.add(key);
    }
    this.used.add(key);
    if (!this.#before.has(counter)) this.#before.set(counter, { ...counter });
    return counter;
  }

  protected storedId(): never {
    throw new InvariantViolation("scratch: no command of a script uses a once ID");
  }

  protected hasMoreIdsThan({ key }: OpenCounter): boolean {
    return this.#withIds.has(key);
  }

  protected storedSum(): Sum {
    return NO_AMOUNTS;
  }

  protected storedLabelSum(): never {
    throw new InvariantViolation("scratch: no command of a script uses a label");
  }

  protected storedOverriddenUntil(): number {
    return 0;
  }

  perform(operation: ListedOperation): Outcome {
    return listedDefinition(operation).apply(this.#transaction, operation);
  }

  /** Performs the operations of one command. Returns undefined, and undoes them, if {@link valueBytes} would exceed the limit. */
  performWithin(operations: readonly ListedOperation[], valueBytesMax: number): Outcome[] | undefined {
    this.#hasSmallValues ||= operations.some((one) =>
      listedDefinition(one)
        .distinctChanges(one)
        .some((change) => changeDefinition(change).valueBytes !== undefined),
    );
    if (!this.#hasSmallValues) return operations.map((one) => this.perform(one));
    const changes = operations.flatMap((one) => listedDefinition(one).distinctChanges(one));
    const before = new Map(changes.map(({ key }) => [this.at(key), { ...this.at(key) }]));
    const outcomes = operations.map((one) => this.perform(one));
    let bytes = this.valueBytes;
    for (const [counter, earlier] of before)
      bytes += this.#writtenBytes(counter) - this.#writtenBytes(earlier);
    if (bytes <= valueBytesMax) {
      this.valueBytes = bytes;
      return outcomes;
    }
    for (const [counter, earlier] of before) Object.assign(counter, earlier);
    return undefined;
  }

  #writtenBytes({ small, revision }: OpenCounter): number {
    return small === undefined || revision <= this.#baseRevision
      ? 0
      : VALUE_OVERHEAD_BYTES + utf8Bytes(small);
  }

  /** Begins a job. A job takes effect only if no key is {@link missing} at its end. */
  begin(): void {
    this.used.clear();
    if (this.missing.size === 0) this.#before.clear();
  }

  /** Returns the net effect of the jobs that take effect: at most two changes for each counter. Call it last. */
  finish(): Change[] {
    if (this.missing.size > 0) for (const [counter, before] of this.#before) Object.assign(counter, before);
    const changes: Change[] = [];
    for (const row of this.#rows) {
      const counter = this.#counters.get(row.key);
      if (counter === undefined || counter.revision === row.revision) continue;
      const { key, value, small, expiry } = counter;
      // A key that was changed and changed back needs a new revision for WATCH, but a set to the same value gives none.
      const isSame = value === row.value && small === row.small && expiry === row.expiresAt;
      // The delete also removes the `once` IDs and holds of a counter that is then created again.
      if (counter.existed && (counter.cleared || (isSame && small !== undefined)))
        changes.push({ kind: "delete", key });
      else if (counter.existed && isSame) changes.push({ kind: "set", key, value: value ^ 1n });
      if (!counter.exists) continue;
      const options = {
        key,
        ...(expiry !== undefined && { expiry: { at: Math.min(expiry, EXPIRY_MS_MAX) } }),
        ...(row.small !== undefined && { accepts: "all" as const }),
      };
      changes.push(
        small === undefined ? { kind: "set", value, ...options } : { kind: "setSmall", small, ...options },
      );
    }
    return changes;
  }
}

function openCounter({ key, value, small, revision, expiresAt }: CounterRow): OpenCounter {
  const exists = revision > 0;
  return {
    key,
    slot: 0,
    existed: exists,
    exists,
    value,
    small,
    wasSmall: false,
    revision,
    cleared: false,
    ids: undefined,
    expired: false,
    expiry: expiresAt,
    set: undefined,
    sums: undefined,
    labelChanges: undefined,
    overriddenUntil: undefined,
  };
}
