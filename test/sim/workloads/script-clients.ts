/**
 * Clients that send scripts to any node, and increments that make the scripts' guards fail. Like Redis clients, they never
 * retry. Each process runs the product's submitter and scheduler, and the engine of script-engine.ts.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { ScriptHost } from "../../../src/node/scripts/host.ts";
import { ScriptSubmitter } from "../../../src/node/scripts/submit.ts";
import type { GroupResult, ScriptResult, ScriptRound } from "../../../src/node/service/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import type { CommittedLog } from "../checkers/committed-log.ts";
import { ScriptsAreSerializable } from "../checkers/scripts-are-serializable.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Observer } from "../engine/observer.ts";
import type { Profile } from "../engine/profile.ts";
import type { RequestConnections } from "../engine/request-connections.ts";
import type { Roster } from "../engine/roster.ts";
import { decodeResults, encodeCalls, type ProgramCall, runRound } from "../engine/script-engine.ts";
import type { ScriptProcess, SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { pipelinedNumber } from "./pipelines.ts";
import type { Revocations } from "./revocations.ts";
import { CONTENDED_KEYS, PROGRAMS, type ProgramName, RUN_KEY, runProgram } from "./script-programs.ts";

const NAMES = Object.keys(PROGRAMS) as ProgramName[];
const BURST_MAX = 10;
/** The maximum time between two requests of a burst, ms. */
const GAP_MS = 6;
const PAUSE_MS = 150;
const CHANCES = { increment: 0.4, readOnly: 0.25, slowRound: 0.03, cutoff: 0.15 } as const;
/** The maximum duration of a round in the engine, ms. */
const ROUND_MS = { usual: 4, slow: 150 } as const;
const CALM = { breaks: 60, gapMs: 40 } as const;

interface ScriptClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly log: CommittedLog;
  readonly coverage: Coverage;
  readonly revocations: Pick<Revocations, "authorize">;
}

