import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { type Bench, expectRefusal, GOT, get, INCREMENT, makeBench, message, post } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  // 23:59 in Berlin.
  bench.service.time = Date.parse("2030-01-31T22:59:00Z");
});

const DAILY = { per: "day", zone: "Europe/Berlin" };
const MONTHLY = { per: "month", zone: "Europe/Berlin", max: 2 };
const TODAY = "/v1/counters/hits?per=day&zone=Europe/Berlin";

function increment(body: object, headers = {}) {
  return post(bench, INCREMENT, { body: JSON.stringify(body), headers });
}

describe("a counter that restarts each calendar period (per)", () => {
  it("gets the date of the requested time zone in its key, and restarts at local midnight", async () => {
    expect(await (await increment(DAILY)).json()).toMatchObject({ key: "hits:2030-01-31", value: 1 });
    expect(await (await get(bench, TODAY)).json()).toMatchObject({ key: "hits:2030-01-31", value: 1 });
    expect(await (await increment({ per: "day" })).json()).toMatchObject({
      key: "hits:2030-01-31",
      value: 2,
    });
    bench.service.time += 60_000;
    const nobody = await expectRefusal(await get(bench, TODAY), "COUNTER_NOT_FOUND");
    expect(nobody["detail"]).toContain("hits:2030-02-01");
    expect(await (await increment(DAILY)).json()).toMatchObject({ key: "hits:2030-02-01", value: 1 });
    expect(await (await increment({ per: "hour" })).json()).toMatchObject({ key: "hits:2030-01-31T23" });
    const page = JSON.parse(await (await get(bench, "/v1/counters?prefix=hits:2030-0")).text());
    expect(page.counters).toHaveLength(3);
  });

  it("gets its own dated key even if an identical request body was just sent for another counter", async () => {
    const send = (key: string) =>
      post(bench, `/v1/counters/${key}/increment`, { body: JSON.stringify(DAILY) });
    expect(await (await send("a")).json()).toMatchObject({ key: "a:2030-01-31", value: 1 });
    await expectRefusal(await send("k".repeat(512)), "INVALID_KEY");
    expect(await (await send("b")).json()).toMatchObject({ key: "b:2030-01-31", value: 1 });
  });

  it("with a TTL of 24 hours expires 24 hours after its period ends", async () => {
    const said = { ...DAILY, expires: "24h" };
    expect(await (await increment(said)).json()).toMatchObject({ expiresAt: "2030-02-01T23:00:00.000Z" });
    const held = await (await increment({ ...DAILY, once: "a", hold: "1m" })).json();
    expect(held).toMatchObject({ value: 2 });
    bench.service.time += 61_000;
    await increment({});
    expect(await (await get(bench, "/v1/counters/hits:2030-01-31")).json()).toMatchObject({ value: 1 });
  });

  it("refuses increments beyond max until the next period, when a retry with the same idempotency key counts", async () => {
    const headers = { "Idempotency-Key": "mail-3" };
    await increment({ ...MONTHLY, by: 2 });
    const refused = await increment(MONTHLY, headers);
    expect(refused.headers.get("retry-after")).toBe("60");
    const problem = await expectRefusal(refused, "LIMIT_REACHED");
    expect(problem).toMatchObject({ value: 2, remaining: 0, expiresAt: "2030-01-31T23:00:00.000Z" });
    bench.service.time += 60_000;
    expect(await (await increment(MONTHLY, headers)).json()).toMatchObject({ key: "hits:2030-02", value: 1 });
  });

  it("replays the previous day's result when an increment is retried with its idempotency key after midnight", async () => {
    const headers = { "Idempotency-Key": "visit-1" };
    await increment(DAILY, headers);
    bench.service.time += 60_000;
    const again = await increment(DAILY, headers);
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(await again.json()).toMatchObject({ key: "hits:2030-01-31", value: 1 });
    await expectRefusal(await increment({ per: "day" }, headers), "IDEMPOTENCY_KEY_REUSED");
  });

  it("is incremented under its own dated key in a batch that also has another period unit and plain keys", async () => {
    const operations = [
      { key: "hits", ...DAILY },
      { key: "hits", per: "month" },
      { key: "hits:2030-01-31" },
      { key: "hits" },
    ];
    const answer = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    const { results } = JSON.parse(await answer.text());
    expect(results.map(({ key, value }: { key: string; value: number }) => [key, value])).toEqual([
      ["hits:2030-01-31", 1],
      ["hits:2030-01", 1],
      ["hits:2030-01-31", 2],
      ["hits", 1],
    ]);
  });
});

/** Sends a body, and returns the parsed response. */
async function send(path: string, body: object, headers = {}): Promise<unknown> {
  return (await post(bench, path, { body: JSON.stringify(body), headers })).json();
}

