import { beforeEach, expect, it } from "vitest";
import { NEVER_TIMESTAMP } from "../../../src/base/index.ts";
import { LimitBench } from "../kits/limit-kit.ts";

const TEAM = { policy: "seats", subject: "acme" };
const COUNTER = "/v1/counters/seats:acme:slots";

let api: LimitBench;
const add = (event: string, hold = "forever") => api.limit({ ...TEAM, event, hold });
const remove = (event: string) => api.limit({ ...TEAM, event, release: true });

beforeEach(async () => {
  api = new LimitBench();
  await api.put("seats", { max: 2, algorithm: "concurrent" });
});

it("a seat (a concurrency slot with hold: forever) stays taken until it is released, and the same user cannot take a second one", async () => {
  const slot = { id: "ada", expiresAt: NEVER_TIMESTAMP };
  expect(await add("ada")).toMatchObject({ allowed: true, used: 1, resetAt: null, slot });
  await add("bob");
  api.goTo("2400-01-01T00:00:00Z");
  expect(await add("ada")).toMatchObject({ allowed: true, used: 2, duplicate: true, slot });
  expect(await add("eve")).toMatchObject({ allowed: false, retryAfterMs: null });
  expect(await remove("bob")).toMatchObject({ released: true, used: 1 });
  expect(await add("eve")).toMatchObject({ allowed: true, used: 2 });
  for (const user of ["ada", "eve"]) await remove(user);
  expect(await api.counters()).toEqual({});
});

it("lowering a concurrency limit below the number of taken seats (slots) keeps those seats, but refuses new ones", async () => {
  await add("ada");
  await add("bob", "7d");
  await api.patch("seats/subjects/acme", { max: 1 });
  for (const user of ["ada", "bob"]) expect(await add(user)).toMatchObject({ allowed: true, used: 2 });
  await remove("bob");
  expect(await add("bob")).toMatchObject({ allowed: false, used: 1 });
});

it("a seat (concurrency slot) that is held for 7 days no longer expires once the same user takes it again with hold: forever", async () => {
  await add("ada", "7d");
  await add("ada");
  api.goTo("2031-01-01T00:00:00Z");
  expect(await add("bob")).toMatchObject({ used: 2 });
});

it("a seat (concurrency slot) with hold: forever stays taken when another user's 7-day seat expires", async () => {
  await add("ada");
  await add("bob", "7d");
  api.goTo("2031-01-01T00:00:00Z");
  expect(await add("eve")).toMatchObject({ allowed: true, used: 2 });
});

it("a concurrency slot with hold: forever is listed as a hold of a counter without a TTL, and as used in GET /v1/subjects/SUBJECT", async () => {
  await add("ada");
  expect(await api.ok("GET", COUNTER)).not.toHaveProperty("expiresAt");
  const holds = [{ once: "ada", by: 1, expiresAt: NEVER_TIMESTAMP }];
  expect(await api.ok("GET", `${COUNTER}/holds`)).toMatchObject({ holds });
  const limits = [{ used: 1, remaining: 1, resetAt: null, resetAfterMs: null }];
  expect(await api.ok("GET", "/v1/subjects/acme")).toMatchObject({ limits });
});

it("accepts hold: forever only for concurrency limits, and only with an event ID", async () => {
  await api.put("tokens", { max: 9, per: "month" });
  const tokens = { ...TEAM, policy: "tokens" };
  const [event, hold] = ["ada", "forever"];
  await api.limit({ ...tokens, event, hold: "1m" });
  for (const body of [
    { ...tokens, event, hold },
    { ...tokens, event, hold, renew: true },
    { limits: [TEAM, tokens], event, hold },
    { key: "k", max: 9, event, hold },
    { ...TEAM, hold },
  ])
    expect(await (await api.send("POST", "/v1/limit", body)).json()).toMatchObject({ code: "INVALID_BODY" });
  expect(await api.counters()).toEqual({ "tokens:acme:2030-01": 1 });
});
