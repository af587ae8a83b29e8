import { beforeEach, describe, expect, it, vi } from "vitest";
import { defined } from "../../src/base/index.ts";
import type { BundleResult } from "../../src/node/service/index.ts";
import { term } from "../../src/raft/index.ts";
import { LIMITS } from "../../src/state-machine/index.ts";
import type { RedisCall } from "../sim/workloads/script-programs.ts";
import { type JobOptions, ScriptRig, type Sent, SLOW_MS } from "./script-rig.ts";

let rig: ScriptRig;
beforeEach(() => {
  rig = new ScriptRig();
  // The engine ends a round by this clock, so a slow machine would change the rounds.
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  return () => clock.mockRestore();
});

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
const incr = (key: string) => (call: RedisCall) => call("INCRBY", key, 1n);
const get = (key: string) => (call: RedisCall) => call("GET", key);
const value = (key: string) => rig.table.read(key)?.value;

function order(call: RedisCall): bigint | undefined {
  const id = call("INCRBY", "id", 1n);
  call("SET", `item:${id}`, 1n);
  return id;
}

/** Sends a script, and returns it once nothing is left to do. */
function run(...job: Parameters<ScriptRig["send"]>): Sent {
  const sent = rig.send(...job);
  rig.pass();
  return sent;
}

/** A client that sends its next script as soon as it has a result, until `untilMs`. */
function loop(script: (call: RedisCall) => unknown, options: JobOptions, untilMs: number): Sent[] {
  const all: Sent[] = [];
  const next = (): void => {
    if (rig.queue.now < untilMs)
      all.push(rig.send(script, { ...options, onResult: () => rig.queue.after(1, next) }));
  };
  next();
  return all;
}

function interfere(key: string, rounds: number = Number.POSITIVE_INFINITY): void {
  let left = rounds;
  rig.duringRound = () => {
    if (left-- > 0) rig.increment(key);
  };
}

describe("the random seed of a script that is rerun", () => {
  it.each(["leader", "follower"] as const)(
    "stays the same across reruns for undeclared keys and write conflicts, if the script was sent to the %s",
    (at) => {
      interfere("a", 2);
      const sent = run(order, { keys: ["a", "id"], at });
      expect([rig.writes.length, sent.seeds.length]).toEqual([2, 4]);
      expect(new Set(sent.seeds).size).toBe(1);
      expect(run(order, { keys: ["id"], at }).seeds[0]).not.toBe(sent.seeds[0]);
    },
  );
});

describe("Lua scripts that compute an undeclared key's name from a counter's value", () => {
  it.each([
    [20, 1],
    [200, 1],
    [200, 200],
    [3_000, 3_000],
  ])(
    "run fewer than three times on average and share log entries, with %i connections from %i client(s)",
    (clients, callers) => {
      const all = times(clients, (at) => loop(order, { keys: ["id"], caller: `${at % callers}` }, 30));
      rig.pass();
      const sent = all.flat();
      expect(new Set(sent.map(({ result }) => Number(result))).size).toBe(sent.length);
      expect([value("id"), value(`item:${sent.length}`)]).toEqual([BigInt(sent.length), 1n]);
      expect(sent.flatMap(({ seeds }) => seeds).length / sent.length).toBeLessThan(3);
      expect(sent.length / rig.writes.length).toBeGreaterThan(Math.min(clients / 3, 200));
    },
  );

  it("are not refused for too many keys if they used 2,001 keys only in a discarded run, before an undeclared key's value was loaded", () => {
    rig.apply({ kind: "set", key: "small", value: 1n });
    const wide = (call: RedisCall) =>
      times(call("GET", "small") === undefined ? 2_001 : 1, (at) => call("GET", `${at}`));
    const sent = [rig.send(get("small"), { keys: ["a"] }), rig.send(wide, { keys: ["a"] })];
    rig.pass();
    expect(sent.map(({ result }) => result)).toEqual(["1", ""]);
  });

  it.each([false, true])(
    "are refused after 100 reruns if each run needs a new key (read-only: %s)",
    (isReadOnly) => {
      let runs = 0;
      expect(run((call) => call("GET", `${runs++}`), { isReadOnly }).result).toBe("INVALID_BODY");
      expect(runs).toBe(101);
    },
  );

  it("keep the key lock that they took after repeated write conflicts while they load the undeclared keys, and release it when done", () => {
    interfere("id");
    const sent = run(order, { keys: ["id"] });
    expect(value(`item:${sent.result}`)).toBe(1n);
    expect(sent.seeds).toHaveLength(5);
    expect(rig.locked).toBeUndefined();
  });

  it("release their key lock every four reruns if each rerun needs yet another key", () => {
    const locked: boolean[] = [];
    const unlocks = new Set<number>();
    rig.duringRound = () => void locked.push(rig.locked !== undefined);
    rig.send((call) => call("GET", `${locked.length}`));
    rig.queue.run(60_000, () => {
      if (rig.locked === undefined) unlocks.add(locked.length);
      return locked.length > 11;
    });
    expect([...unlocks].filter((rounds) => rounds > 3)).toEqual([7, 11]);
  });
});

