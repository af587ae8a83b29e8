import { expect, it } from "vitest";
import { LimitBench, START } from "../kits/limit-kit.ts";

const ADA = { policy: "login", subject: "ada" };
const UNTIL = "2030-01-10T12:15:00.000Z";

async function withLogins(): Promise<LimitBench> {
  const api = new LimitBench();
  await api.put("login", { max: 2, window: "1m", blockFor: "15m" });
  return api;
}

it("a subject that exceeds a policy with blockFor is reported as locked out by limit checks, gateway headers and GET, until it is reset", async () => {
  const api = await withLogins();
  expect(await api.admitted(ADA, 3)).toBe(2);
  api.service.time = START + 300_000;
  const blocked = { used: 0, remaining: 0, blockedUntil: UNTIL, resetAt: UNTIL, resetAfterMs: 600_000 };
  expect(await api.limit(ADA)).toMatchObject({ allowed: false, ...blocked, retryAfterMs: 600_000 });
  expect(await api.ok("GET", "/v1/subjects/ada")).toMatchObject({ limits: [blocked] });
  const { status, headers } = await api.send("GET", "/v1/policies/login/gate?header=X-User", undefined, {
    "Raftally-Token": "none",
    "X-User": "ada",
  });
  expect([status, headers.get("Retry-After"), headers.get("RateLimit")]).toEqual([
    429,
    "600",
    '"login";r=0;t=600',
  ]);
  expect(await api.ok("POST", "/v1/policies/login/subjects/ada/reset")).toMatchObject({ remaining: 2 });
  expect(await api.admitted(ADA, 2)).toBe(2);
});

it("a subject that is locked out (blockFor) must retry when the lockout ends, not when its hold expires, but may still confirm that hold", async () => {
  const api = await withLogins();
  await api.limit({ ...ADA, cost: 2, event: "a", hold: "5s" });
  expect(await api.limit(ADA)).toMatchObject({ retryAfterMs: 900_000 });
  expect(await api.limit({ ...ADA, cost: 1, event: "a" })).toMatchObject({
    allowed: true,
    used: 1,
    remaining: 0,
  });
});

it.each([{ per: "day" }, { algorithm: "concurrent" }])(
  "refuses a lockout (blockFor) on a policy with %j, which does not support it",
  async (rule) => {
    const response = await new LimitBench().send("PUT", "/v1/policies/p", {
      max: 1,
      blockFor: "1m",
      ...rule,
    });
    expect(response.status).toBe(400);
  },
);
