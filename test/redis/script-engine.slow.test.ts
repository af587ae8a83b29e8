/** The Lua engine by itself: effects, undeclared keys, budgets and isolation. */

import { expect, it, onTestFinished, vi } from "vitest";
import type { GroupResult, JobResult, ScriptEngine } from "../../src/node/service/index.ts";
import { LuaScriptEngine } from "../../src/redis/scripting/engine.ts";
import {
  decodeJob,
  encodeJob,
  type ScriptCall,
  type ScriptRequest,
  type ScriptResponse,
} from "../../src/redis/scripting/job.ts";
import { ThreadedScriptEngine } from "../../src/redis/scripting/threaded-engine.ts";
import type { CounterRow } from "../../src/state-machine/index.ts";

const TIME = 1_700_000_000_123;
const A: CounterRow = { key: "a", value: 5n, revision: 7, expiresAt: TIME + 900 };
const B: CounterRow = { key: "b", value: 0n, revision: 0 };
const INCR = "return redis.call('incr', 'a')";
const inProcess = new LuaScriptEngine();

function job(
  sources: readonly string[],
  call: Partial<ScriptCall> = {},
  more: Partial<ScriptRequest> = {},
): string {
  const calls = sources.map((_, at) => ({ sha: `${at}`, keys: [], args: [], ...call }));
  return encodeJob({
    sources: Object.fromEntries(sources.entries()),
    calls,
    protocol: 2,
    database: 0,
    ...more,
  });
}

async function run(requests: readonly string[], engine: ScriptEngine = inProcess): Promise<GroupResult> {
  const seeds = requests.map((_, at) => 1_000 * at);
  const [result] = await engine.run({ time: TIME, groups: [{ counters: [A, B], requests, seeds }] });
  return result as GroupResult;
}

function response(result: JobResult | undefined): ScriptResponse | undefined {
  return result?.kind === "ran" ? decodeJob<ScriptResponse>(result.response) : undefined;
}

async function reply(source: string): Promise<string | undefined> {
  return response((await run([job([source])])).jobs[0])?.replies[0];
}

/** Stops the clock, so that a slow machine defers no job. */
function stopClock(): void {
  const spy = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => spy.mockRestore());
}

it("the Lua engine returns each written key's final value and absolute expiry time, including writes made before a script error", async () => {
  stopClock();
  const { changes, jobs } = await run([
    job([INCR, "redis.call('set', 'b', 1, 'px', 50) redis.call('incr', 'b') error('no')"]),
    job(["return {redis.call('pttl', 'b'), redis.call('time')}"]),
  ]);
  expect(changes).toEqual([
    { kind: "set", key: "a", value: 6n, expiry: { at: TIME + 900 } },
    { kind: "set", key: "b", value: 2n, expiry: { at: TIME + 50 } },
  ]);
  expect(jobs.map(response)).toEqual([
    {
      replies: [":6\r\n", "-ERR user_script:1: no script: 1, on @user_script:1.\r\n"],
      failures: [{ kind: "runtime" }],
    },
    { replies: ["*2\r\n:50\r\n*2\r\n$10\r\n1700000000\r\n$6\r\n123000\r\n"] },
  ]);
});

it("a script's DEL and SET of one key yield a delete and a set, and a huge TTL is capped at the latest supported expiry time", async () => {
  const { changes } = await run([job(["redis.call('del', 'a', 'b') redis.call('set', 'a', 5, 'px', 4e15)"])]);
  expect(changes).toEqual([
    { kind: "delete", key: "a" },
    { kind: "set", key: "a", value: 5n, expiry: { at: 4e15 } },
  ]);
});

it("rolls back scripts that use undeclared keys, and reports all keys that they need, even under pcall", async () => {
  stopClock();
  const { changes, jobs } = await run([
    job([INCR]),
    job([INCR, "pcall(redis.call, 'incr', 'x') redis.pcall('get', 'y')"]),
  ]);
  expect(jobs[1]).toEqual({ kind: "needsKeys", keys: ["a", "x", "y"] });
  expect(changes).toMatchObject([{ key: "a", value: 6n }]);
});

