import { beforeEach, expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const JOBS = { policy: "jobs", subject: "acme" };
const JOB = { ...JOBS, event: "a" };

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.put("jobs", { max: 2, algorithm: "concurrent" });
});

it("each allowed check of a concurrency policy takes its own slot, and the slot counter is deleted when the last slot is released", async () => {
  expect(await api.limit({ ...JOBS, dryRun: true })).not.toHaveProperty("slot");
  const results = [await api.limit(JOBS), await api.limit({ ...JOBS, hold: "5m" })];
  const slots = results.map(({ slot }) => slot as { id: string; expiresAt: string });
  expect(slots.map(({ expiresAt }) => expiresAt)).toEqual([
    "2030-01-10T12:01:00.000Z",
    "2030-01-10T12:05:00.000Z",
  ]);
  expect(await api.limit(JOBS)).toMatchObject({ allowed: false, used: 2, retryAfterMs: 1_000 });
  for (const [position, { id: event }] of slots.entries()) {
    const release = { ...JOBS, event, release: true };
    expect(await api.limit(release)).toMatchObject({ released: true, used: 1 - position });
    expect(await api.limit(release)).not.toHaveProperty("released");
  }
  expect(await api.counters()).toEqual({});
});

it("a check of a rate limit and a concurrency limit returns the slot that it took, even if the rate limit has less room left", async () => {
  await api.put("api", { max: 1, window: "1h" });
  const result = await api.limit({
    subject: "acme",
    hold: "5m",
    limits: [{ policy: "api" }, { policy: "jobs" }],
  });
  expect(result).toMatchObject({ position: 0, used: 1, slot: { expiresAt: "2030-01-10T12:05:00.000Z" } });
});

it("renewing a concurrency slot postpones its expiry, and renewing an expired slot gets HOLD_NOT_FOUND", async () => {
  const renewal = { ...JOB, hold: "2m", renew: true };
  await api.limit({ ...JOB, hold: "1m" });
  await api.limit(renewal);
  await api.passTo("2030-01-10T12:01:30Z");
  expect(await api.limit(renewal)).toMatchObject({
    used: 1,
    slot: { id: "a", expiresAt: "2030-01-10T12:03:30.000Z" },
  });
  await api.passTo("2030-01-10T12:03:30Z");
  expect(await api.refusal("POST", "/v1/limit", renewal)).toBe("HOLD_NOT_FOUND");
});

it("a retried check whose concurrency slot has expired is refused until a slot is free, and then counts again in a fixed window", async () => {
  await api.put("api", { max: 9, window: "1h" });
  const job = { subject: "acme", event: "a", hold: "1m", limits: [{ policy: "api" }, { policy: "jobs" }] };
  await api.limit(job);
  await api.passTo("2030-01-10T12:02:00Z");
  await api.limit({ ...JOBS, cost: 2 });
  expect(await api.limit(job)).toMatchObject({ allowed: false });
  await api.passTo("2030-01-10T12:04:00Z");
  expect(await api.limit(job)).toMatchObject({
    slot: { id: "a" },
    limits: [{ used: 1, held: 1 }, { used: 1 }],
  });
});

it("renewing a reservation on two limits gets HOLD_NOT_FOUND after its hold on the monthly quota has expired", async () => {
  await api.put("api", { max: 9, window: "1h" });
  await api.put("tokens", { max: 9, per: "month" });
  const job = { subject: "acme", event: "a", hold: "1m", limits: [{ policy: "api" }, { policy: "tokens" }] };
  await api.limit(job);
  await api.passTo("2030-01-10T12:02:00Z");
  expect(await api.refusal("POST", "/v1/limit", { ...job, renew: true })).toBe("HOLD_NOT_FOUND");
});

it("a check of a concurrency policy gets HOLD_NOT_FOUND if it has an unknown event ID and no hold duration", async () => {
  expect(await api.refusal("POST", "/v1/limit", JOB)).toBe("HOLD_NOT_FOUND");
});

it("a token with only the limit permission for a policy may renew a reservation of that policy, even though the request has a timestamp (at)", async () => {
  const bench = await CreditBench.start();
  const { at } = await bench.reserve("a", 1, { hold: "1m" });
  const renewal = { policy: "tokens", subject: "acme", event: "a", at, hold: "2m", renew: true };
  const tokens = await bench.tokens({ limit: ["tokens:"] }, { limit: ["jobs:"] });
  expect(await bench.statuses(tokens, "POST", "/v1/limit", renewal)).toEqual([200, 403]);
});

it("POST /v1/usage with the event ID of a concurrency slot releases the slot, and a repeat gets the same response", async () => {
  await api.limit({ ...JOB, hold: "1m" });
  for (let call = 0; call < 2; call++)
    expect(await api.ok("POST", "/v1/usage", JOB)).toEqual({
      status: "released",
      used: 0,
      limit: 2,
      remaining: 2,
    });
  expect(await api.counters()).toEqual({});
});

it.each<[string, object]>([
  ["release without an event ID", { ...JOBS, release: true }],
  ["a label without an event ID", { ...JOBS, label: "x" }],
  ["a negative cost on a concurrency policy", { ...JOBS, cost: -1 }],
  ["renew without a hold", { ...JOB, renew: true }],
  ["both release and hold", { ...JOB, release: true, hold: "1m" }],
  ["both release and renew", { ...JOB, release: true, renew: true }],
  ["both release and a label", { ...JOB, release: true, label: "x" }],
  ["an empty label", { ...JOB, label: "" }],
  ["a label of 66 bytes", { ...JOB, label: "é".repeat(33) }],
  ["an inline concurrency limit", { key: "k", max: 1, algorithm: "concurrent" }],
  ["a hold on an inline limit", { key: "k", max: 1, hold: "1m" }],
])("refuses a limit check with INVALID_BODY if it has %s", async (_, body) => {
  expect(await api.refusal("POST", "/v1/limit", body)).toBe("INVALID_BODY");
});
