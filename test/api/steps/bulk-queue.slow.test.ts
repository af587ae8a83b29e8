/** When bulk requests start, in virtual time. */

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { ProblemError } from "../../../src/api/http/problem.ts";
import { Metrics } from "../../../src/api/index.ts";
import { BulkQueue } from "../../../src/api/steps/bulk-queue.ts";
import type { ClientSocket } from "../../../src/node/service/index.ts";
import { createStateLoad } from "../../../src/store/state/state-load.ts";
import { advanceFakeTime } from "../../support/fake-time.ts";
import { makeBench, post } from "../kits/kit.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function setUp(hasChecks: boolean) {
  const load = createStateLoad();
  if (hasChecks) load.checkedAtMs[0] = Date.now();
  const queue = new BulkQueue(() => load);
  const started: { caller: string; finish(value: unknown): void; fail(error: unknown): void }[] = [];
  const refused: string[] = [];
  const send = (count: number, bytes: number, caller = "a", socket?: ClientSocket) => {
    for (let at = 0; at < count; at++)
      queue
        .run(
          { bytes, caller, socket },
          () => new Promise((finish, fail) => started.push({ caller, finish, fail })),
        )
        .catch((error: ProblemError) => refused.push(`${caller} ${error.code}`));
    return advanceFakeTime(0);
  };
  return { load, queue, started, refused, send };
}

it.each([
  { hasChecks: false, count: 32, bytes: 90_000, running: 32 },
  { hasChecks: true, count: 4, bytes: 9_000, running: 2 },
  { hasChecks: true, count: 32, bytes: 90_000, running: 1 },
])(
  "the queue of large requests starts $running of $count requests of $bytes bytes at once, and the rest later (recent limit checks: $hasChecks)",
  async ({ hasChecks, count, bytes, running }) => {
    const { send, started } = setUp(hasChecks);
    await send(count, bytes);
    expect(started).toHaveLength(running);
    await advanceFakeTime(3_010);
    expect(started).toHaveLength(count);
  },
);

it("the queue of large requests alternates between callers as requests finish or fail, so a second caller does not wait for all of the first's", async () => {
  const { send, started } = setUp(true);
  await send(5, 90_000);
  await send(1, 90_000, "b");
  started[0]?.finish(undefined);
  await advanceFakeTime(0);
  started[1]?.fail(new Error("invalid"));
  await advanceFakeTime(0);
  expect(started.map(({ caller }) => caller)).toEqual(["a", "a", "b"]);
});

it("large requests start at a minimum rate while the state's disk flush lags, and the rate rises gradually once it has caught up", async () => {
  const { send, started, load } = setUp(false);
  load.isFlushBehind[0] = 1;
  await send(20, 3_200);
  await advanceFakeTime(120);
  expect(started).toHaveLength(3);
  load.isFlushBehind[0] = 0;
  await advanceFakeTime(10);
  expect(started).toHaveLength(6);
});

it("a full queue of large requests refuses those of the caller with the most queued (OVERLOADED), and is empty after the 5 s wait limit", async () => {
  const { send, refused, queue } = setUp(true);
  await send(34, 2 ** 20);
  await send(1, 2 ** 20, "b");
  expect(refused).toEqual(["a OVERLOADED", "a OVERLOADED"]);
  await advanceFakeTime(5_000);
  expect(queue.size).toBe(0);
  await send(32, 2 ** 20, "c");
  expect(refused).not.toContain("c OVERLOADED");
});

it.each([
  ["dropped if its socket is destroyed", "destroyed", 0, 1],
  ["dropped if its caller closes the connection 500 ms later", "readableEnded", 500, 1],
  ["still run if its caller half-closes right after sending", "readableEnded", 0, 2],
] as const)("a large request that waits in the queue is %s", async (_, how, ms, runs) => {
  const { send, started } = setUp(true);
  const socket = { destroyed: false, readableEnded: false };
  await send(2, 90_000, "a", socket);
  await advanceFakeTime(ms);
  socket[how] = true;
  await advanceFakeTime(6_000);
  expect([started.length, vi.getTimerCount()]).toEqual([runs, 0]);
});

/** A node that runs one list at a time, for 100 ms each. No client retries. */
function setUpSlowNode() {
  const load = createStateLoad();
  const queue = new BulkQueue(() => {
    load.checkedAtMs[0] = Date.now();
    return load;
  });
  const served: { name: string; waitMs: number; isInTime: boolean }[] = [];
  const refused: string[] = [];
  const running: { dueMs: number; finish(value: unknown): void }[] = [];
  const pass = async (durationMs: number): Promise<void> => {
    for (let ms = 0; ms < durationMs; ms += 10) {
      await advanceFakeTime(10);
      if (running[0] !== undefined && running[0].dueMs <= performance.now())
        running.shift()?.finish(undefined);
    }
    await advanceFakeTime(0);
  };
  const send = (name: string, { timeoutMs = 60_000, caller = "a" } = {}): void => {
    const sentMs = performance.now();
    const socket = {
      readableEnded: false,
      get destroyed(): boolean {
        return performance.now() - sentMs >= timeoutMs;
      },
    };
    const work = async (): Promise<void> => {
      const waitMs = performance.now() - sentMs;
      await new Promise((finish) => running.push({ dueMs: performance.now() + 100, finish }));
      served.push({ name, waitMs, isInTime: !socket.destroyed });
    };
    queue.run({ bytes: 90_000, caller, socket }, work).catch(() => refused.push(name));
  };
  /** Sends twice as many lists as the node serves. */
  const flood = async (durationMs: number, timeoutMs = 1_000): Promise<void> => {
    for (let ms = 0; ms < durationMs; ms += 50) {
      send("flood", { timeoutMs });
      await pass(50);
    }
  };
  /** Sends a list every 50 ms, so that they wait for up to `count` times 50 ms. Returns their names. */
  const backfill = async (count: number, caller = "a"): Promise<string[]> => {
    const names = Array.from({ length: count }, (_, at) => `backfill ${at}`);
    for (const name of names) {
      send(name, { caller });
      await pass(50);
    }
    await pass(6_000);
    return names;
  };
  const listServed = (prefix: string) => served.filter(({ name }) => name.startsWith(prefix));
  const cancel = async (count: number, timeoutMs: number): Promise<void> => {
    for (let ms = 0; ms <= timeoutMs + 100; ms += 100) send("ahead");
    for (let at = 0; at < count; at++) send("cancelled", { timeoutMs });
    await pass(timeoutMs + 100);
    expect(refused.splice(0)).toHaveLength(count);
  };
  return { pass, send, flood, backfill, cancel, listServed, refused };
}

