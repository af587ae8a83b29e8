/**
 * Runs scripts on the leader with optimistic concurrency control. Each round reads the keys of the waiting jobs, lets the
 * engine run the scripts on those values, and proposes their effects as lists that are guarded by the revisions read.
 *
 * The read need not be linearizable: a job gets its response only once its list is committed, and the guards prove that
 * the values were current at that position in the log. A job is proposed at most once. If a guard fails, the node that
 * received the script submits it again (submit.ts).
 */

import { assert, defined } from "../../base/index.ts";
import {
  type Bundle,
  type Change,
  Combiner,
  type CounterRow,
  encodeBundle,
  type Watched,
} from "../../counter/index.ts";
import type { Term } from "../../raft/index.ts";
import {
  BatchingDelay,
  type BundleResult,
  type GroupResult,
  type NodeRefusal,
  type NodeService,
  SCRIPT_KEY_BYTES_MAX,
  SCRIPT_KEYS_MAX,
  type ScriptEngine,
  type ScriptJob,
} from "../../service/index.ts";
import { AcceptedOrigins } from "../decide/accepted-origins.ts";
import type { Origin, ScriptWrite } from "../decide/events.ts";
import { noLeader, overloaded, unknown } from "../decide/refusals.ts";
import { formGroups, type Group, keyBytes } from "./groups.ts";

/** One attempt to run a job. */
export interface ScriptAttempt extends ScriptJob {
  /** The number of earlier attempts whose guards failed. */
  readonly conflicts: number;
}

/** The parts of the node that the scheduler uses. */
export interface SchedulerNode {
  /** Undefined while the node is starting. */
  engine(): ScriptEngine | undefined;
  readonly read: NodeService["read"];
  /** The term that this node leads, if any. */
  leadingTerm(): Term | undefined;
  /** The cluster time; undefined while it is unknown. */
  time(): number | undefined;
  write(write: ScriptWrite, callback: (result: BundleResult) => void): void;
  /** Ends the wait of other writes that began with a write that has `locks`. */
  unlock(): void;
}

interface PendingJob {
  readonly keys: Set<string>;
  readonly request: string;
  readonly conflicts: number;
  readonly term: Term;
  readonly origin: Origin | undefined;
  readonly arrivedMs: number;
  readonly callback: (result: BundleResult) => void;
  /** The number of times that the job has asked for keys that it did not declare. */
  restarts: number;
}

/** After this many failed guards or restarts, other writes to a job's keys wait until the job has run. */
const CONFLICTS_BEFORE_LOCK = 3;
/** A lock lasts for one round, or for up to this many if a job has to load more keys. */
const LOCKED_ROUNDS_MAX = 4;
/** A delayed round is reconsidered after this many ms, even if no job arrives. */
const RECHECK_MS = 5;
const RESTARTS_MAX = 100;
/** A job that could not run within this many ms is refused. */
const WAIT_MS = 3_000;
/** New jobs are refused while the waiting jobs take up this many bytes. */
const WAITING_BYTES_MAX = 67_108_864;
/**
 * The responses to a group's forwarded jobs are recorded in the log, up to this many bytes. If the leader dies before it has
 * sent a response that was not recorded, the follower reports an unknown outcome.
 */
const LOGGED_RESPONSE_BYTES_MAX = 262_144;

export class ScriptScheduler {
  readonly #node: SchedulerNode;
  readonly #origins = new AcceptedOrigins();
  #waiting: PendingJob[] = [];
  #waitingBytes = 0;
  /** The keys of the groups that are running, or whose effects have no outcome yet. */
  readonly #busy: Set<string> = new Set();
  /** Whether a round is scheduled or running. Its proposals may still be pending when the next round begins. */
  #isRunning = false;
  /** Whether a job has arrived or a key has become free since the last round began. */
  #hasNews = false;
  /** The number of rounds that the current lock has lasted; 0 without a lock. */
  #lockedRounds = 0;
  readonly #delay = new BatchingDelay();
  #delayTimer: NodeJS.Timeout | undefined;

  constructor(node: SchedulerNode) {
    this.#node = node;
  }

