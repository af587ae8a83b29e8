/** The `Retry-After` of LIMIT_REACHED. */

import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { nodeId } from "../../../src/raft/index.ts";
import type { Change } from "../../../src/state-machine/index.ts";
import { cases } from "../../support/cases.ts";
import { type Bench, expectRefusal, makeBench, post } from "../kits/kit.ts";

const START = Date.parse("2030-01-31T10:00:00Z");
const DAY_END_MS = 14 * 3_600_000;

let bench: Bench;
function restart(): void {
  bench = makeBench();
  bench.service.time = START;
}
beforeEach(() => {
  restart();
  // The wait for a read of holds must not time out on a busy machine.
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
});
afterEach(() => vi.useRealTimers());

function send(action: string, body: object, headers = {}) {
  return post(bench, `/v1/counters/a/${action}`, { body: JSON.stringify(body), headers });
}

function batch(operations: readonly object[], headers = {}) {
  return post(bench, "/v1/batch", { body: JSON.stringify({ operations }), headers });
}

async function prepare(...increments: object[]): Promise<void> {
  for (const body of increments) expect((await batch([{ key: "a", ...body }])).status).toBe(200);
}

async function waitOf(refused: Promise<Response>): Promise<unknown> {
  const response = await refused;
  const { retryAfterMs } = await expectRefusal(response, "LIMIT_REACHED");
  const seconds = typeof retryAfterMs === "number" ? `${Math.max(1, Math.ceil(retryAfterMs / 1_000))}` : null;
  expect(response.headers.get("retry-after")).toBe(seconds);
  return retryAfterMs;
}

function holdReads(): string[] {
  return bench.service.reads.map(({ query }) => query.kind).filter((kind) => /holds/i.test(kind));
}

function hangReads(): void {
  const read = bench.service.read.bind(bench.service);
  vi.spyOn(bench.service, "read").mockImplementation((...query) => {
    if (query[0].kind !== "holds") return read(...query);
    queueMicrotask(() => vi.advanceTimersByTime(1_000));
    return new Promise(() => undefined);
  });
}

describe("a daily limit of 100 that is full, partly with a hold of 30 that expires in 5 s and one of 40 in 9 s,", () => {
  const DAILY = { per: "day", max: 100 };
  beforeEach(() =>
    prepare(
      { ...DAILY, by: 30 },
      { ...DAILY, by: 40, once: "late", hold: "9s" },
      { ...DAILY, by: 30, once: "early", hold: "5s" },
    ),
  );

  it.each<[string, number, number | undefined]>([
    ["of 30 a retry time of 5 s, when the first hold expires", 30, 5_000],
    ["of 31 a retry time of 9 s, when both holds have expired", 31, 9_000],
    ["of 70 a retry time of 9 s, when both holds have expired", 70, 9_000],
    ["of 71 the end of the day as its retry time", 71, DAY_END_MS],
    ["of 100 the end of the day as its retry time", 100, DAY_END_MS],
    ["of 101 no retry time, because it can never fit", 101, undefined],
  ])("gives a refused increment %s", async (_, by, waitMs) => {
    expect(await waitOf(send("increment", { ...DAILY, by }))).toBe(waitMs);
    expect(await waitOf(send("allocate", { ...DAILY, count: by }))).toBe(waitMs);
  });

  it("refuses an increment with a retry time of 5 s, but with the end of the day as `expiresAt`", async () => {
    expect(await (await send("increment", DAILY)).json()).toMatchObject({
      retryAfterMs: 5_000,
      expiresAt: "2030-02-01T00:00:00.000Z",
    });
  });

  it("gives a refused backdated increment a retry time if expiring holds make room for it, but none if only the next day would", async () => {
    const event = { ...DAILY, at: "2030-01-31T09:00:00Z" };
    expect(await waitOf(send("increment", event))).toBe(5_000);
    expect(await waitOf(send("increment", { ...event, by: 71 }))).toBeUndefined();
  });

  it("gives a refused enlargement of a hold a retry time only if enough other holds expire before that hold does", async () => {
    expect(await waitOf(send("resize", { ...DAILY, once: "late", by: 70 }))).toBe(5_000);
    expect(await waitOf(send("resize", { ...DAILY, once: "late", by: 71 }))).toBeUndefined();
    expect(await waitOf(send("resize", { ...DAILY, once: "early", by: 31 }))).toBeUndefined();
  });

  it.each(["Idempotency-Key", "Raftally-Session"])(
    "applies a refused increment exactly once when it is retried with the same %s after the retry time",
    async (name) => {
      await post(bench, "/v1/sessions");
      const headers = { [name]: name === "Idempotency-Key" ? "k" : "id=1, seq=1, first=1" };
      expect(await waitOf(send("increment", DAILY, headers))).toBe(5_000);
      bench.service.time += 4_999;
      expect(await waitOf(send("increment", DAILY, headers))).toBe(1);
      bench.service.time += 1;
      for (const replayed of [null, "true"]) {
        const response = await send("increment", DAILY, headers);
        expect([response.status, response.headers.get("idempotency-replayed")]).toEqual([200, replayed]);
      }
      expect(bench.service.counter("a:2030-01-31")?.value).toBe(71n);
    },
  );

  it("refuses an increment with the end of the day as Retry-After if reading the holds fails", async () => {
    bench.service.refuseReads = { kind: "failed", code: "OVERLOADED", detail: "busy", retryAfterMs: 1 };
    expect(await waitOf(send("increment", DAILY))).toBe(DAY_END_MS);
  });

  it("refuses an increment with the end of the day as Retry-After if reading the holds hangs", async () => {
    hangReads();
    expect(await waitOf(send("increment", DAILY))).toBe(DAY_END_MS);
  });

  it("computes a refusal's Retry-After from a local read of the holds on the leader, and from a linearizable read on a follower", async () => {
    await send("increment", DAILY);
    expect(bench.service.reads.at(-1)).toMatchObject({ consistency: "stale", minIndex: bench.service.index });
    bench.service.about = { role: "follower", leader: { id: nodeId("n2"), url: "http://127.0.0.1:4001" } };
    expect(await waitOf(send("increment", DAILY, { Prefer: "forward" }))).toBe(5_000);
    expect(bench.service.reads.at(-1)).toMatchObject({ consistency: "linearizable" });
  });
});