describe("a script that writes", () => {
  it("runs again if a counter that it has only read has changed", () => {
    interfere("a", 1);
    run((call) => call("SET", "b", call("GET", "a") ?? 0n), { keys: ["a", "b"] });
    expect(value("b")).toBe(1n);
  });

  it("is not submitted again after an unknown outcome", () => {
    rig.losesOutcomes = true;
    expect(run(incr("a"), { keys: ["a"] }).result).toBe("OUTCOME_UNKNOWN");
    expect(value("a")).toBe(1n);
  });

  it("takes effect once even if its keys are changed concurrently during four runs, including a run that holds the key lock", () => {
    rig.duringRound = () => {
      if (rig.writes.length <= 4) rig.apply({ kind: "add", key: "a", by: 1n });
    };
    run(incr("b"), { keys: ["a", "b"] });
    expect(value("b")).toBe(1n);
  });

  it("locks its keys after three conflicts with concurrent writes", () => {
    interfere("a");
    expect(run(incr("a"), { keys: ["a"] }).result).toBe("4");
    expect(rig.writes.map(({ locks }) => locks?.size)).toEqual([
      undefined,
      undefined,
      undefined,
      1,
      undefined,
    ]);
    expect(rig.locked).toBeUndefined();
  });

  it("waits for the pending write of an earlier script on the same key, and so runs only once", () => {
    rig.send(incr("a"), { keys: ["a"] });
    rig.pass(2);
    expect(run(incr("a"), { keys: ["a"] })).toMatchObject({ result: "2", seeds: { length: 1 } });
  });

  it("is not starved by single-key scripts while it waits for two keys", () => {
    for (const key of ["a", "b"]) {
      loop(incr(key), { keys: [key] }, 500);
      rig.pass(3);
    }
    const both = run((call) => [incr("a")(call), incr("b")(call)], { keys: ["a", "b"] });
    expect(both.waitedMs).toBeLessThan(20);
  });

  it("sees a counter as missing if its TTL has passed, even if no log entry has removed it yet", () => {
    rig.apply({ kind: "set", key: "a", value: 7n, expiry: { afterMs: 10 } });
    rig.queue.after(10, () => undefined);
    rig.pass();
    expect(run(incr("a"), { keys: ["a"] })).toMatchObject({ result: "1", seeds: { length: 1 } });
  });

  it.each([
    ["without a TTL", {}],
    ["with a TTL", { expiry: { afterMs: 1_000 } }],
  ])(
    "gives a new revision to a counter %s even if the next script in the batch restores the value",
    (_, ttl) => {
      rig.apply({ kind: "set", key: "a", value: 2n ** 63n - 1n, ...ttl });
      const { revision, ...before } = defined(rig.table.read("a"), "test: the counter exists");
      for (const by of [-1n, 1n]) rig.send((call) => call("INCRBY", "a", by), { keys: ["a"] });
      rig.pass();
      expect(rig.writes).toHaveLength(1);
      expect(rig.table.read("a")).toMatchObject(before);
      expect(rig.table.read("a")?.revision).toBeGreaterThan(revision);
    },
  );

  it("fails with NO_LEADER and writes nothing if the term changes before it runs", () => {
    const sent = rig.send(incr("a"), { keys: ["a"] });
    rig.term = term(2);
    rig.pass();
    expect([sent.result, rig.writes]).toEqual(["NO_LEADER", []]);
  });
});

