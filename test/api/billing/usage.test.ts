import { describe, expect, it } from "vitest";
import { hashOfToken } from "../../../src/node/access/index.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const TOKENS = { max: 10_000, per: "month", lateEvents: "3d" };
const JANUARY = "2030-01-20T00:00:00Z";

async function start(policy: object = TOKENS): Promise<UsageBench> {
  const bench = new UsageBench();
  await bench.put("tokens", policy);
  return bench;
}

const day = (timestamp: unknown): string => String(timestamp).slice(0, 10);
const periods = (rows: Fields[]) =>
  rows.map(({ subject, start, end, used }) => [subject, day(start), day(end), used]);

describe("recording usage", () => {
  it("reports a duplicate for an event that a plain increment counted before the policy existed", async () => {
    const bench = new UsageBench();
    bench.goTo(JANUARY);
    const [anchor, at] = ["2029-05-15", "2030-01-17T00:00:00Z"];
    await bench.increment("tokens:acme", { by: 7, event: "call-1", per: "month", anchor, at });
    await bench.put("tokens", { ...TOKENS, adopt: true });
    await bench.put("tokens/subjects/acme", { anchor });
    expect(await bench.record("call-1", 7, { at })).toMatchObject({ status: "duplicate" });
    expect(periods(await bench.usage())).toEqual([["acme", "2030-01-15", "2030-02-15", 7]]);
  });

  it("reports each event of a request as counted, duplicate, conflict or tooLate, and counts usage even beyond the limit", async () => {
    const bench = await start();
    await bench.put("tokens/subjects/b", { anchor: "2029-05-15", zone: "Europe/Berlin" });
    const event = (subject: string, id: string, by: number, at?: string) => ({
      policy: "tokens",
      subject,
      event: id,
      by,
      at,
    });
    const events = [
      event("a", "1", 50_000),
      event("a", "1", 50_000),
      event("a", "1", 7),
      event("a", "2", 1, "2029-12-31T00:00:00Z"),
      event("b", "1", 3, "2030-01-09T00:00:00Z"),
      event("a", "credit", -4, "2030-01-10T00:00:00Z"),
    ];
    const { results } = (await bench.ok("POST", "/v1/usage", { events })) as { results: Fields[] };
    expect(results.map(({ status }) => status)).toEqual([
      "counted",
      "duplicate",
      "conflict",
      "tooLate",
      "counted",
      "counted",
    ]);
    expect(results[0]).toMatchObject({ used: 50_000, limit: 10_000, remaining: 0 });
    expect(await bench.counters()).toEqual({
      "tokens:a:2030-01": 49_996,
      "tokens:b:2029-12@15T000000": 3,
    });
  });

  it("accepts 1,000 events in a request, and records none if there are 1,001 or one names an unknown or unsuitable policy", async () => {
    const bench = await start();
    await bench.put("api", { max: 5, window: "1m", algorithm: "sliding" });
    const events = Array.from({ length: 1_000 }, (_, at) => ({
      policy: "tokens",
      subject: "a",
      event: `${at}`,
    }));
    const refusal = (last: object) =>
      bench.refusal("POST", "/v1/usage", { events: [...events.slice(1), { ...events[0], ...last }] });
    expect([await refusal({ policy: "none" }), await refusal({ policy: "api" })]).toEqual([
      "POLICY_NOT_FOUND",
      "INVALID_BODY",
    ]);
    expect(await bench.refusal("POST", "/v1/usage", { events: [...events, events[0]] })).toBe("INVALID_BODY");
    expect(await bench.counters()).toEqual({});
    await bench.ok("POST", "/v1/usage", { events });
    expect(await bench.counters()).toEqual({ "tokens:a:2030-01": 1_000 });
  });

  it("with a negative amount raises the remaining quota that the RateLimit header reports to a gateway", async () => {
    const bench = await start();
    await bench.record("call", 700);
    await bench.record("credit", -500);
    const headers = { "Raftally-Token": "none", "X-Customer": "acme" };
    const response = await bench.send(
      "GET",
      "/v1/policies/tokens/gate?header=X-Customer",
      undefined,
      headers,
    );
    expect(response.headers.get("ratelimit")).toContain(";r=9799;");
  });

  it("needs the count permission, and listing usage needs the read permission", async () => {
    const bench = await start();
    const may = {
      limit: { limit: ["tokens:"] },
      count: { count: ["tokens:acme:"] },
      read: { read: ["tokens:"] },
    };
    const settings = Object.entries(may).map(
      ([name, own]) => [`token:${name}`, { hash: hashOfToken(name), may: own }] as const,
    );
    for (const [name, value] of [...settings, ["access", { may: {} }] as const])
      await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
    const statuses = (method: string, path: string, body?: object) =>
      Promise.all(
        Object.keys(may).map(
          async (name) => (await bench.send(method, path, body, { Authorization: `Bearer ${name}` })).status,
        ),
      );
    const event = { policy: "tokens", subject: "acme", event: "e" };
    expect(await statuses("POST", "/v1/usage", event)).toEqual([403, 200, 403]);
    expect(await statuses("POST", "/v1/usage", { ...event, subject: "other" })).toEqual([403, 403, 403]);
    expect(await statuses("GET", "/v1/usage?policy=tokens")).toEqual([403, 403, 200]);
  });
});