describe("a counter without holds", () => {
  it("refuses an increment without Retry-After if the amount would not fit even after the counter expires", async () => {
    await prepare({ by: 2, expires: "1m" });
    expect(await waitOf(send("increment", { by: 3, max: 3 }))).toBe(60_000);
    expect(await waitOf(send("increment", { by: 4, max: 3 }))).toBeUndefined();
    expect(await waitOf(send("increment", { by: -3, min: 0 }))).toBeUndefined();
    expect(await waitOf(batch([1, 2].map(() => ({ key: "a", by: 2, max: 3 }))))).toBeUndefined();
    expect(holdReads()).toEqual([]);
  });

  it("replays a refused decrement's 409 for its idempotency key, even after the counter is refilled and another counter's hold has expired", async () => {
    await prepare({ key: "other", once: "m", hold: "1s" }, { once: "paid", hold: "1h" });
    await send("confirm", { once: "paid" });
    const order = () => send("increment", { by: -2, min: 0 }, { "Idempotency-Key": "k" });
    expect(await waitOf(order())).toBeUndefined();
    bench.service.time += 1_000;
    await prepare({ by: 5 });
    const again = await order();
    expect([again.status, again.headers.get("idempotency-replayed")]).toEqual([409, "true"]);
  });
});

it("a decrement that is refused because stock is on hold gets the hold's expiry as Retry-After, or none if that would not free enough", async () => {
  await prepare({ by: 3 }, { by: -2, once: "cart", hold: "15m" });
  expect(await waitOf(send("increment", { by: -3, min: 0 }))).toBe(900_000);
  expect(await waitOf(send("increment", { by: -4, min: 0 }))).toBeUndefined();
});

it("a refused batch that releases a hold and then increments gets a Retry-After that does not count the released hold's expiry as further room", async () => {
  await prepare({ by: 2, once: "own", hold: "1s" }, { by: 8, once: "other", hold: "2s" });
  const swap = [
    { op: "release", key: "a", once: "own" },
    { key: "a", by: 4, max: 10 },
  ];
  expect(await waitOf(batch(swap))).toBe(2_000);
});

