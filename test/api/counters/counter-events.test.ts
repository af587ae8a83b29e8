import { describe, expect, it, onTestFinished, vi } from "vitest";
import { makeBench, OPERATOR, post } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const NOON = "2030-01-10T12:00:00.000Z";
const increment = (key: string): string => `/v1/counters/${key}/increment`;

describe("an increment with an event ID", () => {
  it("returns the original result when it is repeated, and gets EVENT_CONFLICT when it is repeated with another amount", async () => {
    const bench = new UsageBench();
    const first = await bench.increment("a", { by: 5, event: "e" });
    expect(first).toMatchObject({
      value: 5,
      changed: true,
      state: "recorded",
      duplicate: false,
      by: 5,
      at: NOON,
    });
    await bench.increment("a", { by: 2 });
    await bench.passTo("2031-01-01T00:00:00Z");
    const { revision } = first;
    const repeat = await bench.increment("a", { by: 5, event: "e" });
    expect(repeat).toMatchObject({ value: 5, revision, changed: false, duplicate: true, at: NOON });
    expect(await bench.refusal("POST", increment("a"), { by: 6, event: "e" })).toBe("EVENT_CONFLICT");
    expect(await bench.counters()).toEqual({ a: 7 });
  });

  it("is a duplicate if the same ID was already sent in the once (deduplication) field, and vice versa", async () => {
    const bench = new UsageBench();
    await bench.increment("a", { by: 5, once: "old" });
    await bench.increment("a", { by: 1, event: "new" });
    const repeat = await bench.increment("a", { by: 9, event: "old" });
    expect([repeat["duplicate"], repeat["by"]]).toEqual([true, undefined]);
    expect(await bench.increment("a", { by: 9, once: "new" })).toMatchObject({ value: 6, changed: false });
    const allocation = { count: 5, event: "old" };
    expect(await bench.refusal("POST", "/v1/counters/a/allocate", allocation)).toBe("EVENT_CONFLICT");
  });

  it.each([1_234, 0, 4_000, 4_100])(
    "replaces that event's hold of 4,000 with the actual amount %i",
    async (by) => {
      const bench = new UsageBench();
      const held = await bench.increment("a", { by: 4_000, event: "e", hold: "1m" });
      expect(held).toMatchObject({ value: 4_000, held: 4_000, state: "held", duplicate: false, at: NOON });
      const again = await bench.increment("a", { by: 4_000, event: "e", hold: "1h" });
      expect(again).toMatchObject({
        changed: false,
        state: "held",
        duplicate: true,
        by: 4_000,
        hold: held["hold"],
      });
      const settled = await bench.increment("a", { by, event: "e", at: held["at"] });
      expect([settled["value"], settled["held"], settled["changed"]]).toEqual([by, undefined, true]);
      await expect(bench.increment("a", { by: 4_000, event: "e", hold: "1m" })).rejects.toThrow(
        "EVENT_CONFLICT",
      );
      await bench.passTo("2030-01-11T00:00:00Z");
      expect(await bench.counters()).toEqual({ a: by });
    },
  );

  it("is refused if it exceeds its own hold and passes min, but accepted for the held amount even if the counter is below min", async () => {
    const bench = new UsageBench();
    await bench.increment("stock", { by: 3 });
    await bench.increment("stock", { by: -2, event: "cart", hold: "1m", min: 0 });
    const more = { by: -4, event: "cart", min: 0 };
    expect(await bench.refusal("POST", increment("stock"), more)).toBe("LIMIT_REACHED");
    await bench.increment("stock", { by: -5 });
    expect(await bench.increment("stock", { ...more, by: -2 })).toMatchObject({
      value: -4,
      duplicate: false,
    });
  });

  it("counts as new if the ID's earlier hold was refused, was released or has expired", async () => {
    const bench = new UsageBench();
    const hold = { by: 4, event: "e", hold: "1m" };
    expect(await bench.refusal("POST", increment("a"), { ...hold, max: 3 })).toBe("LIMIT_REACHED");
    await bench.increment("a", hold);
    await bench.ok("POST", "/v1/counters/a/release", { event: "e" });
    expect(await bench.increment("a", hold)).toMatchObject({ duplicate: false });
    bench.goTo("2030-01-10T12:01:00Z");
    expect(await bench.increment("a", { by: 9, event: "e" })).toMatchObject({ value: 9, duplicate: false });
  });

  it("on a daily counter counts once, on the day of its first request or hold, when it is repeated or completed after midnight", async () => {
    const bench = new UsageBench();
    const daily = (body: object) => bench.increment("a", { per: "day", ...body });
    bench.goTo("2030-01-10T23:59:00Z");
    await daily({ by: 1, event: "sent" });
    await daily({ by: 50, event: "running", hold: "5m" });
    const { at } = await daily({ by: 50, event: "slow", hold: "1m" });
    bench.goTo("2030-01-11T00:02:00Z");
    expect(await daily({ by: 1, event: "sent" })).toMatchObject({ duplicate: true });
    expect(await daily({ by: 1, event: "sent", at: "2030-01-11T00:01:00Z" })).toMatchObject({
      duplicate: true,
    });
    expect(await daily({ by: 10, event: "running" })).toMatchObject({ at });
    await daily({ by: 100, event: "slow", at });
    expect(await daily({ by: 100, event: "slow" })).toMatchObject({ duplicate: true });
    expect(await bench.counters()).toEqual({ "a:2030-01-10": 111 });
  });

  it("gets the first response again, with duplicate: false, when it is retried with the same idempotency key", async () => {
    const bench = new UsageBench();
    const send = () =>
      bench.ok("POST", increment("a"), { event: "e", hold: "1m" }, { "Idempotency-Key": "k" });
    const { index: _, ...first } = await send();
    expect(await send()).toMatchObject({ ...first, held: 1, duplicate: false });
  });
});

