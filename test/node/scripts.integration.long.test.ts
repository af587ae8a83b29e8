/**
 * The script scheduler on real nodes. A small engine stands in for Lua: each job increments the counters that it names.
 * In a name, `#` stands for the value of the counter `hot`.
 */

import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import type { JobResult, ScriptEngine, ScriptRound } from "../../src/node/service/index.ts";
import { until } from "../support/until.ts";
import { InProcessCluster, type Machine, PATIENT_MS } from "./machines.ts";

let cluster: InProcessCluster;
let rounds: ScriptRound[];
/** Runs between the read of a round and its proposal. */
let duringRound: (round: ScriptRound) => unknown;

const engine: ScriptEngine = {
  async run(round) {
    rounds.push(round);
    await duringRound(round);
    return round.groups.map(({ counters, requests }) => {
      const values = new Map(counters.map(({ key, value }) => [key, value]));
      const changed = new Set<string>();
      const jobs = requests.map((request): JobResult => {
        const keys = request.replace("#", `${values.get("hot")}`).split(" ");
        const missing = keys.filter((key) => !values.has(key));
        if (missing.length > 0) return { kind: "needsKeys", keys: missing };
        for (const key of keys) values.set(key, (values.get(key) ?? 0n) + 1n);
        for (const key of keys) changed.add(key);
        return { kind: "ran", response: keys.map((key) => values.get(key)).join(" ") };
      });
      return {
        jobs,
        changes: [...changed].map((key) => ({ kind: "set", key, value: values.get(key) ?? 0n })),
      };
    });
  },
};

beforeEach(async () => {
  [rounds, duringRound] = [[], () => undefined];
  cluster = await InProcessCluster.formed();
  for (const { service } of cluster.machines) service.scriptEngine = engine;
  await Promise.all(cluster.machines.map((machine) => run(machine, `warm-${machine.id}`)));
  rounds = [];
}, PATIENT_MS);
afterEach(() => cluster.end());

/** Retries while nothing was changed for lack of a leader, as the Redis port does. */
async function run({ service }: Machine, request: string, keys = request.split(" ")): Promise<string> {
  return await until(async () => {
    const result = await service.runScripts({ keys, request, seed: 1, caller: "", isReadOnly: false });
    if (result.kind === "ran") return result.response;
    return result.code === "NO_LEADER" ? undefined : result.code;
  }, "the script has run");
}

const sorted = (responses: readonly string[]) => responses.map(Number).sort((a, b) => a - b);
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

describe("Lua scripts", { timeout: PATIENT_MS }, () => {
  it("that increment one key, 50 from each of three nodes at once, each run once and return distinct values", async () => {
    const jobs = cluster.machines.flatMap((machine) => upTo(50).map(() => run(machine, "hot")));
    expect(sorted(await Promise.all(jobs))).toEqual(upTo(150));
    expect(rounds.flatMap(({ groups }) => groups.flatMap(({ requests }) => requests))).toHaveLength(150);
    expect(rounds.length).toBeLessThan(20);
  });

  it("each run and return a new value if a follower restarts between them, instead of being taken for resends", async () => {
    const [{ id }] = await cluster.followers();
    for (const value of ["1", "2", "3"]) {
      const follower = cluster.machine(id);
      follower.service.scriptEngine = engine;
      expect(await run(follower, "restarted")).toBe(value);
      await cluster.crash(id);
      await cluster.start(id);
    }
  });

  it("are rerun with the values of keys that they used but did not declare", async () => {
    const [follower] = await cluster.followers();
    await (await cluster.leader()).increment("other");
    expect(await run(defined(follower, "test: a follower"), "a other", ["a"])).toBe("1 2");
  });

  it("that compute a key's name from a counter finish within five runs, although that counter changes during every run", async () => {
    const leader = await cluster.leader();
    duringRound = async () => {
      void leader.increment("hot");
      await nextTurn();
      await leader.increment("cold");
    };
    expect(await run(leader, "hot order:#", ["hot"])).toMatch(/^\d+ 1$/);
    expect(rounds.length).toBeLessThanOrEqual(5);
  });

  it("are refused with INVALID_BODY and write nothing if they use 2,001 keys", async () => {
    const keys = upTo(2_001).join(" ");
    expect(await run(await cluster.leader(), keys, [])).toBe("INVALID_BODY");
    expect(await (await cluster.leader()).value("1")).toBeUndefined();
  });

  it("delay increments of their keys until they finish, once such increments have forced three reruns, but do not delay other keys", async () => {
    const leader = await cluster.leader();
    let held: Promise<unknown> | undefined;
    duringRound = async () => {
      if (rounds.length <= 3) return void (await leader.increment("hot"));
      held = leader.increment("hot");
      await nextTurn();
      await leader.increment("cold");
      // Two round trips to the followers give the increment time to overtake the script, if it could.
      for (const _ of [1, 2]) await leader.value("hot");
    };
    const [follower] = await cluster.followers();
    expect(await run(defined(follower, "test: a follower"), "hot")).toBe("4");
    expect(await held).toMatchObject({ outcome: { results: [{ value: 5n }] } });
    expect(rounds).toHaveLength(4);
  });

  it.each(["before it has proposed them", "once they are committed"])(
    "count once and get their responses if the leader dies %s",
    async (when) => {
      const [leader, followers] = [await cluster.leader(), await cluster.followers()];
      if (when.startsWith("before")) duringRound = () => (rounds.length === 1 ? cluster.crash(leader.id) : 0);
      else {
        const serve = leader.service.writeForwarded.bind(leader.service);
        leader.service.writeForwarded = (write) => serve(write, () => void leader.crash());
      }
      const responses = await Promise.all(followers.flatMap((at) => upTo(10).map(() => run(at, "hot"))));
      expect(sorted(responses)).toEqual(upTo(20));
      for (const follower of followers) expect(await follower.value("hot")).toBe(20n);
    },
  );
});