  /**
   * Calls `callback` once. An applied result has the outcome of the job's list, and the job's response as its `note`.
   * @param origin - set if a follower has forwarded the job.
   */
  submit(attempt: ScriptAttempt, origin: Origin | undefined, callback: PendingJob["callback"]): void {
    if (origin !== undefined && this.#origins.covers(origin))
      return callback(unknown("the leader had already received it"));
    const term = this.#node.leadingTerm();
    if (term === undefined || (origin?.term ?? term) !== term) return callback(noLeader(0));
    if (this.#waitingBytes >= WAITING_BYTES_MAX) return callback(overloaded("writes"));
    if (origin !== undefined) this.#origins.add(origin);
    const { request, conflicts } = attempt;
    const [keys, arrivedMs] = [new Set(attempt.keys), performance.now()];
    const job = { keys, request, conflicts, term, origin, arrivedMs, callback, restarts: 0 };
    if (isTooLarge(job)) return callback(TOO_MANY_KEYS);
    this.#waiting.push(job);
    this.#waitingBytes += request.length;
    this.#schedule();
  }

  #schedule(): void {
    this.#hasNews = true;
    if (this.#isRunning || this.#waiting.length === 0) return;
    this.#isRunning = true;
    // An exception in a round is a bug. It stays unhandled, and ends the process.
    setImmediate(() => void this.#runRounds());
  }

  async #runRounds(): Promise<void> {
    while (this.#hasNews && !this.#isDelayed()) {
      this.#hasNews = false;
      const term = this.#node.leadingTerm();
      const { groups, rest } = formGroups(this.#refuseOutdated(term), this.#busy);
      this.#setWaiting(rest);
      if (term === undefined || groups.length === 0) break;
      for (const { keys } of groups) for (const key of keys) this.#busy.add(key);
      await this.#runRound(groups, term);
      this.#delay.sent(
        groups.reduce((sum, { jobs }) => sum + jobs.length, 0),
        performance.now(),
      );
    }
    if (this.#waiting.length === 0) this.#unlock();
    this.#isRunning = false;
  }

  /** Under load, a round waits for more jobs, because much of its cost does not depend on their number. */
  #isDelayed(): boolean {
    const load = { waiting: this.#waiting.length, inFlight: this.#busy.size > 0 };
    if (this.#delay.isOver(load, performance.now())) return false;
    this.#delayTimer ??= setTimeout(() => {
      this.#delayTimer = undefined;
      this.#schedule();
    }, RECHECK_MS);
    return true;
  }

  #setWaiting(jobs: PendingJob[]): void {
    this.#waiting = jobs;
    this.#waitingBytes = jobs.reduce((sum, { request }) => sum + request.length, 0);
  }

  /** Refuses the waiting jobs that are from another term or have waited too long, and returns the others. */
  #refuseOutdated(term: Term | undefined): PendingJob[] {
    const nowMs = performance.now();
    return this.#waiting.filter((job) => {
      const isValid = job.term === term && nowMs - job.arrivedMs < WAIT_MS;
      if (!isValid) job.callback(job.term === term ? overloaded("writes") : noLeader(0));
      return isValid;
    });
  }

  async #runRound(groups: readonly Group<PendingJob>[], term: Term): Promise<void> {
    const contended = groups.filter(({ jobs }) => jobs.some(isContended));
    if (contended.length > 0 || this.#lockedRounds > 0) this.#lockedRounds++;
    if (contended.length > 0) await this.#lock(contended, term);
    const view = await this.#read(groups);
    const engine = this.#node.engine();
    if (view.kind === "failed" || engine === undefined) {
      for (const group of groups) this.#refuse(group, view.kind === "failed" ? view : noLeader(0));
    } else {
      const { time, counters } = view;
      const results = await engine.run({
        time,
        groups: groups.map(({ jobs }, at) => ({
          counters: defined(counters[at], "scripts: each group has its counters"),
          requests: jobs.map(({ request }) => request),
        })),
      });
      const again = groups.flatMap((group, at) => {
        const guards = (counters[at] ?? []).map(({ key, revision }) => ({ key, revision }));
        return this.#propose(group, defined(results[at], "scripts: each group has a result"), guards, term);
      });
      if (again.length > 0) this.#setWaiting([...again, ...this.#waiting]);
      this.#hasNews ||= again.length > 0;
    }
    const needsMoreKeys = this.#waiting.some((job) => job.restarts > 0 && isContended(job));
    if (!needsMoreKeys || this.#lockedRounds >= LOCKED_ROUNDS_MAX) this.#unlock();
  }

  #unlock(): void {
    if (this.#lockedRounds > 0) this.#node.unlock();
    this.#lockedRounds = 0;
  }

  /** Makes later writes to the groups' keys wait, and resolves when all earlier writes have been applied. */
  #lock(groups: readonly Group<PendingJob>[], term: Term): Promise<unknown> {
    const locks = new Set(groups.flatMap(({ keys }) => [...keys]));
    return new Promise((resolve) => this.#node.write({ term, bundle: guarded([], []), locks }, resolve));
  }

  async #read(
    groups: readonly Group<PendingJob>[],
  ): Promise<{ kind: "view"; time: number; counters: readonly (readonly CounterRow[])[] } | NodeRefusal> {
    const all = groups.flatMap(({ keys }) => [...keys]);
    const result = await this.#node.read({ kind: "getMany", keys: all }, "stale");
    if (result.kind === "failed") return result;
    const { answer } = result;
    assert(answer.kind === "getMany", "scripts: a query of counters returns counters");
    const time = this.#node.time();
    if (time === undefined) return noLeader(0);
    let at = 0;
    const nextRow = (key: string): CounterRow => {
      const [value, revision, expiresAt] = [answer.values[at], answer.revisions[at] ?? 0, answer.ends?.[at]];
      at++;
      // The state's time is that of its last entry, so it still has the counters that have expired since.
      if (value === undefined || (expiresAt ?? time + 1) <= time) return { key, value: 0n, revision: 0 };
      return expiresAt === undefined ? { key, value, revision } : { key, value, revision, expiresAt };
    };
    return { kind: "view", time, counters: groups.map(({ keys }) => [...keys].map(nextRow)) };
  }

  /** Proposes the effects of the jobs that ran, and returns the jobs that must run again. */
  #propose(
    group: Group<PendingJob>,
    result: GroupResult,
    guards: readonly Watched[],
    term: Term,
  ): PendingJob[] {
    const ran: { readonly job: PendingJob; readonly note: string }[] = [];
    const again: PendingJob[] = [];
    for (const [at, job] of group.jobs.entries()) {
      const own = defined(result.jobs[at], "scripts: each job has a result");
      if (own.kind === "needsKeys") {
        for (const key of own.keys) job.keys.add(key);
        // If an earlier job has run, it may have changed the value from which this job derives a key.
        if (ran.length === 0) job.restarts++;
      }
      if (own.kind === "ran") ran.push({ job, note: own.response });
      else if (isTooLarge(job)) job.callback(TOO_MANY_KEYS);
      else again.push(job);
    }
    let loggedBytes = 0;
    const tags = ran.flatMap(({ job: { origin }, note }) => {
      if (origin === undefined) return [];
      loggedBytes += note.length;
      const { sender, seq } = origin;
      return { sender, seq, firstItem: 0, note: loggedBytes > LOGGED_RESPONSE_BYTES_MAX ? "" : note };
    });
    const onResult = (written: BundleResult): void => {
      this.#release(group);
      for (const { job, note } of ran)
        job.callback(written.kind === "applied" ? { ...written, note } : written);
    };
    if (ran.length === 0) this.#release(group);
    else this.#node.write({ term, bundle: guarded(result.changes, guards), tags }, onResult);
    return again;
  }

  #refuse(group: Group<PendingJob>, refusal: NodeRefusal): void {
    this.#release(group);
    for (const { callback } of group.jobs) callback(refusal);
  }

  #release({ keys }: Group<PendingJob>): void {
    for (const key of keys) this.#busy.delete(key);
    this.#schedule();
  }
}

function isContended({ conflicts, restarts }: PendingJob): boolean {
  return Math.max(conflicts, restarts) >= CONFLICTS_BEFORE_LOCK;
}

function isTooLarge({ keys, restarts }: PendingJob): boolean {
  return keys.size > SCRIPT_KEYS_MAX || keyBytes(keys) > SCRIPT_KEY_BYTES_MAX || restarts > RESTARTS_MAX;
}

const TOO_MANY_KEYS: NodeRefusal = {
  kind: "failed",
  code: "INVALID_BODY",
  detail:
    `A script may use at most ${SCRIPT_KEYS_MAX} keys with ${SCRIPT_KEY_BYTES_MAX / 1_000} KB in total, and may discover ` +
    `keys that are not in KEYS in at most ${RESTARTS_MAX} steps. Nothing was changed.`,
  retryAfterMs: 0,
};

/** A bundle with one list, which is refused unless the counters still have the revisions in `watched`. */
function guarded(operations: readonly Change[], watched: readonly Watched[]): Bundle {
  const combiner = new Combiner();
  combiner.add({ operation: { kind: "list", operations, watched } });
  return encodeBundle(combiner.take());
}