it("rolls back a script that uses an undeclared key and the later scripts of its batch, and reports the keys that each needs", async () => {
  stopClock();
  const order = job(["redis.call('set', 'item:' .. redis.call('incr', 'a'), 1)"]);
  const { changes, jobs } = await run([order, job([INCR]), order]);
  expect(jobs).toEqual(
    [["a", "item:6"], ["a"], ["a", "item:8"]].map((keys) => ({ kind: "needsKeys", keys })),
  );
  expect(changes).toEqual([]);
});

it("gives a script the same random numbers for the same seed, whichever batch it runs in", async () => {
  stopClock();
  const draw = async (calls: number, seed: number) => {
    const requests = [job(Array.from({ length: calls }, () => "return math.random(1e9)"))];
    const [result] = await inProcess.run({ time: TIME, groups: [{ counters: [], requests, seeds: [seed] }] });
    return response(result?.jobs[0])?.replies ?? [];
  };
  const replies = await draw(3, 50);
  expect(new Set(replies).size).toBe(3);
  expect(await draw(2, 51)).toEqual(replies.slice(1));
});

it("refuses a write in a read-only script, and answers NOPERM for a forbidden key without loading that key", async () => {
  stopClock();
  const caller = { token: "app", permissions: { read: ["a"] } };
  const { changes, jobs } = await run([
    job([INCR], { isReadOnly: true }),
    job([`#!lua flags=no-writes\n${INCR}`]),
    job(["return redis.pcall('get', 'x')"], {}, { caller }),
    job([INCR], { isCompileOnly: true }),
  ]);
  expect(changes).toEqual([]);
  const readOnly = { name: "incr", error: "ERR Write commands are not allowed from read-only scripts." };
  expect(jobs.map((result) => response(result)?.failures?.[0])).toMatchObject([
    readOnly,
    readOnly,
    { kind: "command", name: "get", error: expect.stringMatching(/^NOPERM/) },
    undefined,
  ]);
});

it.each([
  ["loops forever", "while true do end", /instructions|CPU/],
  ["loops forever inside pcall", "pcall(function() while true do end end) return 1", /instructions|CPU/],
  [
    "keeps restarting an endless loop with pcall",
    "while true do pcall(function() while true do end end) end",
    /instructions|CPU/,
  ],
  [
    "backtracks too long in string.find",
    "string.find(string.rep('a', 300), string.rep('a-', 30) .. 'b')",
    /CPU/,
  ],
  [
    "doubles a string forever",
    "pcall(function() local s = 'x' while true do s = s .. s end end)",
    /memory|CPU/,
  ],
  ["recurses forever through string.gsub", "local function f() string.gsub('a', 'a', f) end f()", /stack/],
  [
    "nests string.gsub 50 levels deep",
    "local function f(n) if n > 0 then string.gsub('a', 'a', function() f(n - 1) end) end end f(50)",
    /stack/,
  ],
  ["returns a table that contains itself", "local t = {} t[1] = t return t", /reply/],
  ["returns a string of 600 kB", "return string.rep('x', 600000)", /reply/],
])(
  "fails a script that %s, discards its writes, and runs the scripts around it",
  async (_, source, budget) => {
    let waiting = [job([INCR]), job([`redis.call('incr', 'b') ${source}`]), job([INCR])];
    const replies: string[] = [];
    while (waiting.length > 0) {
      const { changes, jobs } = await run(waiting);
      expect(changes).not.toContainEqual(expect.objectContaining({ key: "b" }));
      replies.push(...jobs.flatMap((result) => response(result)?.replies ?? []));
      waiting = waiting.filter((_, at) => jobs[at]?.kind === "deferred");
    }
    expect(replies).toEqual([":6\r\n", expect.stringMatching(/^-ERR Script exceeded/), ":6\r\n"]);
    expect(replies[1]).toMatch(budget);
  },
);

it("still runs each of 80 different scripts of 60 kB correctly after they have filled the cache of compiled scripts", async () => {
  for (let n = 0; n < 80; n++) expect(await reply(`return ${n} --${"x".repeat(60_000)}`)).toBe(`:${n}\r\n`);
});

it("a script succeeds although its thread is suspended for 500 ms, because only CPU time counts against its budget", async () => {
  const cpuUsage = process.threadCpuUsage.bind(process);
  let calls = 0;
  const spy = vi.spyOn(process, "threadCpuUsage").mockImplementation((before) => {
    // The second call marks the start of the script.
    if (++calls === 2) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    return cpuUsage(before);
  });
  onTestFinished(() => spy.mockRestore());
  expect(await reply(INCR)).toBe(":6\r\n");
  expect(calls).toBeGreaterThan(3);
});

