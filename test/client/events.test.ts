/** Events, statements and usage, against the real API and state machine. */

import { describe, expect, it } from "vitest";
import { OutcomeUnknown, type UsageRow } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "./memory-cluster.ts";

const NOW = "2030-03-10T12:15:00.000Z";
const ACME = { policy: "tokens", subject: "acme" };
const DAY_MS = 86_400_000;

async function start(): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  syncClock(cluster);
  await cluster.client.policies.put("tokens", { max: 10_000, per: "day", lateEvents: "3d" });
  cluster.sent.length = 0;
  return cluster;
}

describe("an increment with an event ID", () => {
  it.each([
    ["a plain counter", {}],
    ["a daily counter", { per: "day" }],
  ] as const)(
    "that reserved an estimate on %s records the final amount once, two days after the hold expired, if given the hold's timestamp",
    async (_, period) => {
      const { client, service } = await start();
      const reserved = await client.increment("k", { by: 4_000, event: "a", hold: "5m", ...period });
      expect(reserved).toMatchObject({ held: 4_000n, state: "held", duplicate: false, by: 4_000n, at: NOW });
      service.time += 2 * DAY_MS;
      const used = { by: 1_234, event: "a", at: reserved.at, ...period };
      const recorded = { key: reserved.key, value: 1_234n, state: "recorded", by: 1_234n, at: NOW };
      expect(await client.increment("k", used)).toMatchObject({ ...recorded, duplicate: false });
      expect((await client.batch([{ key: "k", ...used }])).results).toMatchObject([
        { ...recorded, duplicate: true },
      ]);
      expect(await failure(client.increment("k", { ...used, by: 1 }))).toMatchObject({
        code: "EVENT_CONFLICT",
      });
    },
  );

  it("creates a hold that resize, confirm and release find by that ID, alone or in a batch", async () => {
    const { client } = await start();
    for (const event of "abc") await client.increment("k", { by: 10, event, hold: "5m" });
    expect(await client.resize("k", { event: "a" }, { by: 5, at: NOW })).toMatchObject({ held: 25n });
    expect(await client.confirm("k", { event: "a" }, { by: 3, at: NOW })).toMatchObject({ value: 23n });
    expect(await client.release("k", { event: "b" })).toMatchObject({ value: 13n, held: 10n });
    await client.batch([
      { op: "resize", key: "k", event: "c", by: 7 },
      { op: "confirm", key: "k", event: "c" },
    ]);
    expect(await client.events("k")).toMatchObject({ value: 10n, recorded: 10n, held: 0n });
    expect(await failure(client.release("k", { once: "a" } as never))).toMatchObject({ attempts: [] });
  });

  it("that allocates a range of numbers gets its original range back when it is repeated with that ID", async () => {
    const { client } = await start();
    const results = [];
    for (const event of "aba") results.push(await client.allocate("invoices", 1, { event }));
    expect(results.map(({ from, duplicate }) => [from, duplicate])).toEqual([
      [1n, false],
      [2n, false],
      [1n, true],
    ]);
  });

  it("is refused with INVALID_BODY, and nothing is sent, if the client sums increments locally with combining()", async () => {
    const { client, sent } = await start();
    await using counting = client.combining();
    expect(await failure(counting.increment("k", 1, { event: "a" } as never))).toMatchObject({
      code: "INVALID_BODY",
    });
    await counting.flush();
    expect(sent).toEqual([]);
  });

  it("appears in the counter's paged list of events, and an unused ID is reported as free", async () => {
    const { client } = await start();
    const period = { per: "week", anchor: "2030-01-02" } as const;
    await client.batch([..."abc"].map((event) => ({ key: "k", by: 2n ** 60n, event, ...period })));
    await client.increment("k", period);
    const options = { ...period, order: "newest", limit: 2 } as const;
    const first = await client.events("k", options);
    expect(first).toMatchObject({
      recorded: 3n * 2n ** 60n,
      unexplained: 1n,
      count: 3,
      events: [{ event: "c" }, { event: "b" }],
    });
    expect(await client.events("k", { ...options, cursor: first.cursor })).toMatchObject({
      events: [{ event: "a", by: 2n ** 60n, at: NOW }],
      cursor: undefined,
    });
    expect(await client.events(first.key, { event: "x" })).toMatchObject({ state: "free", events: [] });
  });
});

