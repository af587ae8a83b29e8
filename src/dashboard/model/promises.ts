/** Detects lost writes by comparing the number of acknowledged changes with the number of applied changes. */

import type { NodePicture } from "../../client/index.ts";
import { type Process, Processes } from "./processes.ts";

type Progress = Pick<NodePicture["status"], "revision" | "applied" | "last">;

/** The totals of one node since its process started. */
interface NodeTotals {
  readonly id: string;
  readonly acknowledged: number;
  /** The changes that were acknowledged long enough ago that the node must have applied them. */
  readonly settled: number;
  /**
   * How far the node's revision has advanced since its process started. Each change to a counter advances the revision
   * by one, no matter which node acknowledged the change.
   */
  readonly applied: number;
}

export interface Promises {
  /** The totals of each node's latest process, sorted by node ID. */
  readonly perNode: readonly NodeTotals[];
  /** The changes acknowledged by all node processes that the page has seen since it was loaded. */
  readonly acknowledged: number;
  /**
   * The number of acknowledged changes that were not applied. It exceeds 0 only if a write was lost, or if one change
   * was acknowledged twice.
   */
  readonly lost: number;
  /** Retried writes that were recognised as duplicates, and not counted again. */
  readonly replays: number;
  /** Writes whose outcome is unknown to their callers. */
  readonly unknown: number;
}

/**
 * The grace period for applying an acknowledged change, ms. It is needed because simple increments are acknowledged
 * just before they are applied, and because a new leader first has to apply its log.
 */
const SETTLE_MS = 3_000;

interface AckRecord {
  readonly atMs: number;
  readonly total: number;
  readonly byProcess: ReadonlyMap<Process, NodePicture>;
}

/**
 * Every change advances the revision by one, and a node's state soon includes everything that it has acknowledged.
 * Apart from the latest changes, this gives two checks:
 *
 * * A process cannot have acknowledged more changes than its revision has advanced.
 * * All processes together cannot have acknowledged more changes than the cluster's revision has advanced since the
 *   first of them started. This finds changes that were lost with a dead leader.
 */
export class PromiseTracker {
  readonly #processes = new Processes();
  /** The lowest revision at which any tracked process started. */
  #startRevision: number | undefined;
  #missingSinceMs: number | undefined;
  /** Past acknowledgement counts, oldest first. Only the first record may be older than `SETTLE_MS`. */
  #records: AckRecord[] = [];

  /** Returns false if a later snapshot of the same process has already arrived. */
  addSnapshot(snapshot: NodePicture): boolean {
    const { revisionAtStart } = snapshot.tally;
    if (snapshot.status.state === "running")
      this.#startRevision = Math.min(this.#startRevision ?? revisionAtStart, revisionAtStart);
    return this.#processes.add(snapshot);
  }

  /** The highest term of any snapshot. A leader of an earlier term lacks the changes of its successors. */
  get term(): number {
    return Math.max(0, ...this.#processes.all.map(({ latest }) => latest.status.term));
  }

  /** @param leader - undefined if there is no leader. */
  promises(leader: Progress | undefined, nowMs: number): Promises {
    const running = this.#processes.all.filter(({ latest }) => latest.status.state === "running");
    const sum = (select: (tally: NodePicture["tally"]) => number): number =>
      running.reduce((total, { latest }) => total + select(latest.tally), 0);
    const acknowledged = sum((tally) => tally.acknowledgedChanges);
    const byProcess = new Map(running.map((process) => [process, process.latest]));
    const due = this.#settledRecord({ atMs: nowMs, total: acknowledged, byProcess });
    const byNode = [...new Map(running.map((process) => [process.latest.status.id, process]))];
    const perNode = byNode
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([id, process]) => ({
        id,
        acknowledged: process.latest.tally.acknowledgedChanges,
        settled: settledChanges(process.latest, due?.byProcess.get(process)),
        applied: process.latest.status.revision - process.latest.tally.revisionAtStart,
      }));
    const lostPerNode = perNode.map(({ settled, applied }) => Math.max(0, settled - applied));
    const commit = Math.max(0, ...[...(due?.byProcess.values() ?? [])].map(({ status }) => status.commit));
    const leaderRevision = leader === undefined || isApplying(leader, commit) ? undefined : leader.revision;
    const lostInCluster = this.#missing(due?.total ?? 0, leaderRevision, nowMs);
    return {
      perNode,
      acknowledged,
      lost: Math.max(lostInCluster, ...lostPerNode),
      replays: sum((tally) => tally.replays),
      unknown: sum((tally) => tally.unknown),
    };
  }

  /**
   * Adds a record, and returns the newest record that is at least `SETTLE_MS` old, if there is one. All changes in
   * the returned record must have been applied by now.
   */
  #settledRecord(record: AckRecord): AckRecord | undefined {
    const cutoffMs = record.atMs - SETTLE_MS;
    this.#records.push(record);
    while ((this.#records[1]?.atMs ?? record.atMs) <= cutoffMs) this.#records.shift();
    const [first] = this.#records;
    return first !== undefined && first.atMs <= cutoffMs ? first : undefined;
  }

  /**
   * The number of acknowledged changes that the leader's revision does not account for. A shortfall is reported only
   * once it has lasted for `SETTLE_MS`, because the status snapshots of different nodes are not taken at the same time.
   */
  #missing(acknowledged: number, leaderRevision: number | undefined, nowMs: number): number {
    const missing =
      leaderRevision === undefined ? 0 : acknowledged - (leaderRevision - (this.#startRevision ?? 0));
    if (missing <= 0) {
      this.#missingSinceMs = undefined;
      return 0;
    }
    this.#missingSinceMs ??= nowMs;
    return nowMs - this.#missingSinceMs >= SETTLE_MS ? missing : 0;
  }
}

/**
 * The number of changes that a node process must have applied by now: those that it had acknowledged by the earlier
 * status snapshot `before`. Returns 0 if the process stopped reporting soon after `before`, because its last report may
 * predate applying them. Those changes are then checked only against the leader's revision.
 */
function settledChanges({ status }: NodePicture, before: NodePicture | undefined): number {
  if (before === undefined || status.uptimeMs - before.status.uptimeMs < SETTLE_MS / 2) return 0;
  return isApplying(status, before.status.commit) ? 0 : before.tally.acknowledgedChanges;
}

/** Whether the node's log has unapplied entries up to `index`. Their changes are late, but not lost. */
function isApplying({ applied, last }: Progress, index: number): boolean {
  return applied < Math.min(last, index);
}
