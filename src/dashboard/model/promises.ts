/** Compares the acknowledged changes with the applied ones, to find lost counts. */

import type { NodePicture } from "../../client/index.ts";

/** The totals of one node since its process started. */
export interface NodeTotals {
  readonly id: string;
  /** Changes that the node acknowledged. */
  readonly acknowledged: number;
  /** Those acknowledged long enough ago that the node's state must include them. */
  readonly settled: number;
  /**
   * How far the node's revision has advanced. It advances by one for each change of a counter, whichever node
   * acknowledged it.
   */
  readonly applied: number;
}

export interface Promises {
  /** The latest process of each node, in order of id. */
  readonly perNode: readonly NodeTotals[];
  /** Changes acknowledged by all processes that the page has heard since it was loaded. */
  readonly acknowledged: number;
  /**
   * How many of these are missing from the applied changes. Above 0 only if a count was lost or two answers were for
   * the same change.
   */
  readonly lost: number;
  /** Repeated writes that did not count again. */
  readonly replays: number;
  /** Writes whose outcome is unknown to their callers. */
  readonly unknown: number;
}

/**
 * An acknowledged change may be missing from a node's state for this long, ms. Plain adds are acknowledged just before
 * they are applied, and a new leader first has to apply its log.
 */
const SETTLE_MS = 3_000;

/** The counts of one process. */
interface ProcessCounts {
  /** Identifies a process of a node. */
  readonly process: string;
  readonly uptimeMs: number;
  readonly revision: number;
  readonly tally: NodePicture["tally"];
}

/** The totals of all processes that have ended. */
interface ExitedTotals {
  readonly acknowledged: number;
  readonly replays: number;
  readonly unknown: number;
}

/** What was acknowledged at one moment. */
interface AckRecord {
  readonly atMs: number;
  readonly total: number;
  readonly byProcess: ReadonlyMap<string, ProcessCounts>;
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
  readonly #latest = new Map<string, ProcessCounts>();
  #processes = 0;
  #exited: ExitedTotals = { acknowledged: 0, replays: 0, unknown: 0 };
  /** The lowest revision at which any of these processes started. */
  #startRevision: number | undefined;
  #missingSinceMs: number | undefined;
  /** Oldest first. Only the first may be older than `SETTLE_MS`. */
  #records: AckRecord[] = [];

  addSnapshot({ status, tally }: NodePicture): void {
    if (status.state !== "running") return;
    const { id, uptimeMs, revision } = status;
    const before = this.#latest.get(id);
    const isNewProcess = before === undefined || !isSameProcess(before, { uptimeMs, tally });
    if (before !== undefined && isNewProcess) {
      this.#exited = {
        acknowledged: this.#exited.acknowledged + before.tally.acknowledgedChanges,
        replays: this.#exited.replays + before.tally.replays,
        unknown: this.#exited.unknown + before.tally.unknown,
      };
    }
    const process = isNewProcess ? `${id} ${++this.#processes}` : before.process;
    this.#latest.set(id, { process, uptimeMs, revision, tally });
    this.#startRevision = Math.min(this.#startRevision ?? tally.revisionAtStart, tally.revisionAtStart);
  }

  /** @param leaderRevision the current revision of the leader; undefined if there is no leader. */
  promises(leaderRevision: number | undefined, nowMs: number): Promises {
    const latest = [...this.#latest].sort(([a], [b]) => (a < b ? -1 : 1));
    const sum = (select: (tally: NodePicture["tally"]) => number): number =>
      latest.reduce((total, [, { tally }]) => total + select(tally), 0);
    const acknowledged = this.#exited.acknowledged + sum((tally) => tally.acknowledgedChanges);
    const byProcess = new Map(latest.map(([, counts]) => [counts.process, counts]));
    const due = this.#settledRecord({ atMs: nowMs, total: acknowledged, byProcess });
    const perNode = latest.map(([id, counts]) => ({
      id,
      acknowledged: counts.tally.acknowledgedChanges,
      settled: settledChanges(counts, due?.byProcess.get(counts.process)),
      applied: counts.revision - counts.tally.revisionAtStart,
    }));
    const lostPerNode = perNode.map(({ settled, applied }) => Math.max(0, settled - applied));
    const lostInCluster = this.#missing(due?.total ?? 0, leaderRevision, nowMs);
    return {
      perNode,
      acknowledged,
      lost: Math.max(lostInCluster, ...lostPerNode),
      replays: this.#exited.replays + sum((tally) => tally.replays),
      unknown: this.#exited.unknown + sum((tally) => tally.unknown),
    };
  }

  /**
   * The latest record that is at least `SETTLE_MS` old. Everything in it must have been applied. Undefined if there is
   * none.
   */
  #settledRecord(record: AckRecord): AckRecord | undefined {
    const cutoffMs = record.atMs - SETTLE_MS;
    this.#records.push(record);
    while ((this.#records[1]?.atMs ?? record.atMs) <= cutoffMs) this.#records.shift();
    const [first] = this.#records;
    return first !== undefined && first.atMs <= cutoffMs ? first : undefined;
  }

  /** Counts changes as lost only if they stay missing, because the pictures of two nodes differ slightly in age. */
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

/** After a while without pictures a new process may have run for longer than the one before had. */
function isSameProcess(
  before: ProcessCounts,
  { uptimeMs, tally }: Pick<ProcessCounts, "uptimeMs" | "tally">,
): boolean {
  return (
    uptimeMs >= before.uptimeMs &&
    tally.revisionAtStart === before.tally.revisionAtStart &&
    tally.acknowledgedChanges >= before.tally.acknowledgedChanges
  );
}

/**
 * The number of changes that the process must have applied by its last picture, because it had acknowledged them in the
 * picture `before`. 0 if the process fell silent in between. Its changes are then checked against the leader's revision
 * only.
 */
function settledChanges(counts: ProcessCounts, before: ProcessCounts | undefined): number {
  if (before === undefined || counts.uptimeMs - before.uptimeMs < SETTLE_MS / 2) return 0;
  return before.tally.acknowledgedChanges;
}
