/** The real submitters and schedulers of a leader and a follower in virtual time, on one state machine without Raft. */

import type { ScriptWrite } from "../../src/node/decide/events.ts";
import { unknown } from "../../src/node/decide/refusals.ts";
import type { ScriptHost } from "../../src/node/scripts/host.ts";
import { ScriptSubmitter } from "../../src/node/scripts/submit.ts";
import type { BundleResult, ScriptJob, ScriptResult, ScriptRound } from "../../src/node/service/index.ts";
import { type Term, term } from "../../src/raft/index.ts";
import { readMany } from "../../src/state-machine/features/counters/queries.ts";
import {
  applyPayload,
  type Bundle,
  decodePayload,
  type ItemOutcome,
  joinBundles,
  LIMITS,
  type Operation,
  packOutcomes,
} from "../../src/state-machine/index.ts";
import { EventQueue } from "../sim/engine/event-queue.ts";
import { decodeResults, encodeCalls, runRound } from "../sim/engine/script-engine.ts";
import type { RedisCall } from "../sim/workloads/script-programs.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";

const START_MS = 1_800_000_000_000;
export const SLOW_MS = 250;
const COMMIT_MS = 4;

type Script = (call: RedisCall, seed: number) => unknown;

export interface JobOptions extends Partial<ScriptJob> {
  readonly at?: "leader" | "follower";
  /** A slow script takes `SLOW_MS`, and ends its round. */
  readonly isSlow?: boolean;
  readonly onResult?: () => void;
}

export interface Sent {
  /** The script's result, or the code of a refusal. */
  result?: string;
  waitedMs?: number;
  /** The seed of each run. */
  readonly seeds: number[];
}

export class ScriptRig {
  readonly queue: EventQueue = new EventQueue();
  readonly table: MemoryTable = new MemoryTable();
  readonly writes: ScriptWrite[] = [];
  readonly forwarded: Bundle[] = [];
  /** The consistency of each read. */
  readonly reads: string[] = [];
  readonly accessVersions: (number | undefined)[] = [];
  readonly rounds: ScriptRound[] = [];
  readonly leader: ScriptSubmitter = new ScriptSubmitter(this.#host(true));
  readonly #follower = new ScriptSubmitter(this.#host(false));
  readonly #scripts: { readonly script: Script; readonly sent: Sent; readonly isSlow: boolean }[] = [];
  term: Term = term(1);
  locked: ReadonlySet<string> | undefined;
  /** How much longer the first round takes. */
  engineStartMs = 0;
  /** Is called after a round has read its counters, and before it has results. */
  duringRound: () => void = () => undefined;
  losesOutcomes = false;
  /** The keys of the increments that wait for the lock. */
  readonly #delayed: string[] = [];

  send(script: Script, { at = "leader", isSlow = false, onResult, ...job }: JobOptions = {}): Sent {
    const sent: Sent = { seeds: [] };
    const id = this.#scripts.push({ script, sent, isSlow }) - 1;
    const { request, isReadOnly } = encodeCalls([{ id, program: "add" }], job.isReadOnly === true);
    const sentMs = this.queue.now;
    const finish = (result: ScriptResult): void => {
      sent.result = result.kind === "ran" ? `${decodeResults(result.response).get(id)}` : result.code;
      sent.waitedMs = this.queue.now - sentMs;
      onResult?.();
    };
    const submitter = at === "leader" ? this.leader : this.#follower;
    submitter.run({ keys: [], request, isReadOnly, seed: id, caller: "", ...job }, finish);
    return sent;
  }

  /** Lets time pass, by default until nothing is left to do. */
  pass(ms: number = 60_000): void {
    this.queue.run(this.queue.now + ms);
  }

  apply(operation: Operation): void {
    const items = [{ kind: "command", command: { operation } }] as const;
    applyPayload(this.table, { format: 3, elapsed: 0, time: this.#time, items }, LIMITS);
  }

  /** Increments a counter at once, or after the lock of a script. */
  increment(key: string): void {
    if (this.locked?.has(key) === true) this.#delayed.push(key);
    else this.apply({ kind: "add", key, by: 1n });
  }

  get #time(): number {
    return START_MS + Math.floor(this.queue.now);
  }

  #host(isLeader: boolean): ScriptHost {
    return {
      nowMs: () => this.queue.now,
      after: (delayMs, callback) => this.queue.after(delayMs, callback),
      leadingTerm: () => (isLeader ? this.term : undefined),
      isAccessOutdated: () => false,
      time: () => this.#time,
      run: (round, callback) => this.#run(round, callback),
      read: (query, consistency, callback, accessVersion) => {
        this.accessVersions.push(accessVersion);
        if (query.kind !== "getMany") throw new Error("test: scripts read only counters");
        this.reads.push(consistency);
        this.queue.after(0.1, () =>
          callback({ kind: "answer", answer: readMany(this.table, query), index: 1, term: 1, ageMs: 0 }),
        );
      },
      write: (write, callback) => this.#write(write, callback),
      forward: (bundle, callback) => {
        const origin = { term: this.term, sender: 1, seq: this.forwarded.push(bundle) };
        this.queue.after(0.1, () => this.leader.serve({ bundle, origin }, callback));
      },
      unlock: () => {
        this.locked = undefined;
        for (const key of this.#delayed.splice(0))
          this.queue.after(COMMIT_MS, () => this.apply({ kind: "add", key, by: 1n }));
      },
    };
  }

  #run(round: ScriptRound, callback: Parameters<ScriptHost["run"]>[1]): void {
    this.rounds.push(round);
    this.duringRound();
    const ids = round.groups.flatMap(({ requests }) =>
      requests.map((text) => /"args":\["(\d+)/.exec(text)?.[1]),
    );
    const slow = ids.findIndex((id) => this.#scripts[Number(id)]?.isSlow);
    const results = runRound(round, slow < 0 ? undefined : { scripts: slow + 1 }, ({ id, seed, call }) => {
      this.#scripts[id]?.sent.seeds.push(seed);
      return `${this.#scripts[id]?.script(call, seed)}`;
    });
    this.queue.after((this.rounds.length === 1 ? this.engineStartMs : 0) + (slow < 0 ? 1 : SLOW_MS), () =>
      callback(results),
    );
  }

  #write(write: ScriptWrite, callback: (result: BundleResult) => void): void {
    this.writes.push(write);
    this.locked = write.locks ?? this.locked;
    this.queue.after(COMMIT_MS, () => {
      const payload = decodePayload(joinBundles({ format: 3, elapsed: 0, time: this.#time }, [write.bundle]));
      const outcomes: ItemOutcome[] = applyPayload(this.table, payload, LIMITS);
      if (this.losesOutcomes) return callback(unknown("the test has lost it"));
      callback({ kind: "applied", outcomes: packOutcomes(outcomes), index: 1, term: this.term });
    });
  }
}