export class ScriptClients {
  readonly checker: ScriptsAreSerializable = new ScriptsAreSerializable();
  readonly observer: Partial<Observer> = { crashing: (node) => this.#pending.delete(node) };
  readonly #options: ScriptClientsOptions;
  /** The number of jobs without a response, at each running process. */
  readonly #pending: Map<SimNode, number> = new Map();
  #calls = 0;
  #isStopped = false;
  #isResting = false;

  constructor(options: ScriptClientsOptions) {
    this.#options = options;
  }

  get isIdle(): boolean {
    return [...this.#pending.values()].every((count) => count === 0);
  }

  start(): void {
    for (let client = this.#options.profile.scripts; client > 0; client--) this.#pause(`client ${client}`);
  }

  /** Sends nothing until {@link finish}. Under a steady load, slow nodes would never have equal logs. */
  rest(): void {
    this.#isResting = true;
  }

  /** Ends the scripts with a phase in which only request connections break, because few scripts succeed between faults. */
  finish(connections: Pick<RequestConnections, "breakBetween">): void {
    const { queue, prng, profile, roster } = this.#options;
    this.#isResting = false;
    for (let left = profile.scripts > 0 ? CALM.breaks : 0; left > 0; left--) {
      queue.run(queue.now + prng.real() * CALM.gapMs);
      const leader = roster.nodes.find(({ reducer }) => reducer?.isLeader === true);
      if (leader !== undefined) connections.breakBetween(prng.pick(roster.nodes), leader);
    }
    this.#isStopped = true;
  }

  /** A script's lock delays a whole bundle, and lets later ones pass. A real connection waits for its previous bundle. */
  needsOwnBundle(command: Command): boolean {
    return pipelinedNumber(command) !== undefined;
  }

  /** Creates the submitter of a process that has started. */
  createSubmitter({ reducer, nowMs, later, submit, step }: ScriptProcess): ScriptSubmitter {
    const { prng, coverage } = this.#options;
    const host: ScriptHost = {
      nowMs,
      after: later,
      leadingTerm: () => reducer.leadingTerm,
      time: () => reducer.knownTime(nowMs()),
      run: (round, callback) => {
        const ms = prng.chance(CHANCES.slowRound) ? ROUND_MS.slow : ROUND_MS.usual;
        later(prng.real() * ms, () => callback(this.#run(round)));
      },
      isAccessOutdated: (version) => reducer.isAccessOutdated(version),
      read: (query, consistency, callback, accessVersion) =>
        submit((id) => ({ kind: "read", id, query, consistency, accessVersion }), callback),
      write: (write, callback) => {
        coverage.count(write.locks === undefined ? "script proposals" : "script locks");
        submit((id) => ({ kind: "scriptWrite", id, write }), callback);
      },
      forward: (bundle, callback) => submit((id) => ({ kind: "write", id, bundle }), callback),
      unlock: () => step({ kind: "unlock" }),
    };
    return new ScriptSubmitter(host);
  }

  #run(round: ScriptRound): readonly GroupResult[] {
    const { prng, coverage } = this.#options;
    const cutoff = prng.chance(CHANCES.cutoff) ? { scripts: prng.between(1, 3) } : undefined;
    const results = runRound(round, cutoff, ({ id, program, seed, call }) => {
      this.checker.seeded(id, seed);
      return runProgram(program, call, seed);
    });
    return results.map(({ jobs, changes }) => {
      for (const { kind } of jobs)
        if (kind !== "ran")
          coverage.count(kind === "deferred" ? "scripts deferred" : "scripts that lacked a key");
      if (changes.length === 0) return { jobs, changes };
      const ids = jobs.flatMap((job) => (job.kind === "ran" ? [...decodeResults(job.response).keys()] : []));
      return { jobs, changes: [...changes, { kind: "set", key: RUN_KEY, value: this.checker.ran(ids) }] };
    });
  }

  #pause(caller: string): void {
    const { queue, prng, profile } = this.#options;
    queue.after(prng.real() * (PAUSE_MS + profile.thinkMs), () =>
      this.#send(caller, prng.between(1, BURST_MAX)),
    );
  }

  #send(caller: string, left: number): void {
    if (this.#isStopped) return;
    if (left === 0 || this.#isResting) return this.#pause(caller);
    const { queue, prng, roster } = this.#options;
    const node = prng.pick(roster.members.length > 0 ? roster.members : roster.nodes);
    if (prng.chance(CHANCES.increment)) this.#increment(node);
    else node.withScripts((submitter) => this.#submit(node, submitter, caller));
    queue.after(prng.real() * GAP_MS, () => this.#send(caller, left - 1));
  }

  #increment(node: SimNode): void {
    const command = {
      operation: { kind: "add", key: this.#options.prng.pick(CONTENDED_KEYS), by: 1n },
    } as const;
    node.request(
      (id) => ({ kind: "write", id, command, forwarding: "wait" }),
      () => undefined,
    );
  }

  #submit(node: SimNode, submitter: ScriptSubmitter, caller: string): void {
    const { prng, profile, log } = this.#options;
    const isReadOnly = !profile.scriptWrites || prng.chance(CHANCES.readOnly);
    const calls = Array.from({ length: prng.pick([1, 1, 1, 3]) }, () => ({
      id: ++this.#calls,
      program: prng.pick(NAMES),
    }));
    for (const call of calls) this.checker.asked({ ...call, isReadOnly, committed: log.last });
    this.#pending.set(node, (this.#pending.get(node) ?? 0) + 1);
    const { accessVersion, isOutdated } = this.#options.revocations.authorize(node);
    submitter.run(
      { ...encodeCalls(calls, isReadOnly), seed: prng.next(), caller, accessVersion },
      (result) => {
        if (isOutdated && result.kind === "ran")
          throw new Violation(
            "a revocation holds",
            `${node.id} ran a script under the rules at ${accessVersion}`,
          );
        this.#pending.set(node, (this.#pending.get(node) ?? 0) - 1);
        this.#finish(calls, result, isReadOnly);
      },
    );
  }

  #finish(calls: readonly ProgramCall[], result: ScriptResult, isReadOnly: boolean): void {
    const { coverage } = this.#options;
    if (result.kind === "failed" && result.code === "OUTCOME_UNKNOWN")
      return coverage.count("scripts with an unknown outcome");
    if (result.kind === "ran")
      coverage.count(isReadOnly ? "read-only scripts acknowledged" : "scripts acknowledged");
    const results = result.kind === "ran" ? decodeResults(result.response) : undefined;
    for (const { id } of calls) this.checker.answered(id, results?.get(id));
  }
}
