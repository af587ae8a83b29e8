import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Headers } from "../kits/kit.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

let api: LimitBench;
beforeEach(async () => {
  api = new LimitBench();
  await api.put("api", { max: 1, window: "1m" });
  await api.send("POST", "/v1/sessions");
});
afterEach(() => api.service.telemetry.close());

const RETRY = { "Raftally-Retry": "true" };
const ACME = { policy: "api", subject: "acme" };
const SEATS = "/v1/counters/seats/increment";
const HOLD = { once: "cart", hold: "1m" };
const BATCH = { operations: [{ op: "increment", key: "seats", max: 1 }] };

/** `fill` uses up the limit for one minute. */
const CASES = [
  { name: "a limit check", fill: () => api.admitted(ACME, 2), path: "/v1/limit", body: ACME },
  {
    name: "an increment blocked by a hold",
    fill: () => api.ok("POST", SEATS, HOLD),
    path: SEATS,
    body: { max: 1 },
  },
  { name: "a batch", fill: () => api.ok("POST", SEATS, HOLD), path: "/v1/batch", body: BATCH },
  {
    name: "an increment of an expiring counter",
    fill: () => api.ok("POST", SEATS, { expires: "1m" }),
    path: SEATS,
    body: { max: 1 },
  },
];
const TOKENS: Headers[] = [{ "Idempotency-Key": "order" }, { "Raftally-Session": "id=1, seq=1, first=1" }];

describe.for(TOKENS)("for a request that is deduplicated by %o", (token) => {
  describe.for(CASES)("the refusal of $name", ({ fill, path, body }) => {
    beforeEach(async () => void (await fill()));

    async function attempt(headers: Headers = {}): Promise<unknown> {
      const response = await api.send("POST", path, body, { ...token, ...headers });
      const { allowed, code = "counted" } = (await response.json()) as Fields;
      return allowed === false || code === "LIMIT_REACHED" ? "refused" : code;
    }

    it("is replayed even after the limit frees up, if the request had Raftally-Retry: true", async () => {
      expect(await attempt(RETRY)).toBe("refused");
      api.service.time += 61_000;
      expect([await attempt(), await attempt(RETRY)]).toEqual(["refused", "refused"]);
      await api.ok("POST", path, body);
      expect(Object.values(await api.counters())).toEqual([1]);
    });

    it("is replayed even after the limit frees up, once a retry with Raftally-Retry: true has been refused too", async () => {
      expect([await attempt(), await attempt(RETRY)]).toEqual(["refused", "refused"]);
      api.service.time += 61_000;
      expect(await attempt(RETRY)).toBe("refused");
    });

    it("is not replayed after the limit frees up, if the request had Raftally-Retry: false", async () => {
      expect(await attempt({ "Raftally-Retry": "false" })).toBe("refused");
      api.service.time += 61_000;
      expect([await attempt(RETRY), await attempt()]).toEqual(["counted", "counted"]);
      expect(Object.values(await api.counters())).toEqual([1]);
    });
  });

  it("a check with Raftally-Retry: true is allowed, not refused, if its policy's time zone has changed since the previous check", async () => {
    const daily = { ...ACME, policy: "daily" };
    await api.put("daily", { max: 5, per: "day" });
    await api.limit(daily);
    await api.put("daily", { max: 5, per: "day", zone: "Asia/Tokyo" });
    expect(await api.limit({ ...daily, subject: "new" }, { ...token, ...RETRY })).toMatchObject({
      allowed: true,
    });
  });

  it("rejects a Raftally-Retry header that is neither true nor false", async () => {
    const response = await api.send("POST", SEATS, {}, { ...token, "Raftally-Retry": "1" });
    expect(await response.json()).toMatchObject({ code: "INVALID_HEADER" });
  });
});