describe("a counter whose months start on a billing day (anchor)", () => {
  const BILLED = { per: "month", anchor: "2029-10-31T23:00:00.250Z" };

  beforeEach(() => {
    const clock = vi.spyOn(Date, "now").mockImplementation(() => bench.service.time);
    onTestFinished(() => clock.mockRestore());
  });

  it("rolls over by the cluster's clock, not the node's, for writes and reads", async () => {
    const current = `/v1/counters/hits?per=month&anchor=${BILLED.anchor}`;
    vi.mocked(Date.now).mockReturnValue(bench.service.time + 3_600_000);
    expect(await send(INCREMENT, { ...BILLED, expires: "1d" })).toMatchObject({
      key: "hits:2029-12@31T230000",
      expiresAt: "2030-02-01T23:00:00.000Z",
    });
    expect(await (await get(bench, current)).json()).toMatchObject({
      key: "hits:2029-12@31T230000",
      value: 1,
    });
    const refused = await increment({ ...BILLED, max: 1 });
    expect(refused.headers.get("retry-after")).toBe("60");
    await expectRefusal(refused, "LIMIT_REACHED");
    bench.service.time += 60_000;
    await expectRefusal(await get(bench, current), "COUNTER_NOT_FOUND", /hits:2030-01@31T230000/);
    expect(await send(INCREMENT, BILLED)).toMatchObject({ key: "hits:2030-01@31T230000", value: 1 });
  });

  it("replays a retry in the next billing month, and gets IDEMPOTENCY_KEY_REUSED for a retry with another billing day", async () => {
    const headers = { "Idempotency-Key": "event-1" };
    vi.mocked(Date.now).mockReturnValue(bench.service.time - 10 * 86_400_000);
    await send(INCREMENT, BILLED, headers);
    vi.mocked(Date.now).mockReturnValue(bench.service.time + 10 * 86_400_000);
    bench.service.time += 60_000;
    expect(await send(INCREMENT, BILLED, headers)).toMatchObject({ key: "hits:2029-12@31T230000", value: 1 });
    await expectRefusal(
      await increment({ ...BILLED, anchor: "2029-10-30" }, headers),
      "IDEMPOTENCY_KEY_REUSED",
    );
  });

  it.each([
    [{ anchor: "2029-10-15" }, "2030-01@15T000000"],
    [{ anchor: "2029-10-15", zone: "America/New_York" }, "2030-01@15T000000"],
    [{ anchor: "2029-10-15T00:30:00+02:00" }, "2030-01@14T223000"],
    // The anchor is in summer, and keeps its local time in winter.
    [{ anchor: "2029-07-14T22:30:00Z", zone: "Europe/Berlin" }, "2030-01@15T003000"],
    [{ anchor: "2029-10-01" }, "2030-01@01T000000"],
  ])(
    "gets, for an increment on 2030-01-31 with %j, the key suffix %s (month@start day and time)",
    async (options, name) => {
      expect(await send(INCREMENT, { per: "month", ...options })).toMatchObject({ key: `hits:${name}` });
    },
  );
});

describe("an event's timestamp", () => {
  const EVENT = { ...DAILY, at: "2030-01-30T23:59:59.999+01:00", once: "event-1", expires: "24h" };

  it("makes increments, batches and reads use the daily counter of that time instead of today's", async () => {
    expect(await send(INCREMENT, EVENT)).toMatchObject({ key: "hits:2030-01-30", value: 1, changed: true });
    const operations = [EVENT, { ...DAILY, at: "2030-01-30T23:00:00Z" }].map((event) => ({
      key: "hits",
      ...event,
    }));
    expect(await send("/v1/batch", { operations })).toMatchObject({
      results: [{ key: "hits:2030-01-30", value: 1, changed: false }, { key: "hits:2030-01-31" }],
    });
    const read = await get(bench, `${TODAY}&at=${encodeURIComponent(EVENT.at)}`);
    expect(await read.json()).toMatchObject({ key: "hits:2030-01-30", value: 1 });
  });

  it("is refused with EVENT_TOO_LATE once the counter of its period has expired", async () => {
    bench.service.time += 59_999;
    expect(await send(INCREMENT, EVENT)).toMatchObject({ expiresAt: "2030-01-31T23:00:00.000Z" });
    bench.service.time += 1;
    await expectRefusal(await increment(EVENT), "EVENT_TOO_LATE");
  });
});

describe("numbers that are allocated per year", () => {
  it("restart at 1 in a new year, while a retry replays the old range and a backdated request continues the old year", async () => {
    const allocate = (body: object, headers = {}) =>
      send(
        "/v1/counters/invoices/allocate",
        { count: 2, per: "year", zone: "Europe/Berlin", ...body },
        headers,
      );
    const headers = { "Idempotency-Key": "invoice-1" };
    bench.service.time = Date.parse("2030-12-31T22:59:59Z");
    expect(await allocate({}, headers)).toMatchObject({ key: "invoices:2030", from: 1, to: 2 });
    bench.service.time += 1_000;
    expect(await allocate({})).toMatchObject({ key: "invoices:2031", from: 1, to: 2 });
    expect(await allocate({}, headers)).toMatchObject({ key: "invoices:2030", from: 1, to: 2 });
    expect(await allocate({ at: "2030-06-01T00:00:00Z" })).toMatchObject({ key: "invoices:2030", from: 3 });
    expect(await allocate({ per: undefined })).toMatchObject({ code: "INVALID_BODY" });
  });
});