it("allocates the same numbers for a repeated event ID, even in the next year", async () => {
  const bench = new UsageBench();
  const number = async (event: string) =>
    (await bench.ok("POST", "/v1/counters/invoices/allocate", { count: 1, event, per: "year" }))["from"];
  const [a, b] = [await number("A"), await number("B")];
  bench.goTo("2031-06-01T00:00:00Z");
  expect([a, b, await number("A"), await number("B"), await number("C")]).toEqual([1, 2, 1, 2, 1]);
});

it("refuses a batch whose event ID is a duplicate for some operations and new for others", async () => {
  const bench = new UsageBench();
  const transfer = (to: string, event = "t1") => [
    { key: "ada", by: -100, min: 0, event },
    { key: to, by: 100, event },
  ];
  await bench.increment("ada", { by: 200 });
  await bench.ok("POST", "/v1/batch", { operations: transfer("bob") });
  expect(await bench.refusal("POST", "/v1/batch", { operations: transfer("eve") })).toBe("EVENT_CONFLICT");
  const both = await bench.ok("POST", "/v1/batch", {
    operations: [...transfer("bob"), ...transfer("eve", "t2")],
  });
  expect((both["results"] as Fields[]).map(({ duplicate }) => duplicate)).toEqual([true, true, false, false]);
  expect(await bench.counters()).toEqual({ ada: 0, bob: 100, eve: 100 });
});

it("reports changed: true when an increment repeats a hold's deduplication ID (once) and so makes the hold permanent", async () => {
  const bench = new UsageBench();
  const held = await bench.increment("a", { by: 4_000, once: "e", hold: "1m" });
  const kept = await bench.increment("a", { by: 1_234, once: "e" });
  expect(kept).toMatchObject({ value: 4_000, changed: true, applied: 4_000 });
  expect(kept["revision"]).toBeGreaterThan(held["revision"] as number);
});

describe("the list of a counter's events", () => {
  it("has totals that add up to the value, and is paged oldest or newest first", async () => {
    const bench = new UsageBench();
    const ids = ["z", "b", "y", "a", "x"];
    for (const [at, event] of ids.entries()) await bench.increment("a", { by: at + 1, event });
    await bench.increment("a", { by: 100 });
    await bench.increment("a", { by: 1_000, event: "running", hold: "1m" });
    const totals = { value: 1_115, recorded: 15, held: 1_000, unexplained: 100, count: 5 };
    for (const [order, expected] of [["oldest", ids] as const, ["newest", ids.toReversed()] as const]) {
      const listed: unknown[] = [];
      for (let cursor: unknown = ""; cursor !== undefined;) {
        const page = await bench.get(
          `/v1/counters/a/events?limit=2&order=${order}${cursor && `&cursor=${cursor}`}`,
        );
        expect(page).toMatchObject(totals);
        listed.push(...(page["events"] as Fields[]).map(({ event }) => event));
        cursor = page["next"];
      }
      expect(listed).toEqual(expected);
    }
    const { next } = await bench.get("/v1/counters/a/events?limit=2");
    for (const path of ["b/events?", "a/events?order=newest&"])
      expect(await bench.refusal("GET", `/v1/counters/${path}cursor=${next}`)).toBe("INVALID_QUERY");
  });

  it("looks up one event by its ID, and shows a confirmed hold as recorded", async () => {
    const bench = new UsageBench();
    const read = (id: string) => bench.get(`/v1/counters/a/events?per=day&event=${id}`);
    await bench.increment("a", { by: 10, event: "e", hold: "1m", per: "day" });
    expect([(await read("e"))["state"], (await read("other"))["state"]]).toEqual(["held", "free"]);
    bench.goTo("2030-01-10T12:00:07Z");
    await bench.ok("POST", "/v1/counters/a/confirm", { event: "e", by: 4, per: "day" });
    const event = {
      event: "e",
      by: 4,
      reserved: 10,
      at: NOON,
      recordedAt: "2030-01-10T12:00:07.000Z",
      value: 4,
    };
    expect(await read("e")).toMatchObject({ state: "recorded", unexplained: 0, events: [event] });
  });

  it("starts empty again when the counter is deleted and recreated", async () => {
    const bench = new UsageBench();
    await bench.increment("a", { by: 5, event: "e" });
    await bench.ok("DELETE", "/v1/counters/a");
    await bench.increment("a", { by: 6, event: "e" });
    expect(await bench.get("/v1/counters/a/events")).toMatchObject({
      recorded: 6,
      count: 1,
      events: [{ by: 6 }],
    });
  });
});