it("a refused batch on two counters with expiring holds gets, as Retry-After, the first time at which both have room", async () => {
  // The counter `a` has room from 1 s to 2 s, and from 4 s on.
  await prepare({ once: "x", hold: "1s" }, { by: -1, once: "y", hold: "2s" }, { once: "z", hold: "4s" });
  await prepare({ key: "b", once: "x", hold: "3s" });
  expect(await waitOf(batch([{ key: "a", max: 1 }]))).toBe(1_000);
  expect(await waitOf(batch(["a", "b"].map((key) => ({ key, max: 1 }))))).toBe(4_000);
});

describe("many increments that are refused because holds fill the counter", () => {
  async function fill(count: number): Promise<void> {
    for (let first = 0; first < count; first += 1_000) {
      const changes = Array.from({ length: Math.min(count, 1_000) }, (_, at): Change => {
        const expiry = { afterMs: 60_000 + first + at, holds: true } as const;
        return { kind: "add", key: "a", by: 1n, once: `${first + at}`, expiry };
      });
      await bench.service.write({ operation: { kind: "batch", changes } });
    }
  }

  it("compute their Retry-After from one shared read of its 2,000 holds, which is repeated a second later", async () => {
    await fill(2_000);
    for (let by = 1; by <= 20; by++)
      expect(await waitOf(send("increment", { by, max: 2_000 }))).toBe(60_000 + by - 1);
    expect(holdReads()).toEqual(["holds", "scanHolds"]);
    await send("confirm", { once: "0" });
    bench.service.time += 1_000;
    expect(await waitOf(send("increment", { max: 2_000 }))).toBe(59_001);
    bench.service.time += 1_000;
    hangReads();
    expect(await waitOf(send("increment", { max: 2_000 })), "from the last scan").toBe(58_001);
  });

  it("share reads of its two holds to compute Retry-After, but never use a read that began before their own refusal", async () => {
    await fill(2);
    const read = bench.service.read.bind(bench.service);
    let open = (): void => undefined;
    const gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    vi.spyOn(bench.service, "read").mockImplementation(async (...query) => {
      const result = await read(...query);
      if (query[0].kind === "holds") await gate;
      return result;
    });
    const first = waitOf(send("increment", { max: 2 }));
    await vi.waitFor(() => expect(holdReads()).toHaveLength(1), { interval: 0 });
    await send("confirm", { once: "0" });
    const { index } = bench.service;
    const others = Array.from({ length: 5 }, () => waitOf(send("increment", { max: 2 })));
    await vi.waitFor(() => expect(bench.service.index).toBe(index + 5), { interval: 0 });
    open();
    expect([await first, ...new Set(await Promise.all(others))]).toEqual([60_000, 60_001]);
    expect(holdReads()).toHaveLength(2);
  });
});

it("Retry-After is the first second at which the retry of a random refused batch succeeds", async () => {
  const key = fc.constantFrom("a", "b");
  const by = fc.integer({ min: -3, max: 4 });
  const seconds = fc.integer({ min: 1, max: 5 }).map((count) => `${count}s`);
  const counter = fc.record({ key, by, expires: seconds }, { requiredKeys: ["key", "by"] });
  const holds = fc.array(fc.record({ key, by, hold: seconds }), { maxLength: 5 });
  const limits = { min: fc.integer({ min: -3, max: 0 }), max: fc.nat(4) };
  const operation = fc.oneof(
    { weight: 6, arbitrary: fc.record({ key, by, ...limits }, { requiredKeys: ["key", "by", "max"] }) },
    fc.record({ key, by }),
    fc.record({ op: fc.constant("set"), key, value: by, withoutHolds: fc.constant(false) }),
  );
  const operations = fc.array(operation, { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(fc.array(counter, { maxLength: 2 }), holds, operations, async (counters, held, asked) => {
      restart();
      await prepare(...counters, ...held.map((hold, at) => ({ ...hold, once: `${at}` })));
      const attempt = () => batch(asked, { "Idempotency-Key": "k" });
      const response = await attempt();
      if (response.status === 200) return;
      const waitMs = await waitOf(Promise.resolve(response));
      let succeededMs: number | undefined;
      for (let ms = 1_000; ms <= 6_000 && succeededMs === undefined; ms += 1_000) {
        bench.service.time = START + ms;
        if ((await attempt()).status === 200) succeededMs = ms;
      }
      expect(waitMs).toBe(succeededMs);
    }),
    { numRuns: cases(300) },
  );
});