it("math.random stays within bounds that exceed 32 bits", async () => {
  const source = `local seen = {}
    for _ = 1, 200 do seen[math.random(2^40, 2^40 + 2) - 2^40] = 1 end
    return {seen[-1] or 0, seen[0], seen[1], seen[2], seen[3] or 0}`;
  expect(await reply(source)).toBe("*5\r\n:0\r\n:1\r\n:1\r\n:1\r\n:0\r\n");
});

it("math.randomseed uses the lowest 32 bits of a large seed, so that timestamps give different numbers", async () => {
  const draw = (seed: string) => reply(`math.randomseed(${seed}) return math.random(1e9)`);
  expect(await draw("2^40 + 1")).toBe(await draw("1"));
  expect(await draw("2^40 + 2")).not.toBe(await draw("1"));
});

it("a script that changes KEYS, ARGV, cjson settings, the RESP version or the random seed does not affect the next script", async () => {
  stopClock();
  const probe = `return {cjson.encode(1/3), tostring(rawget(_G, 'x')), tostring(redis.x), #KEYS, true, #_G.ARGV,
    loadstring('return #ARGV')()}`;
  const meddle = `cjson.encode_number_precision(2) KEYS[1] = 1 redis.setresp(3) loadstring('ARGV[1] = 1')()
    math.randomseed(1)
    for _, t in ipairs({_G, redis, string, math, struct, cmsgpack, getmetatable('')}) do assert(not pcall(rawset, t, 'x', 1)) end
    return 1`;
  const random = "return math.random(1e9)";
  const { jobs } = await run([job([probe, meddle, probe, meddle, random, meddle, random])]);
  const replies = response(jobs[0])?.replies ?? [];
  expect(replies[0]).toMatch(/^\*7/);
  expect(replies.slice(1, 3)).toEqual([":1\r\n", replies[0]]);
  expect(replies[4]).not.toBe(replies[6]);
});

it("fails the running script when the Lua thread dies, and starts a new thread for the next script", async () => {
  const engine = new ThreadedScriptEngine();
  onTestFinished(() => engine.close());
  const interrupted = run([job([INCR]), job([INCR])], engine);
  await engine.close();
  const { changes, jobs } = await interrupted;
  expect([changes, jobs[1]]).toEqual([[], { kind: "deferred" }]);
  expect(response(jobs[0])?.replies[0]).toBeMessage("engine failed", "-ERR", /(?<=: ).*/s);
  expect(response((await run([job([INCR])], engine)).jobs[0])).toEqual({ replies: [":6\r\n"] });
});

it("stops a slow string.find at the time budget in a reused Lua thread, and runs the next script", async () => {
  const engine = new ThreadedScriptEngine();
  onTestFinished(() => engine.close());
  const replies = [];
  for (const source of [INCR, INCR, "string.find(string.rep('a', 300), string.rep('a-', 30) .. 'b')", INCR])
    replies.push(response((await run([job([source])], engine)).jobs[0])?.replies[0]);
  expect(replies).toEqual([":6\r\n", ":6\r\n", expect.stringMatching(/budget of 250 ms/), ":6\r\n"]);
});

it("reports a busy engine if a round runs out of time while a job waits, but not after a slow last job", async () => {
  let nowMs = 0;
  const spy = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 100));
  onTestFinished(() => spy.mockRestore());
  const { jobs } = await run([job([INCR]), job([INCR])]);
  expect(jobs.map(response)).toEqual([{ replies: [":6\r\n"], isEngineBusy: true }, undefined]);
  expect((await run([job([INCR])])).jobs.map(response)).toEqual([{ replies: [":6\r\n"] }]);
});

it("does not report a busy engine if it defers a job for another budget than time", async () => {
  stopClock();
  const { jobs } = await run([job([INCR]), job(["return string.rep('x', 600000)"]), job([INCR])]);
  expect([response(jobs[0]), jobs[2]]).toEqual([{ replies: [":6\r\n"] }, { kind: "deferred" }]);
});
