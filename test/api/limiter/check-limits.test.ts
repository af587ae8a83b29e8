import { describe, expect, it, vi } from "vitest";
import { Metrics } from "../../../src/api/index.ts";
import { checkLimits, type LimitRequest } from "../../../src/api/steps/check-limits.ts";
import { Authenticator, type Caller } from "../../../src/node/access/index.ts";
import { Limiter } from "../../../src/node/service/index.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const CALLER: Caller = {
  permissions: { count: ["tokens:a", "gone:"] },
  token: "app",
  isOperator: false,
  expiresMs: Infinity,
};
const ALLOWED = { kind: "done", verdicts: [{ isExceeded: false }] };

function check(cost: bigint, subject = "acme", policy = "tokens"): LimitRequest {
  return { operation: { kind: "limit", limits: [{ policy, subject, cost }] } };
}

async function start() {
  const bench = new UsageBench();
  const { service } = bench;
  await bench.put("tokens", { max: 10, per: "month" });
  const node = {
    service,
    limiter: new Limiter(() => service.time),
    metrics: new Metrics(service, {}),
    authenticator: new Authenticator(service, []),
  };
  return { bench, node, totals: () => node.metrics.limits.activity().policies.map(({ total }) => total) };
}

describe("checkLimits", () => {
  it("gives each of five concurrent checks its own result: allowed, over the limit, forbidden or unknown policy", async () => {
    const { bench, node, totals } = await start();
    const checks = [check(6n), check(1n, "bob"), check(6n), check(1n, "acme", "gone"), check(4n)];
    expect(await Promise.allSettled(checks.map((one) => checkLimits(CALLER, one, node)))).toMatchObject([
      { value: ALLOWED },
      { reason: { code: "NOT_ALLOWED" } },
      { value: { kind: "done", verdicts: [{ isExceeded: true }] } },
      { value: { kind: "refused", code: "POLICY_NOT_FOUND" } },
      { value: ALLOWED },
    ]);
    expect(await bench.counters()).toEqual({ "tokens:acme:2030-01": 10 });
    expect(totals()).toEqual([{ allowed: 2, refused: 1, exceeded: 0 }]);
  });

  it("replays a check whose idempotency key the same tenant has used, but counts the same key from another tenant", async () => {
    const { node, totals } = await start();
    const keyed = { ...check(1n), idempotency: { kind: "key", key: "k" } } as const;
    const replays = [];
    for (const tenant of ["a", "a", "b"]) replays.push(await checkLimits({ ...CALLER, tenant }, keyed, node));
    expect(replays).toMatchObject([{ replayed: false }, { replayed: true }, { replayed: false }]);
    expect(totals()).toMatchObject([{ allowed: 2 }]);
  });

  it("counts neither a dry run nor a recorded usage event in the metrics of limit checks", async () => {
    const { node, totals } = await start();
    expect(await checkLimits(CALLER, { ...check(3n), isDryRun: true }, node)).toMatchObject(ALLOWED);
    const limits = [{ policy: "tokens", subject: "acme", cost: 20n, event: "e" }];
    const usage = await checkLimits(CALLER, { operation: { kind: "limit", limits, isUsage: true } }, node);
    expect(usage).toMatchObject({ parts: [{ verdicts: [{ used: 20n }] }] });
    expect(totals()).toEqual([]);
  });

  it("attaches the version of the token settings that authorized the caller when it forwards a check to the leader", async () => {
    const { node } = await start();
    const forward = vi.spyOn(node.service, "forward");
    await checkLimits({ ...CALLER, accessVersion: 7 }, check(1n), node, true);
    expect(forward).toHaveBeenCalledExactlyOnceWith(expect.anything(), 7);
  });

  it.each([
    [5n, 60_000],
    [7n, 120_000],
    [11n, undefined],
  ])(
    "gives a refused check of cost %s, after a usage reset, the time until enough holds expire, or no retry time if it exceeds the limit of 10",
    async (cost, retryAfterMs) => {
      const { bench, node } = await start();
      await bench.record("before the reset", 9);
      await bench.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      await bench.reserve("a", 4, { hold: "1m" });
      await bench.reserve("b", 4, { hold: "2m" });
      expect(await checkLimits(CALLER, check(cost), node)).toMatchObject({ verdicts: [{ retryAfterMs }] });
    },
  );
});
