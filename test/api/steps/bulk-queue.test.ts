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