describe("a reservation of quota", () => {
  it.each([1_234, 4_100, 20_000])(
    "of 4,000 is replaced by the actual usage of %i when its usage event is recorded",
    async (by) => {
      const bench = await start();
      const held = await bench.reserve("e", 4_000);
      expect(held).toMatchObject({
        allowed: true,
        used: 0,
        held: 4_000,
        remaining: 6_000,
        state: "held",
        duplicate: false,
      });
      expect(await bench.reserve("e", 4_000)).toMatchObject({
        allowed: true,
        duplicate: true,
        by: 4_000,
        at: held["at"],
      });
      expect(await bench.record("e", by)).toMatchObject({ status: "counted", used: by, held: 0 });
      await expect(bench.reserve("e", 4_000)).rejects.toThrow("EVENT_CONFLICT");
      expect(await bench.get("/v1/counters/tokens:acme:2030-01/events")).toMatchObject({
        unexplained: 0,
        events: [{ by, reserved: 4_000 }],
      });
    },
  );

  it("made in January is billed in January when its usage is recorded in February, even if it has expired by then", async () => {
    const bench = await start();
    bench.goTo("2030-01-31T23:59:00Z");
    await bench.reserve("running", 100);
    const { at } = await bench.reserve("slow", 100, { hold: "30s" });
    bench.goTo("2030-02-01T00:01:00Z");
    await bench.record("running", 1);
    await bench.record("slow", 10, { at });
    expect(await bench.record("slow", 10)).toMatchObject({ status: "duplicate" });
    expect(await bench.counters()).toEqual({ "tokens:acme:2030-01": 11 });
  });

  it("that does not fit is refused with a retryAfterMs that lasts until enough other reservations have expired", async () => {
    const bench = await start();
    await bench.reserve("a", 3_000, { hold: "10s" });
    await bench.reserve("b", 7_000, { hold: "20s" });
    expect(await bench.reserve("c", 3_000)).toMatchObject({ allowed: false, retryAfterMs: 10_000 });
    expect(await bench.reserve("c", 3_001)).toMatchObject({ allowed: false, retryAfterMs: 20_000 });
    expect(await bench.reserve("b", 7_000)).toMatchObject({ allowed: true, duplicate: true });
  });

  it("gets COUNTER_OVERFLOW if replacing it with the actual usage would take the counter out of the 64-bit range", async () => {
    const bench = await start({ max: 2 ** 53 - 1, per: "month" });
    await bench.reserve("e", 10);
    const value = 8n - 2n ** 63n;
    // Later cluster versions refuse the decrements.
    bench.service.logVersion = 11;
    for (const by of [-10n, value])
      await bench.service.write({ operation: { kind: "add", key: "tokens:acme:2030-01", by } });
    bench.service.logVersion = 12;
    const settle = { policy: "tokens", subject: "acme", event: "e" };
    for (const cost of [1, 0, -1])
      expect(await bench.refusal("POST", "/v1/limit", { ...settle, cost })).toBe("COUNTER_OVERFLOW");
  });

  it("stays reserved when the subject's usage is reset to 0", async () => {
    const bench = await start();
    await bench.record("a", 5_000);
    await bench.reserve("b", 1_000);
    const reset = await bench.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
    expect(reset).toMatchObject({ used: 0, held: 1_000, remaining: 9_000 });
  });

  it("on a fixed-window rate limit is replaced by its usage event, while that policy ignores usage events without a reservation", async () => {
    const bench = await start();
    await bench.put("api", { max: 100, window: "1h" });
    const limits = [{ policy: "api" }, { policy: "tokens" }];
    const { at } = await bench.limit({ subject: "acme", event: "e", cost: 80, hold: "1m", limits });
    await bench.passTo("2030-01-10T12:30:00Z");
    expect(await bench.record("other", 9, { policy: "api" })).toMatchObject({ status: "ignored" });
    expect(await bench.record("e", 30, { policy: "api", at, ifClosed: "current" })).toMatchObject({
      status: "counted",
      used: 30,
      held: 0,
    });
  });

  it("on a quota and a sliding window counts once in each, however often it is repeated", async () => {
    const bench = await start();
    await bench.put("api", { max: 5, window: "1h", algorithm: "sliding" });
    const check = (cost: number, others: object = {}) =>
      bench.limit({
        subject: "acme",
        event: "e",
        limits: [{ policy: "api" }, { policy: "tokens", cost }],
        ...others,
      });
    expect(await check(400, { hold: "1m" })).toMatchObject({ state: "held", duplicate: false });
    expect(await check(400, { hold: "1m" })).toMatchObject({ duplicate: true });
    expect(await check(100)).toMatchObject({ state: "recorded", duplicate: false });
    expect(await check(100)).toMatchObject({ duplicate: true, limits: [{ used: 1 }, { used: 100 }] });
    const alone = { policy: "api", subject: "acme", event: "f" };
    expect(await bench.refusal("POST", "/v1/limit", alone)).toBe("INVALID_BODY");
  });
});