describe("limit()", () => {
  it("reserves an estimated cost under an event ID, and a repeat with the actual cost replaces it and counts once, for a quota without a policy", async () => {
    const { client } = await start();
    const quota = { max: 100, per: "day" } as const;
    const { at, ...reserved } = await client.limit("k", { ...quota, cost: 60, event: "a", hold: "5m" });
    expect(reserved).toMatchObject({ used: 0n, held: 60n, remaining: 40n, state: "held" });
    expect(await client.limit("k", quota)).toMatchObject({ used: 1n, held: 60n, remaining: 39n });
    const settled = { ...quota, cost: 99, event: "a", at };
    expect(await client.limit("k", settled)).toMatchObject({ allowed: true, used: 100n, duplicate: false });
    expect(await client.limit("k", settled)).toMatchObject({ allowed: true, by: 99n, duplicate: true });
    expect(await client.limit("k", quota, { event: "b" })).toMatchObject({ allowed: false });
  });

  it("with a list of limits and the options event, hold and at reserves the cost in every limit, in the period that contains `at`", async () => {
    const { client } = await start();
    const limits = [ACME, { key: "all", max: 5, per: "day" }] as const;
    const options = { event: "a", hold: "5m", at: new Date("2030-03-09T10:00:00Z") };
    expect((await client.limit(limits, options)).limits).toMatchObject([
      { key: "tokens:acme:2030-03-09", held: 1n },
      { key: "all:2030-03-09", held: 1n },
    ]);
    expect(await failure(client.limit([{ ...ACME, event: "b" }, limits[1]]))).toMatchObject({
      code: "INVALID_BODY",
      attempts: [],
    });
    expect(await failure(client.limit("k", { max: 1, hold: "5m" }))).toMatchObject({ code: "INVALID_BODY" });
  });
});

it("get, list, query, sum, history, top and watch all report a counter's reserved amount, and top counts the counters that it leaves out", async () => {
  const { client } = await start();
  const { key } = await client.increment("k", { by: 5, event: "a", hold: "5m", per: "month" });
  await client.increment("other", { per: "month", anchor: "2030-01-05" });
  const held = { held: 5n };
  expect(await client.get(key)).toMatchObject(held);
  expect(await client.list({ prefix: "k" })).toMatchObject({ counters: [held] });
  expect(await client.query([key])).toMatchObject({ counters: [held] });
  expect(await client.sum({ prefix: "k:", depth: 1 })).toMatchObject({ ...held, groups: [held] });
  expect(await client.history("k", { per: "month", last: 1 })).toMatchObject({ ...held, periods: [held] });
  expect(await client.top({ per: "month", last: 1 })).toMatchObject({ ...held, keys: [held], leftOut: 1 });
  await using counting = client.combining();
  expect(await counting.increment(key)).toMatchObject(held);
  for await (const event of client.watch({ key })) {
    expect(event).toMatchObject({ kind: "open", counter: held });
    break;
  }
});

describe("usage metering", () => {
  it("replaces a reserved cost with the recorded usage, and reports a repeat as duplicate, another amount as conflict and an old event as tooLate", async () => {
    const { client } = await start();
    expect(await client.policies.get("tokens")).toMatchObject({ lateEvents: "3d" });
    const { at } = await client.limit({ ...ACME, cost: 4_000, event: "a", hold: "5m" });
    const used = { ...ACME, by: 20_000, event: "a", at };
    expect(await client.usage.record(used)).toMatchObject({ status: "counted", used: 20_000n, held: 0n });
    const late = { ...ACME, event: "b", at: new Date("2030-01-01") };
    expect(await failure(client.usage.record([used, { ...used, by: 1 }, late]))).toMatchObject({
      results: [{ status: "duplicate" }, { status: "conflict" }, { status: "tooLate" }],
    });
    expect(await failure(client.usage.record([{ ...used, cost: 1 } as never]))).toMatchObject({
      attempts: [],
    });
  });

  it("retries an event after a lost response without any deduplication header, and the event ID alone makes it count once", async () => {
    const cluster = await start();
    const client = cluster.connect({ exactlyOnce: "sessions" });
    cluster.intercept = async (_, send) => {
      cluster.intercept = undefined;
      await send();
      throw new TypeError("lost");
    };
    expect(await client.usage.record({ ...ACME, event: "a" })).toMatchObject({
      status: "duplicate",
      used: 1n,
    });
    const names = cluster.sent.map(({ headers }) => [...headers.keys()]);
    expect(names).toEqual(Array(2).fill(["accept", "content-type"]));
    cluster.intercept = async () => Response.json({ code: "INTERNAL" }, { status: 500 });
    expect(await failure(client.usage.record({ ...ACME, event: "b" }))).toBeInstanceOf(OutcomeUnknown);
  });

  it("lists each subject's total in pages, selected either by billing period or by the time at which the period closed", async () => {
    const { client, service } = await start();
    await client.usage.record([..."abc"].map((subject) => ({ ...ACME, subject, event: "e", by: 7 })));
    service.time += 4 * DAY_MS;
    await client.increment("tick");
    const rows: UsageRow[] = [];
    const at = new Date(Date.parse(NOW) + DAY_MS);
    for await (const row of client.usage.list({ policy: "tokens", period: "previous", at, limit: 2 }))
      rows.push(row);
    expect(rows).toMatchObject([..."abc"].map((subject) => ({ subject, used: 7n, closed: true })));
    const { closedTo, ...page } = await client.usage.page({ policy: "tokens", closedFrom: NOW });
    expect(page).toEqual({ policy: "tokens", usage: rows, leftOut: 0, cursor: undefined });
    expect(await client.usage.page({ policy: "tokens", closedFrom: closedTo })).toMatchObject({
      usage: [],
      closedTo,
    });
  });
});