it.each([600, 1_000, 2_000])(
  "in a flood of lists that time out after %i ms, the node stays busy with lists that it answers in time",
  async (timeoutMs) => {
    const { flood, listServed } = setUpSlowNode();
    await flood(7_000, timeoutMs);
    const before = listServed("flood").length;
    await flood(8_000, timeoutMs);
    const later = listServed("flood").slice(before);
    expect(later.map(({ isInTime }) => isInTime)).toEqual(Array(80).fill(true));
  },
);

it.each([
  { timeoutMs: 1_000, waitMsMax: 1_400 },
  { timeoutMs: 4_850, waitMsMax: 5_000 },
])(
  "a patient client that shares the token or address of a flood with a timeout of $timeoutMs ms gets every list served",
  async ({ timeoutMs, waitMsMax }) => {
    const { send, flood, listServed } = setUpSlowNode();
    await flood(11_000, timeoutMs);
    for (let at = 0; at < 4; at++) {
      send("patient");
      await flood(750, timeoutMs);
    }
    await flood(5_000, timeoutMs);
    expect(listServed("patient").filter(({ waitMs }) => waitMs <= waitMsMax)).toHaveLength(4);
  },
);

it.each([
  { after: "no cancelled list", count: 0 },
  { after: "one cancelled list", count: 1 },
  { after: "seven cancelled lists", count: 7 },
  { after: "another caller's eight cancelled lists", count: 8, caller: "b" },
  { after: "eight lists that were cancelled 5 s ago", count: 8, pauseMs: 5_000 },
])("a patient backfill is served in order after $after", async ({ count, caller, pauseMs = 0 }) => {
  const { pass, backfill, cancel, listServed } = setUpSlowNode();
  await cancel(count, 1_000);
  await pass(pauseMs);
  const names = await backfill(80, caller);
  expect(listServed("backfill").map(({ name }) => name)).toEqual(names);
});

it.each([5, 1_000, 4_000])(
  "a patient backfill gets no refusal after eight lists of the same caller were cancelled at once after %i ms",
  async (timeoutMs) => {
    const { backfill, cancel, listServed, refused } = setUpSlowNode();
    await cancel(8, timeoutMs);
    await backfill(80);
    expect([listServed("backfill").length, refused]).toEqual([80, []]);
  },
);

it("a list near its caller's timeout starts if no newer list waits", async () => {
  const { pass, send, cancel, listServed } = setUpSlowNode();
  await cancel(8, 1_000);
  await pass(500);
  for (let at = 0; at < 10; at++) send("burst");
  await pass(1_010);
  expect(listServed("burst")).toHaveLength(10);
});

function makeBusyNode() {
  const metrics = new Metrics(makeBench().service);
  const bench = makeBench({ metrics });
  const { cluster } = bench.service;
  const load = createStateLoad();
  const view = { ...cluster.view, load };
  vi.spyOn(cluster, "view", "get").mockReturnValue(view);
  load.isFlushBehind[0] = 1;
  return { bench, metrics };
}

it.each(["/v1/batch", "/v1/usage", "/v1/small-values"])(
  "while the state's disk flush lags, %s queues a 5 KB body before parsing it, but responds to a 100-byte body at once",
  async (path) => {
    const { bench, metrics } = makeBusyNode();
    const send = (bytes: number) => post(bench, path, { body: "{}".padEnd(bytes) });
    await send(5_000);
    const delayed = send(5_000);
    await advanceFakeTime(0);
    expect((await send(100)).status).toBe(400);
    expect(metrics.use().bulkWaiting).toBe(1);
    await advanceFakeTime(100);
    expect((await delayed).status).toBe(400);
  },
);

it("while the state's disk flush lags, /v1/calls queues calls with 30 usage events, but not a call with one event", async () => {
  const { bench, metrics } = makeBusyNode();
  const calls = [30, 30, 30, 1].map((length) => ({
    path: "/v1/usage",
    body: {
      events: Array.from({ length }, (_, id) => ({ policy: "tokens", subject: "acme", event: `${id}` })),
    },
  }));
  const response = post(bench, "/v1/calls", { body: JSON.stringify({ calls }) });
  await advanceFakeTime(0);
  expect(metrics.use().bulkWaiting).toBe(2);
  await advanceFakeTime(100);
  expect(JSON.parse(await (await response).text()).results).toHaveLength(4);
});