describe("the check for ambiguous options", () => {
  it("refuses the time zone BST, and names the zones that it may stand for", async () => {
    const detail = /^zone must be a name such as "Europe\/London" or "Asia\/Dhaka", because .* ambiguous/;
    await expectRefusal(await increment({ per: "day", zone: "BST" }), "INVALID_BODY", detail);
    await expectRefusal(await get(bench, "/v1/counters/hits?per=day&zone=bst"), "INVALID_QUERY", detail);
  });

  it.each(["UTC", "GMT", "CET", "JST", "EST5EDT", "NZ"])(
    "accepts the time zone %s, which has only one meaning",
    async (zone) => {
      expect(await send(INCREMENT, { per: "year", zone })).toMatchObject({ key: "hits:2030" });
    },
  );

  it("refuses the duration 1M, and names the spellings for a minute and a month", async () => {
    const detail = /ambiguous: use "1m" or "1min" for minutes, and "30d" or "4w"/;
    await expectRefusal(await increment({ max: 1000, expires: "1M" }), "INVALID_BODY", detail);
    await expectRefusal(await increment({ once: "a", hold: "15M" }), "INVALID_BODY", detail);
    expect(await send(INCREMENT, { expires: "1w" })).toMatchObject({
      value: 1,
      expiresAt: "2030-02-07T22:59:00.000Z",
    });
  });
});

describe("a request for a counter per calendar period", () => {
  it.each([
    [
      "the unknown period unit fortnight",
      { per: "fortnight" },
      message("invalid per in a body", '"fortnight"'),
    ],
    ["an unknown time zone", { per: "day", zone: "Mars" }, message("invalid zone", /(?<=; got ).*"Mars"$/)],
    ["a time zone but no period unit", { zone: "UTC" }, message("option without per", "zone")],
    ["a timestamp but no period unit", { at: "2030-01-01T00:00:00Z" }, message("option without per", "at")],
    [
      "a timestamp without a UTC offset",
      { per: "day", at: "2030-01-01T00:00:00" },
      message("invalid at", GOT),
    ],
    [
      "a timestamp too many days ahead (year 9999)",
      { per: "day", at: "9999-12-31T23:00:00Z" },
      message("invalid at", GOT),
    ],
    [
      "a billing day (anchor) for daily periods",
      { per: "day", anchor: "2030-01-01" },
      message("anchor without month"),
    ],
    [
      "a billing day (anchor) of February 29 in a non-leap year",
      { per: "month", anchor: "2030-02-29" },
      message("invalid anchor", GOT),
    ],
  ])("gets INVALID_BODY if it is an increment with %s", async (_, body, detail) => {
    await expectRefusal(await increment(body), "INVALID_BODY", detail);
  });

  it.each([
    ["the unknown period unit fortnight", "per=fortnight", message("invalid per in a query", '"fortnight"')],
    ["an unknown time zone", "per=day&zone=Mars", message("invalid zone", /(?<=; got ).*"Mars"$/)],
    ["a time zone but no period unit", "zone=UTC", message("option without per", "zone")],
    ["a billing day (anchor) but no period unit", "anchor=2030-01-01", message("anchor without month")],
    ["the word yesterday as the timestamp", "per=day&at=yesterday", message("invalid at", GOT)],
  ])("gets INVALID_QUERY if it is a read with %s", async (_, query, detail) => {
    const refused = await get(bench, `/v1/counters/hits?${query}`);
    await expectRefusal(refused, "INVALID_QUERY", detail);
  });

  it.each([
    [{ per: "minute" }, 495],
    [{ per: "month" }, 497],
    [{ per: "month", anchor: "2030-01-31", at: "2030-01-31T00:00:00Z" }, 494],
  ])(
    "with %j accepts a key of %i bytes, and gets INVALID_KEY for a longer one, which leaves no room for the suffix",
    async (body, bytes) => {
      const withKey = (length: number) => send(`/v1/counters/${"k".repeat(length)}/increment`, body);
      expect(await withKey(bytes)).toMatchObject({ value: 1 });
      expect(await withKey(bytes + 1)).toMatchObject({ code: "INVALID_KEY" });
    },
  );

  it("gets INVALID_KEY in a batch or a read if the period's suffix makes the key too long", async () => {
    const [long, longest] = ["k".repeat(498), "k".repeat(497)];
    for (const [key, position] of [
      [long, 1],
      [longest, undefined],
    ] as const) {
      const body = JSON.stringify({ operations: [{ key: "a" }, { key, per: "hour" }] });
      const answer = await post(bench, "/v1/batch", { body });
      if (position === undefined) expect(answer.status).toBe(200);
      else expect(await expectRefusal(answer, "INVALID_KEY")).toMatchObject({ position });
    }
    await expectRefusal(await get(bench, `/v1/counters/${long}?per=day`), "INVALID_KEY");
  });
});
