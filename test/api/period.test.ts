import { beforeEach, describe, expect, it } from "vitest";
import { type Bench, expectRefusal, get, INCREMENT, makeBench, post } from "./kit.ts";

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

describe("a counter of a period", () => {
  it("is that of the day where the clocks show it, and says which one it is", async () => {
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

  it("is found for each key separately when requests have the same body", async () => {
    const send = (key: string) =>
      post(bench, `/v1/counters/${key}/increment`, { body: JSON.stringify(DAILY) });
    expect(await (await send("a")).json()).toMatchObject({ key: "a:2030-01-31", value: 1 });
    await expectRefusal(await send("k".repeat(512)), "INVALID_KEY");
    expect(await (await send("b")).json()).toMatchObject({ key: "b:2030-01-31", value: 1 });
  });

  it("ends as long after its period as was said", async () => {
    const said = { ...DAILY, expires: "24h" };
    expect(await (await increment(said)).json()).toMatchObject({ expiresAt: "2030-02-01T23:00:00.000Z" });
    const held = await (await increment({ ...DAILY, once: "a", hold: "1m" })).json();
    expect(held).toMatchObject({ value: 2 });
    bench.service.time += 61_000;
    await increment({});
    expect(await (await get(bench, "/v1/counters/hits:2030-01-31")).json()).toMatchObject({ value: 1 });
  });

  it("refuses by a bound until the next period begins, with the same idempotency key too", async () => {
    const headers = { "Idempotency-Key": "mail-3" };
    await increment({ ...MONTHLY, by: 2 });
    const refused = await increment(MONTHLY, headers);
    expect(refused.headers.get("retry-after")).toBe("60");
    const problem = await expectRefusal(refused, "LIMIT_REACHED");
    expect(problem).toMatchObject({ value: 2, remaining: 0, expiresAt: "2030-01-31T23:00:00.000Z" });
    bench.service.time += 60_000;
    expect(await (await increment(MONTHLY, headers)).json()).toMatchObject({ key: "hits:2030-02", value: 1 });
  });

  it("is the one of the first attempt for a retry on the next day", async () => {
    const headers = { "Idempotency-Key": "visit-1" };
    await increment(DAILY, headers);
    bench.service.time += 60_000;
    const again = await increment(DAILY, headers);
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(await again.json()).toMatchObject({ key: "hits:2030-01-31", value: 1 });
    await expectRefusal(await increment({ per: "day" }, headers), "IDEMPOTENCY_KEY_REUSED");
  });

  it("is counted in batches with others", async () => {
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

describe("a period that is no period", () => {
  it.each([
    [{ per: "fortnight" }, /^per must be "minute" or "hour" or "day" or "week" or "month" or "year"; got/],
    [{ per: "day", zone: "Mars" }, /^zone must be the name of a time zone/],
    [{ zone: "UTC" }, /^zone needs per/],
  ])("is refused in the body %j", async (body, detail) => {
    expect((await expectRefusal(await increment(body), "INVALID_BODY"))["detail"]).toMatch(detail);
  });

  it.each([
    ["per=fortnight", /^per must be minute or hour or day or week or month or year; got "fortnight"/],
    ["per=day&zone=Mars", /^zone must be the name of a time zone/],
    ["zone=UTC", /^zone needs per/],
  ])("is refused in the query %s", async (query, detail) => {
    const refused = await get(bench, `/v1/counters/hits?${query}`);
    expect((await expectRefusal(refused, "INVALID_QUERY"))["detail"]).toMatch(detail);
  });

  it("is refused where it makes the key too long", async () => {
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