describe("a closed billing period", () => {
  it("refuses new events as tooLate, and after its counter has expired also refuses the repeat of a counted event", async () => {
    const bench = await start({ ...TOKENS, expires: "34d" });
    bench.goTo(JANUARY);
    await bench.record("a", 5, { at: JANUARY });
    await bench.passTo("2030-02-10T00:00:00Z");
    const closed = await bench.tryRecord("b", 5, { at: JANUARY });
    await bench.passTo("2030-03-10T00:00:00Z");
    const expired = await bench.tryRecord("a", 5, { at: JANUARY });
    expect([closed["status"], expired["status"]]).toEqual(["tooLate", "tooLate"]);
    expect(expired["detail"]).not.toBe(closed["detail"]);
    expect([closed["expired"], expired["expired"]]).toEqual([undefined, true]);
  });

  it("drops its holds, still recognizes duplicate events, and is not reopened by a longer grace period (lateEvents)", async () => {
    const bench = await start();
    await bench.record("a", 5);
    await bench.reserve("b", 100, { hold: "90d" });
    await bench.passTo("2030-02-03T23:59:59.999Z");
    expect(await bench.record("c", 1, { at: JANUARY })).toMatchObject({ status: "counted", held: 100 });
    await bench.passTo("2030-02-04T00:00:00Z");
    await bench.put("tokens", { ...TOKENS, lateEvents: "20d" });
    expect(await bench.record("a", 5, { at: JANUARY })).toMatchObject({ status: "duplicate" });
    expect(await bench.tryRecord("b", 7, { at: JANUARY })).toMatchObject({ status: "tooLate" });
    const refund = { policy: "tokens", subject: "acme", cost: -1, at: JANUARY };
    expect(await bench.refusal("POST", "/v1/limit", refund)).toBe("EVENT_TOO_LATE");
    expect(await bench.counters()).toEqual({ "tokens:acme:2030-01": 6 });
    expect(await bench.usage("&period=previous")).toMatchObject([
      { used: 6, held: 0, closed: true, closesAt: "2030-02-04T00:00:00.000Z" },
    ]);
  });

  it("that a time zone change cut short keeps its original closing time, and is listed with a warning once the grace period (lateEvents) is removed", async () => {
    const bench = await start();
    bench.goTo("2030-01-15T00:00:00Z");
    await bench.put("tokens/subjects/acme", { zone: "Asia/Tokyo" });
    await bench.record("a", 5);
    const early = { at: "2030-01-11T00:00:00Z" };
    expect(await bench.record("b", 1, early)).toMatchObject({ status: "counted", used: 1 });
    await bench.passTo("2030-02-04T00:00:00Z");
    expect(await bench.tryRecord("c", 1, early)).toMatchObject({ status: "tooLate" });
    await bench.passTo("2030-02-05T00:00:00Z");
    await bench.put("tokens", { max: 1, per: "month", lateEvents: null });
    const cut = "2030-01-15T00:00:00.000Z";
    expect(await bench.get("/v1/usage?policy=tokens&closedFrom=2030-01-01T00:00:00Z")).toMatchObject({
      usage: [
        { used: 5, limit: 10_000, start: cut, closesAt: "2030-02-03T15:00:00.000Z" },
        { used: 1, limit: 10_000, end: cut, closesAt: "2030-02-04T00:00:00.000Z" },
      ],
      warnings: [{ code: "PERIODS_NEVER_CLOSE" }],
    });
  });

  it("redirects a late event with ifClosed=current into the current period, where a repeat is a duplicate", async () => {
    const bench = await start();
    const late = { at: JANUARY, ifClosed: "current" };
    bench.goTo(JANUARY);
    await bench.record("a", 5, late);
    await bench.passTo("2030-02-10T00:00:00Z");
    expect(await bench.record("b", 7, late)).toMatchObject({
      status: "counted",
      at: "2030-01-20T00:00:00.000Z",
    });
    await bench.passTo("2030-06-10T00:00:00Z");
    expect([await bench.record("a", 5, late), await bench.record("b", 7, late)]).toMatchObject([
      { status: "duplicate", key: "tokens:acme:2030-01" },
      { status: "duplicate", key: "tokens:acme:2030-02" },
    ]);
    expect(await bench.counters()).toEqual({ "tokens:acme:2030-01": 5, "tokens:acme:2030-02": 7 });
  });

  it("must close before its counters expire, so a grace period (lateEvents) that reaches their TTL is refused", async () => {
    const bench = await start();
    await bench.storeShortExpiry(7);
    const put = (fields: object) => bench.refusal("PUT", "/v1/policies/tokens", { ...TOKENS, ...fields });
    const longer = { expires: "400d", lateEvents: "10d" };
    expect([await put({ expires: "3d" }), await put(longer)]).toEqual(["INVALID_BODY", "POLICY_CONFLICT"]);
    await bench.put("tokens", { ...TOKENS, expires: "400d" });
    expect(await put(longer)).toBe("POLICY_CONFLICT");
    await bench.passTo("2030-03-01T00:00:00Z");
    expect(await bench.put("tokens", { ...TOKENS, ...longer })).toMatchObject(longer);
  });
});