it("reads, lists, sums, histories, rankings and increments of a counter with an open hold all report the held amount beside the value", async () => {
  const bench = new UsageBench();
  await bench.increment("t:a", { by: 1_000, per: "month" });
  await bench.increment("t:a", { by: 50_000, per: "month", once: "job", hold: "1h" });
  const row = { value: 51_000, held: 50_000 };
  const range = "per=month&from=2030-01&to=2030-01";
  const total = { total: 51_000, held: 50_000 };
  expect(await bench.increment("t:a:2030-01", { by: 0 })).toMatchObject(row);
  expect(await bench.get("/v1/counters/t:a?per=month")).toMatchObject(row);
  for (const path of ["counters?prefix=t:", "counters?order=-value", "query?expression=t:*"])
    expect(await bench.get(`/v1/${path}`)).toMatchObject({ counters: [row] });
  const refused = await bench.send("POST", increment("t:a"), { per: "month", max: 51_000 });
  expect(await refused.json()).toMatchObject({ code: "LIMIT_REACHED", ...row });
  const sum = { sum: 51_000, held: 50_000 };
  expect(await bench.get("/v1/sum?prefix=t:&depth=1")).toMatchObject({ ...sum, groups: [sum] });
  expect(await bench.get(`/v1/counters/t:a/history?${range}`)).toMatchObject({ ...total, periods: [row] });
  expect(await bench.get(`/v1/top?prefix=t:&${range}`)).toMatchObject({ ...total, keys: [total] });
  expect(await bench.increment("t:a:2030-01", {})).toMatchObject({ value: 51_001, held: 50_000 });
});

describe("an anchor (a custom start time for a counter's periods)", () => {
  it.each([
    ["week", "2030-01-03T09:30:00Z", "2030-01-10T09:29:59Z", "2030-W01@4T093000"],
    ["week", "2030-01-03T09:30:00Z", "2030-01-10T09:30:00Z", "2030-W02@4T093000"],
    ["year", "2028-02-29", "2030-02-27T23:59:59Z", "2029@0229T000000"],
    ["year", "2028-02-29", "2030-02-28T00:00:00Z", "2030@0229T000000"],
  ])(
    "makes each %s start at the offset of %s, so that an increment at %s gets the key suffix %s",
    async (per, anchor, at, name) => {
      expect(await new UsageBench().increment("a", { per, anchor, at })).toMatchObject({ key: `a:${name}` });
    },
  );

  it("makes /v1/top skip the counter, and report how many counters it has skipped", async () => {
    const bench = new UsageBench();
    await bench.increment("t:plain", { per: "month" });
    for (const day of [3, 6, 9, 12, 15, 18, 21, 24])
      await bench.increment(`t:${day}`, { per: "month", anchor: `2029-01-${`0${day}`.slice(-2)}`, at: NOON });
    const top = (query: string) => bench.get(`/v1/top?prefix=t:&per=month&${query}`);
    expect(await top("from=2030-01&to=2030-01")).toMatchObject({ count: 1, leftOut: 8 });
    expect((await top("from=2029-11&to=2029-11"))["leftOut"]).toBeUndefined();
  });
});

it("sets and deletes of counters are logged with the caller's name, and a burst of 50 is cut to 20 log lines in a second", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const lines: Fields[] = [];
  const bench = makeBench({ onOperated: (line) => void lines.push({ ...line }) });
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const batch = (operations: object[]) =>
    post(bench, "/v1/batch", { body: JSON.stringify({ operations }), headers });
  await batch([{ key: "a" }, { key: "b" }]);
  await batch([
    { key: "a" },
    { op: "set", key: "a", value: 7 },
    { op: "delete", key: "b" },
    { op: "delete", key: "c" },
  ]);
  const counters = [{ set: "a", value: "7" }, { delete: "b" }];
  expect(lines).toEqual([
    { by: "operator", request: "POST /v1/batch", requestId: expect.any(String), counters },
  ]);
  for (let value = 1; value < 50; value++) await batch([{ op: "set", key: "b", value }]);
  vi.advanceTimersByTime(1_000);
  expect(lines).toHaveLength(20);
  expect(lines.at(-1)).toMatchObject({ counters: [{ set: "b", value: "49" }], omitted: 30 });
});

it("a changed expiry is logged, even during a burst of changes to rules", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const lines: Fields[] = [];
  const api = new UsageBench({ onOperated: (line) => void lines.push({ ...line }) });
  await api.increment("a", {});
  for (let max = 1; max <= 30; max++) await api.put("api", { max, window: "1m" });
  const expiresAt = "2031-01-01T00:00:00.000Z";
  for (const expires of [expiresAt, "never"]) await api.ok("PUT", "/v1/counters/a/expiry", { expires });
  expect(lines.flatMap(({ counters = [] }) => counters)).toEqual([
    { expire: "a", expiresAt },
    { expire: "a", expiresAt: null },
  ]);
  expect(lines.length).toBeLessThan(30);
});
