/** When a caller's work starts, in virtual time. */

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { recordActivity } from "../../../src/base/index.ts";
import { CallerTurns } from "../../../src/node/service/index.ts";
import { createStateLoad } from "../../../src/store/state/state-load.ts";
import { advanceFakeTime } from "../../support/fake-time.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function setUp(load = createStateLoad()) {
  const turns = new CallerTurns(() => load);
  const started: { name: string; finish(value: unknown): void; fail(error: unknown): void }[] = [];
  const send = (key: string, count: number, weight: number) => {
    for (let at = 0; at < count; at++) {
      const work = () => new Promise((finish, fail) => started.push({ name: `${key}${at}`, finish, fail }));
      Promise.resolve(turns.run({ key, tenant: key }, () => weight, work)).catch(() => undefined);
    }
  };
  return { load, turns, started, send, names: () => started.map(({ name }) => name).join(" ") };
}

it("starts all requests of a client at once if no other client is active", () => {
  const { send, started, load } = setUp();
  recordActivity(load.tenants, "a", Date.now());
  send("a", 100, 128);
  expect(started).toHaveLength(100);
});

it("while other clients are active, queues one client's requests beyond a cost limit, in order, and starts the other clients' requests at once", async () => {
  const { send, started, names } = setUp();
  send("b", 1, 1);
  send("a", 5, 128);
  send("c", 1, 1_000);
  expect(names()).toBe("b0 a0 a1 c0");
  started[1]?.finish(undefined);
  started[2]?.fail(new Error("invalid"));
  await advanceFakeTime(0);
  expect(names()).toBe("b0 a0 a1 c0 a2 a3");
});

it("a client counts as the only active one again 3 s after the last activity of a client on another thread or a tenant on another node", async () => {
  for (const where of ["thread", "node"]) {
    const { turns, load } = setUp();
    if (where === "thread") setUp(load).send("b", 1, 1);
    else recordActivity(load.tenants, "b", Date.now());
    recordActivity(load.tenants, "a", Date.now());
    await advanceFakeTime(2_999);
    expect(turns.isAlone({ key: "a", tenant: "a" })).toBe(false);
    await advanceFakeTime(1);
    expect(turns.isAlone({ key: "a", tenant: "a" })).toBe(true);
  }
});

it("if a throttled client's running requests hang, starts its queued requests one by one on a timer, and all of them once no other client is active", async () => {
  const { send, started } = setUp();
  send("b", 1, 1);
  send("a", 100, 256);
  await advanceFakeTime(250);
  expect(started).toHaveLength(1 + 3);
  started[1]?.finish(undefined);
  await advanceFakeTime(0);
  expect(started).toHaveLength(1 + 3);
  await advanceFakeTime(2_750);
  expect([started.length, vi.getTimerCount()]).toEqual([1 + 100, 0]);
});

it("rejects each of 10,000 queued requests that throw synchronously with its own error", async () => {
  const { send, started, turns } = setUp();
  send("b", 1, 1);
  send("a", 1, 256);
  const refuse = () => {
    throw "invalid";
  };
  const queued = Array.from({ length: 10_000 }, () =>
    turns.run({ key: "a", tenant: "a" }, () => 256, refuse),
  );
  started[1]?.finish(undefined);
  const results = await Promise.allSettled(queued);
  expect(new Set(results.map((result) => result.status === "rejected" && result.reason))).toEqual(
    new Set(["invalid"]),
  );
});
