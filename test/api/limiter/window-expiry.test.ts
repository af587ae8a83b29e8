/** Rules in the request whose fixed window is shorter than the expiry of their counter. */

import { beforeEach, describe, expect, it } from "vitest";
import { DAY_MS } from "../../../src/base/index.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const HOUR_MS = 3_600_000;
const DAILY = { key: "searches:ada", max: 2_000, window: "1d" };
const HOURLY = { ...DAILY, max: 100, window: "1h" };

let api: UsageBench;
const pass = (ms: number) => api.passTo(new Date(api.service.time + ms).toISOString());
const readExpiry = async (key: string) => (await api.get(`/v1/counters/${key}`))["expiresAt"];

beforeEach(() => {
  api = new UsageBench();
  return () => api.service.telemetry.close();
});

describe("after a window is shortened from a day to an hour", () => {
  it("a refused caller waits for the end of the day, and then gets an hour's window", async () => {
    await api.limit({ ...DAILY, cost: 500 });
    expect(await api.limit(HOURLY)).toMatchObject({ allowed: false, used: 500, retryAfterMs: DAY_MS });
    await pass(DAY_MS - 1_000);
    // The front end decides the next check of a refused caller by a read.
    expect(await api.limit(HOURLY)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
    await pass(1_000);
    expect(await api.limit(HOURLY)).toMatchObject({ allowed: true, used: 1, resetAfterMs: HOUR_MS });
  });

  it("an allowed call and a dry run keep the day's expiry", async () => {
    const { resetAt } = await api.limit({ ...DAILY, cost: 50 });
    expect(await api.limit({ ...HOURLY, dryRun: true })).toMatchObject({ resetAt });
    expect(await api.limit(HOURLY)).toMatchObject({ allowed: true, used: 51, resetAt });
    expect(await readExpiry(DAILY.key)).toBe(resetAt);
  });

  it.for([
    [11, DAY_MS],
    [12, HOUR_MS],
    [13, DAY_MS],
  ] as const)("a refused caller in cluster version %i waits %i ms", async ([version, retryAfterMs]) => {
    api.service.logVersion = version;
    await api.limit({ ...DAILY, cost: 500 });
    expect(await api.limit(HOURLY)).toMatchObject({ retryAfterMs });
    expect(await readExpiry(DAILY.key)).toBe(new Date(api.service.time + retryAfterMs).toISOString());
  });
});

it("a lockout of a minute that is prolonged to an hour lasts for the hour", async () => {
  const login = { key: "login:ada", max: 1, window: "1m" };
  await api.limit(login);
  await api.ok("PUT", "/v1/counters/login:ada/expiry", { expires: "1h" });
  expect(await api.limit(login)).toMatchObject({ allowed: false, retryAfterMs: HOUR_MS });
  await pass(HOUR_MS - 1_000);
  expect(await api.limit(login)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
});

it("a limit of 3 a day still refuses after a limit of 100 a minute has used its key", async () => {
  const allowed: unknown[] = [];
  for (let call = 0; call < 4; call++) {
    allowed.push((await api.limit({ ...DAILY, max: 3 }))["allowed"]);
    await api.limit({ ...DAILY, max: 100, window: "1m" });
    await pass(61_000);
  }
  expect(allowed).toEqual([true, true, false, false]);
});

it("a policy's window keeps a TTL that an operator has prolonged", async () => {
  await api.put("api", { max: 1, window: "1h" });
  await api.limit({ policy: "api", subject: "ada" });
  await api.ok("PUT", "/v1/counters/api:ada:window", { value: 1, expires: "1d" });
  expect(await api.limit({ policy: "api", subject: "ada" })).toMatchObject({ retryAfterMs: DAY_MS });
});

it.for([undefined, "400d"])(
  "a rule that names a period of a policy with expires %s leaves its expiry",
  async (expires) => {
    await api.put("tokens", { max: 100, per: "month", expires });
    const key = String((await api.record("a", 5))["key"]);
    const before = await readExpiry(key);
    await api.limit({ key, max: 100, window: "1s" });
    await api.limit({ key: "tokens:acme", max: 100, per: "month", expires: "1s" });
    expect(await readExpiry(key)).toBe(before);
  },
);
