/**
 * A private copy of some counters, on which operations run through the state machine's own functions. Scripts use it to
 * compute their effects before anything is proposed. It knows nothing of `once` IDs, holds or periods.
 */

import { InvariantViolation, NEWEST_FORMATS } from "../base/index.ts";
import { type OpenCounter, OpenCounters } from "./open-counters.ts";
import type { Change } from "./operations/changes.ts";
import { EXPIRY_MS_MAX } from "./operations/fields.ts";
import { type ListedOperation, listedDefinition } from "./operations/list.ts";
import type { CounterTransaction } from "./transaction.ts";
import { type CounterRow, NO_AMOUNTS, type Outcome, type Sum } from "./types.ts";

export class ScratchView extends OpenCounters {
  /** The keys outside the view that were used. Their counters were taken to be absent, so all later results are guesses. */
  readonly missing: Set<string> = new Set();
  /** The keys that were used since {@link begin}. */
  readonly used: Set<string> = new Set();
  protected readonly sumsHolds = false;
  readonly #rows: readonly CounterRow[];
  readonly #counters = new Map<string, OpenCounter>();
  /** The state of each used counter at the last {@link begin} before a key was missing. */
  readonly #before = new Map<OpenCounter, OpenCounter>();
  readonly #transaction: CounterTransaction;

  /** @param rows - the counters as of `time`. A counter that does not exist has revision 0. */
  constructor(rows: readonly CounterRow[], time: number) {
    super();
    this.#rows = rows;
    let revision = 0;
    for (const row of rows) {
      this.#counters.set(row.key, openCounter(row));
      revision = Math.max(revision, row.revision);
    }
    // Only the net effect is replicated, so a script can follow the newest rules whatever the cluster's version.
    const format = NEWEST_FORMATS.payload;
    const totals = { time, revision, ends: 0, holdsEnded: 0 };
    this.#transaction = { format, periods: undefined, totals, writeSet: this };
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

  protected storedSum(): Sum {
    return NO_AMOUNTS;
  }

  perform(operation: ListedOperation): Outcome {
    return listedDefinition(operation).apply(this.#transaction, operation);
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
      const { key, value, expiry } = counter;
      // The delete also removes the `once` IDs and holds of a counter that is then created again.
      if (counter.existed && counter.cleared) changes.push({ kind: "delete", key });
      // A counter that was changed and changed back needs a new revision for WATCH, but a set to the same value gives none.
      else if (counter.existed && value === row.value && expiry === row.expiresAt)
        changes.push({ kind: "set", key, value: value ^ 1n });
      if (!counter.exists) continue;
      changes.push(
        expiry === undefined
          ? { kind: "set", key, value }
          : { kind: "set", key, value, expiry: { at: Math.min(expiry, EXPIRY_MS_MAX) } },
      );
    }
    return changes;
  }
}

function openCounter({ key, value, revision, expiresAt }: CounterRow): OpenCounter {
  const exists = revision > 0;
  return {
    key,
    slot: 0,
    existed: exists,
    exists,
    value,
    revision,
    cleared: false,
    ids: undefined,
    expired: false,
    expiry: expiresAt,
    set: undefined,
    sums: undefined,
  };
}