describe("GET /v1/usage", () => {
  it("lists each subject with its own billing period, in pages", async () => {
    const bench = await start();
    await bench.put("tokens/subjects/b%3A1", { max: 7, anchor: "2029-01-31" });
    await bench.put("tokens/subjects/c", { zone: "Pacific/Kiritimati" });
    for (const [time, by] of [[JANUARY, 1] as const, ["2030-02-10T00:00:00Z", 2] as const]) {
      bench.goTo(time);
      for (const subject of ["a", "b:1", "c"]) await bench.record(time, by, { subject });
    }
    await bench.reserve("running", 50, { subject: "a" });
    await bench.increment("tokens:d", { per: "day" });
    expect(periods(await bench.usage("&period=previous&limit=1"))).toEqual([
      ["a", "2030-01-01", "2030-02-01", 1],
      ["b:1", "2029-12-31", "2030-01-31", 1],
      ["c", "2030-01-10", "2030-01-31", 1],
    ]);
    expect(await bench.get("/v1/usage?policy=tokens")).toMatchObject({
      usage: [
        { used: 2, held: 50, limit: 10_000, closed: false },
        { used: 2, limit: 7, end: "2030-02-28T00:00:00.000Z" },
        { start: "2030-01-31T10:00:00.000Z" },
      ],
      leftOut: 1,
    });
  });

  it("gives a daily polling invoice job each closed period exactly once, while the billing day, time zone and grace period change", async () => {
    const bench = await start();
    const changes: Record<number, () => Promise<unknown>> = {
      10: () => bench.put("tokens/subjects/acme", { anchor: "2029-01-05" }),
      45: () => bench.put("tokens", { ...TOKENS, lateEvents: "20d" }),
      70: () => bench.put("tokens", { ...TOKENS, lateEvents: "1d" }),
      75: () => bench.put("tokens/subjects/acme", { anchor: "2029-01-05", zone: "Asia/Tokyo" }),
    };
    const invoiced: Fields[] = [];
    let closedFrom: unknown = "1970-01-01T00:00:00Z";
    for (let days = 0; days < 170; days++) {
      await bench.passTo(new Date(Date.parse("2030-01-10T18:00:00Z") + days * 86_400_000).toISOString());
      await changes[days]?.();
      if (days < 120) await bench.record(`${days}`, 1);
      const page = await bench.get(`/v1/usage?policy=tokens&closedFrom=${closedFrom}`);
      invoiced.push(...(page["usage"] as Fields[]));
      closedFrom = page["closedTo"];
    }
    expect(periods(invoiced).slice(0, 3)).toEqual([
      ["acme", "2030-01-01", "2030-02-01", 22],
      ["acme", "2030-02-01", "2030-02-05", 4],
      ["acme", "2030-02-05", "2030-03-05", 28],
    ]);
    expect(invoiced.slice(1).map((row) => row["start"])).toEqual(
      invoiced.slice(0, -1).map((row) => row["end"]),
    );
    expect(invoiced.reduce((sum, { used }) => sum + Number(used), 0)).toBe(120);
    expect(await bench.usage("&closedFrom=1970-01-01T00:00:00Z&limit=2")).toEqual(invoiced);
  });

  it.each([
    ["a time range with an end (closedTo) but no start", "&closedTo=2030-01-11T00:00:00Z"],
    [
      "a time range that ends before it starts",
      "&closedFrom=2030-01-02T00:00:00Z&closedTo=2030-01-01T00:00:00Z",
    ],
    [
      "both a time range (closedFrom) and period=previous",
      "&closedFrom=2030-01-02T00:00:00Z&period=previous",
    ],
    ["a malformed cursor", "&cursor=x"],
  ])("gets INVALID_QUERY for %s", async (_, parameters) => {
    expect(await (await start()).refusal("GET", `/v1/usage?policy=tokens${parameters}`)).toBe(
      "INVALID_QUERY",
    );
  });
});

it("a usage report of 250 subjects returns each subject's own usage and overage in a single page", async () => {
  const bench = new UsageBench();
  await bench.put("tokens", { max: 100, per: "month" });
  const amounts = Array.from({ length: 250 }, (_, at) => 1_000 + at);
  const events = amounts.map((by) => ({ policy: "tokens", subject: `${by}`, event: "e", by }));
  await bench.ok("POST", "/v1/usage", { events });
  const { usage, next } = await bench.get("/v1/usage?policy=tokens&limit=1000");
  expect(usage).toMatchObject(amounts.map((used) => ({ subject: `${used}`, used, overage: used - 100 })));
  expect(next).toBeUndefined();
});