describe("a forwarded script", () => {
  it.each([true, false])(
    "can be refused by a sick follower only if its client can fail over: %s",
    (canFailOver) => {
      run(incr("a"), { keys: ["a"], at: "follower", canFailOver });
      expect(rig.forwarded.map((bundle) => bundle.canFailOver === true)).toEqual([canFailOver]);
    },
  );

  function resend(origin: { readonly term: number; readonly seq: number }): BundleResult[] {
    const results: BundleResult[] = [];
    const bundle = defined(rig.forwarded[0], "test: a job was forwarded");
    rig.leader.serve({ bundle, origin: { ...origin, term: term(origin.term), sender: 1 } }, (one) =>
      results.push(one),
    );
    rig.pass();
    return results;
  }

  it.each([0, 1])(
    "does not run again if it is resent after it has completed with %i write conflict(s)",
    (conflicts) => {
      interfere("a", conflicts);
      run(incr("a"), { keys: ["a"], at: "follower" });
      expect(rig.forwarded).toHaveLength(1 + conflicts);
      expect(resend({ term: 1, seq: 1 + conflicts })).toMatchObject([{ code: "OUTCOME_UNKNOWN" }]);
      expect(value("a")).toBe(BigInt(1 + conflicts));
    },
  );

  it("fails with NO_LEADER if it was sent in an earlier term than the leader's", () => {
    run(incr("a"), { keys: ["a"], at: "follower" });
    rig.term = term(3);
    expect(resend({ term: 2, seq: 1 })).toMatchObject([{ code: "NO_LEADER" }]);
  });

  it("has its reply stored in the log entry, except the third of three 90 kB replies in one entry, which exceeds the size limit", () => {
    times(3, () => rig.send(() => "x".repeat(90_000), { keys: ["a"], at: "follower" }));
    rig.pass();
    const tags = rig.writes.flatMap(({ tags = [] }) => tags);
    expect(tags.map(({ seq, note = "" }) => [seq, note.length > 90_000, note === ""])).toEqual([
      [1, true, false],
      [2, true, false],
      [3, false, true],
    ]);
  });
});

describe("a read-only script", () => {
  it("is told that a counter may have changed since a revision if the counter has expired, or if the record of changes is too short", () => {
    for (const at of times(LIMITS.expiredRemoved, String))
      rig.apply({ kind: "set", key: at, value: 1n, expiry: { afterMs: 1 } });
    rig.apply({ kind: "set", key: "hidden", value: 1n, expiry: { afterMs: 2 } });
    const { revision } = rig.table.totals();
    rig.queue.after(2, () => rig.increment("a"));
    rig.pass();
    expect(["hidden", "other"].map((key) => rig.table.mayHaveChanged([key], revision))).toEqual([
      true,
      false,
    ]);
    expect(rig.table.clone().mayHaveChanged(["other"], revision)).toBe(true);
  });

  it.each(["leader", "follower"] as const)("needs one linearizable read and no entry at the %s", (at) => {
    rig.increment("a");
    expect(run(get("a"), { isReadOnly: true, at }).result).toBe("1");
    expect(rig).toMatchObject({ reads: ["linearizable", "stale"], writes: [], forwarded: [] });
  });

  it("does not see the uncommitted writes of a script in the same batch", () => {
    const slow = rig.send(() => 0, { isSlow: true });
    rig.pass(1);
    const sent = [
      rig.send(incr("a"), { keys: ["a"] }),
      rig.send(get("a"), { keys: ["a"], isReadOnly: true }),
    ];
    rig.pass();
    expect([slow, ...sent].map(({ result }) => result)).toEqual(["0", "1", "undefined"]);
  });

  it("finishes in two runs with consistent values if it computes a key's name from a counter that changes during every run", () => {
    let id = 0;
    rig.duringRound = () => {
      rig.increment("id");
      rig.increment(`item:${++id}`);
    };
    rig.duringRound();
    const latest = (call: RedisCall) => [call("GET", "id"), call("GET", `item:${call("GET", "id")}`)];
    expect(run(latest, { keys: ["id"], isReadOnly: true })).toMatchObject({
      result: "1,1",
      seeds: { length: 2 },
    });
  });

  it.each([
    [
      "succeeds if it is allowed to fall back to writing a log entry",
      { mayAddEntry: true, result: /^\d+$/, hasWrites: true },
    ],
    [
      "fails with OVERLOADED if it is not allowed to write a log entry",
      { mayAddEntry: false, result: /^OVERLOADED$/, hasWrites: false },
    ],
  ])(
    "that computes a key's name, while concurrent writes invalidate every run, %s",
    (_, { mayAddEntry, result, hasWrites }) => {
      rig.duringRound = () => {
        if (rig.locked !== undefined) return;
        rig.increment(`item:${value("id")}`);
        rig.increment("id");
      };
      rig.increment("id");
      const latest = (call: RedisCall) => call("GET", `item:${call("GET", "id")}`) ?? 0n;
      expect(run(latest, { keys: ["id"], isReadOnly: true, mayAddEntry }).result).toMatch(result);
      expect(rig.writes.length > 0).toBe(hasWrites);
    },
  );

  it("runs with a timestamp just before a counter's expiry if it reads a counter that is past its TTL but not yet removed", () => {
    rig.apply({ kind: "add", key: "a", by: 1n, expiry: { afterMs: 10 } });
    rig.queue.after(50, () => rig.send(get("a"), { keys: ["a"], isReadOnly: true }));
    rig.pass();
    expect(rig.rounds[0]?.groups[0]).toMatchObject({ time: (rig.table.read("a")?.expiresAt ?? 0) - 1 });
  });

  it("passes the version of the access rules that authorized it to its linearizable read", () => {
    run(get("a"), { keys: ["a"], isReadOnly: true, accessVersion: 7 });
    expect([rig.reads, rig.accessVersions]).toEqual([["linearizable"], [7]]);
  });

  it.each([
    ["changed", () => rig.increment("b"), "2,2"],
    ["deleted", () => rig.apply({ kind: "delete", key: "b" }), "2,"],
  ])(
    "returns values from a single point in time if a key that it did not declare is %s between its first run and its rerun",
    (_, change, result) => {
      for (const key of ["a", "b"]) rig.increment(key);
      rig.duringRound = () => {
        rig.duringRound = () => undefined;
        rig.increment("a");
        change();
      };
      const both = (call: RedisCall) => [call("GET", "a"), call("GET", "b")];
      expect(run(both, { keys: ["a"], isReadOnly: true }).result).toBe(result);
    },
  );

  it.each([true, false])(
    "finishes although a reservation on its counter expires every ms (declared as read-only: %s)",
    (isReadOnly) => {
      for (let ms = 1; ms <= 1_000; ms++)
        rig.apply({ kind: "add", key: "a", by: 1n, once: `${ms}`, expiry: { afterMs: ms, holds: true } });
      expect(Number(run(get("a"), { keys: ["a"], isReadOnly }).result)).toBeGreaterThan(900);
    },
  );
});

