/**
 * Records how far an entry with a work limit gets with expired holds, expired counters and timers. The naive model knows no
 * costs, so it follows this trace, and checks that each step was allowed.
 */

import { NEWEST_FORMATS, Prng } from "../../../src/base/index.ts";
import { PERIOD_TIMER } from "../../../src/state-machine/features/books/period-writes.ts";
import {
  applyPayload,
  type ExpiryRow,
  type ItemOutcome,
  type Limits,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { PlanRows } from "../../../src/state-machine/storage/rules/plan-rows.ts";
import { WriteSet } from "../../../src/state-machine/storage/transaction/write-set.ts";
import {
  LimitStateRows,
  OFFSET_SUFFIX,
} from "../../../src/state-machine/storage/working-set/limit-state-rows.ts";

export interface Release {
  readonly key: string;
  /** Undefined if the hold had already gone with its counter. */
  readonly row: ExpiryRow | undefined;
}

/** The scheduled change of a subject's plan, the timer of the period with this counter, or the expiry of this counter's offset. */
export type Timer = { readonly subject: string } | { readonly key: string } | { readonly offsetKey: string };

export interface ExpiryTrace {
  /** The holds that were released before the commands, and after them. */
  readonly before: Release[];
  readonly after: Release[];
  /** The expired counters that were removed, by revision. A command that finds one can reuse the revision for its write. */
  readonly removals: Map<number, { readonly key: string; isReused: boolean }>;
  /** The counters that were set, and were taken to have expired holds. An entry reads only a limited number of holds. */
  keysWithExpiredHolds?: ReadonlyMap<string, boolean> | undefined;
  /** The timers that ran, each with the number of items that were complete. */
  readonly timers: (Timer & { readonly position: number })[];
}

export type TracedPayload = Payload & { readonly trace?: ExpiryTrace | undefined };

/** `position` is that of the running item. It is undefined before the commands, and infinite after them. */
let recording: { readonly trace: ExpiryTrace; readonly time: number; position?: number } | undefined;

const { putAssignment } = PlanRows.prototype;
PlanRows.prototype.putAssignment = function (totals, subject, assignment) {
  if (recording !== undefined && (this.assignment(subject).next?.from ?? Infinity) <= recording.time)
    recording.trace.timers.push({ subject, position: recording.position ?? 0 });
  putAssignment.call(this, totals, subject, assignment);
};

const { delete: deleteState } = LimitStateRows.prototype;
LimitStateRows.prototype.delete = function (row) {
  if (recording !== undefined && !Number.isFinite(recording.position)) {
    const { trace, position = 0 } = recording;
    if (row.key.startsWith(PERIOD_TIMER)) {
      const [policy, _lineage, ...rest] = row.key.slice(PERIOD_TIMER.length).split(":");
      trace.timers.push({ key: [policy, ...rest].join(":"), position });
    } else if (row.key.endsWith(OFFSET_SUFFIX))
      trace.timers.push({ offsetKey: row.key.slice(0, -OFFSET_SUFFIX.length), position });
  }
  deleteState.call(this, row);
};

const { expire, finish, heldBy, write } = WriteSet.prototype;
WriteSet.prototype.write = function (counter, value, revision, small) {
  const removal = recording?.trace.removals.get(revision);
  if (removal?.key === counter.key) removal.isReused = true;
  write.call(this, counter, value, revision, small);
};
WriteSet.prototype.finish = function () {
  if (recording?.position !== undefined) recording.position = Infinity;
  if (recording !== undefined) recording.trace.keysWithExpiredHolds = this.keysWithExpiredHolds;
  finish.call(this);
};
WriteSet.prototype.expire = function (counter, revision) {
  // A command that sets a past expiry removes the counter under its own revision, and `applyExpiry` removes one that is not due.
  if (
    recording !== undefined &&
    revision > counter.revision &&
    (counter.expiry ?? Infinity) <= recording.time
  )
    recording.trace.removals.set(revision, { key: counter.key, isReused: false });
  expire.call(this, counter, revision);
};
WriteSet.prototype.heldBy = function (counter, row) {
  const found = heldBy.call(this, counter, row);
  recording?.trace[recording.position === undefined ? "before" : "after"].push({
    key: counter.key,
    row: found,
  });
  return found;
};

/** Upgrades the entries from position `from` on to the newest format. Most work limits are too small for the rows that are due. */
export function withWorkLimits<One extends Payload>(
  history: readonly One[],
  seed: number,
  from: number = 0,
): One[] {
  const prng = new Prng(seed);
  const workLimits = prng.pick([[1], [1, 1, 100], [1, 60, 100, 10_000]]);
  return history.map((payload, at) =>
    at < from
      ? payload
      : {
          ...payload,
          format: NEWEST_FORMATS.payload,
          time: payload.time ?? 0,
          workLimit: prng.pick(workLimits),
        },
  );
}

/** Like `applyPayload`. An entry without a work limit has no trace. */
export function applyTraced(
  table: WorkingSet,
  payload: Parameters<typeof applyPayload>[1],
  limits: Limits,
): { readonly outcomes: ItemOutcome[]; readonly trace?: ExpiryTrace } {
  if (payload.workLimit === undefined) return { outcomes: applyPayload(table, payload, limits) };
  const trace: ExpiryTrace = {
    before: [],
    after: [],
    removals: new Map(),
    timers: [],
  };
  const items = new Proxy(payload.items, {
    get(target, property) {
      // The search for sets runs no command.
      if (property === "flatMap") return target.flatMap.bind(target);
      if (recording !== undefined && /^\d+$/.test(String(property))) recording.position = Number(property);
      return Reflect.get(target, property);
    },
  });
  recording = { trace, time: Math.max(table.totals().time, payload.time ?? 0) };
  try {
    return { outcomes: applyPayload(table, { ...payload, items }, limits), trace };
  } finally {
    recording = undefined;
  }
}