describe("clients that run scripts", () => {
  it.each([
    [
      "40 connections that run slow read-only scripts at the leader",
      { at: "leader", isReadOnly: true, connections: 40 },
    ],
    [
      "one connection that runs slow read-only scripts at the leader",
      { at: "leader", isReadOnly: true, connections: 1 },
    ],
    [
      "40 connections that run slow write scripts at the leader",
      { at: "leader", isReadOnly: false, connections: 40 },
    ],
    [
      "40 connections that run slow write scripts at a follower",
      { at: "follower", isReadOnly: false, connections: 40 },
    ],
  ] as const)(
    "are delayed by at most about one script run if another client has %s",
    (_, { connections, at, isReadOnly }) => {
      const options = { caller: "slow", isSlow: true, at, isReadOnly };
      const slow = times(connections, () => loop(() => 0, options, 5_000));
      rig.pass(1);
      const limiter = loop(incr("a"), { keys: ["a"], caller: "limiter", at }, 5_000);
      rig.pass();
      expect(value("a")).toBe(BigInt(limiter.length));
      expect(Math.max(...limiter.map(({ waitedMs = 0 }) => waitedMs))).toBeLessThan(1.1 * SLOW_MS);
      expect(slow.flat().filter(({ result }) => result === "0").length).toBeGreaterThanOrEqual(19);
    },
  );

  it("share one log entry again once the scripts of a client that was slow have become fast", () => {
    for (const isSlow of [true, false]) run(() => 0, { caller: "one", isSlow });
    for (const caller of ["one", "other"]) rig.send(incr("a"), { keys: ["a"], caller });
    rig.pass();
    expect(rig.writes).toHaveLength(3);
  });

  it("take turns: if one client queues 20 large scripts, another client's script runs right after the first of them", () => {
    times(20, (job) =>
      rig.send(incr("0"), { keys: ["0", ...times(1_999, (at) => `${job}.${at}`)], caller: "busy" }),
    );
    expect(run(incr("0"), { keys: ["0"], caller: "other" }).result).toBe("2");
  });

  it("are not refused while the script engine takes 4 s to start", () => {
    rig.engineStartMs = 4_000;
    const first = rig.send(incr("a"), { keys: ["a"] });
    rig.pass(10);
    expect([run(incr("a"), { keys: ["a"] }).result, first.result]).toEqual(["2", "1"]);
  });

  it("get OVERLOADED for scripts that have waited for 3 s", () => {
    run(() => 0);
    const sent = times(20, () => rig.send(() => 0, { isSlow: true }));
    rig.pass();
    expect(sent.map(({ result }) => result)).toEqual(times(20, (at) => (at < 12 ? "0" : "OVERLOADED")));
  });

  it("can still queue a script when another client has filled its share of the queue", () => {
    const request = "x".repeat(4_000_000);
    const sent = times(18, () => rig.send(() => 0, { request, caller: "large" }));
    expect(sent.map(({ result }) => result).lastIndexOf(undefined)).toBe(16);
    expect(rig.send(() => 0, { caller: "other" }).result).toBeUndefined();
  });
});
