import { beforeEach, describe, expect, it, vi } from "vitest";
import { expectRefusal, OPERATOR } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const [PRO, FREE, ACME] = ["/v1/plans/pro", "/v1/plans/free", "/v1/subjects/acme"];
const LIMITS = { tokens: { max: 500 }, api: { max: 60, enforce: false } };
const CALL = { policy: "tokens", subject: "acme" };
const DOWNGRADE = { plan: "free", from: "2030-01-20T00:00:00.000Z" };
const SUBSCRIBED = { plan: "pro", anchor: "2030-01-10T12:30:00.000Z", newPeriod: true };

let api: UsageBench;
let lines: Fields[];
const assign = (body: object): Promise<Fields> => api.ok("PATCH", ACME, body);

beforeEach(async () => {
  lines = [];
  api = new UsageBench({ onOperated: (line) => void lines.push(JSON.parse(JSON.stringify(line))) });
  await api.put("api", { max: 6, window: "1m", subjects: "text" });
  await api.put("tokens", { max: 10, per: "month" });
  await api.ok("PUT", PRO, { limits: LIMITS });
  await api.ok("PUT", FREE, { limits: { tokens: { max: 50 } } });
  lines.length = 0;
  return () => api.service.telemetry.close();
});

async function tokenWith(may: object, name = "app"): Promise<Record<string, string>> {
  const operator = { Authorization: `Bearer ${OPERATOR}` };
  const created = await api.send("POST", "/v1/tokens", { name, may }, operator);
  await api.ok("PUT", "/v1/access", { anyone: {} }, operator);
  return { Authorization: `Bearer ${((await created.json()) as Fields)["token"]}` };
}

it("PUT of a plan reports changed: true and writes an audit line only if the limits differ, and a retry with its idempotency key gets the same result", async () => {
  const raised = { limits: { tokens: { max: 70 } } };
  expect(await api.ok("PUT", PRO, { limits: LIMITS })).toEqual({
    name: "pro",
    limits: LIMITS,
    subjects: 0,
    changed: false,
  });
  expect(await api.ok("PUT", `${FREE}?dryRun=true`, raised)).toMatchObject({ changed: true });
  expect(await api.ok("PATCH", `${ACME}?dryRun=true`, { plan: "free" })).toMatchObject({ changed: true });
  expect(await assign({})).toEqual({ subject: "acme", changed: false });
  await assign({ plan: "free" });
  for (const _ of [1, 2])
    expect(await api.ok("PUT", FREE, raised, { "Idempotency-Key": "k" })).toMatchObject({
      subjects: 1,
      changed: true,
    });
  expect(lines.map(({ request }) => request)).toEqual([`PATCH ${ACME}`, `PUT ${FREE}`, `PUT ${FREE}`]);
  expect(await api.changes("?limit=2")).toMatchObject([
    { before: { limits: { tokens: { max: 50 } } }, after: raised },
    { before: {}, after: { plan: "free" } },
  ]);
  expect(await api.limit(CALL)).toMatchObject({ limit: 70 });
});

it.for<[string, string, string, object | undefined, string]>([
  ["a plan without limits", "PUT", PRO, { limits: {} }, "INVALID_BODY"],
  ["a plan with a colon in a policy name", "PUT", PRO, { limits: { "a:b": {} } }, "INVALID_BODY"],
  [
    "a plan whose limit sets a time zone",
    "PUT",
    PRO,
    { limits: { tokens: { zone: "UTC" } } },
    "INVALID_BODY",
  ],
  [
    "a plan with 65 limits",
    "PUT",
    PRO,
    { limits: Object.fromEntries(Array.from({ length: 65 }, (_, at) => [at, {}])) },
    "INVALID_BODY",
  ],
  ["a plan for an unknown policy", "PUT", PRO, { limits: { none: {} } }, "POLICY_NOT_FOUND"],
  [
    "a plan with a burst for a fixed-window policy",
    "PUT",
    PRO,
    { limits: { api: { burst: 5 } } },
    "PLAN_CONFLICT",
  ],
  ["deleting a plan that a subject is scheduled to move to", "DELETE", FREE, undefined, "PLAN_CONFLICT"],
  ["deleting a policy that a plan uses", "DELETE", "/v1/policies/api", undefined, "POLICY_CONFLICT"],
  ["assigning an unknown plan", "PATCH", ACME, { plan: "gold" }, "PLAN_NOT_FOUND"],
  ["a time zone for a subject with no plan", "PATCH", ACME, { zone: "UTC" }, "PLAN_CONFLICT"],
  ["a scheduled change without a plan", "PATCH", ACME, { next: { from: DOWNGRADE.from } }, "INVALID_BODY"],
  [
    "a plan change that is scheduled for 1969",
    "PATCH",
    ACME,
    { next: { plan: "pro", from: "1969-01-01T00:00:00Z" } },
    "INVALID_BODY",
  ],
  ["a new billing period without an anchor", "PATCH", ACME, { plan: "pro", newPeriod: true }, "INVALID_BODY"],
  ["a new billing period that starts in the future", "PATCH", ACME, SUBSCRIBED, "INVALID_BODY"],
  ["a subject name that is invalid UTF-8", "PATCH", "/v1/subjects/%ff", {}, "INVALID_KEY"],
])("refuses, even in a dry run, %s", async ([, method, path, body, code]) => {
  await assign({ next: DOWNGRADE });
  for (const query of ["?dryRun=true", ""]) expect(await api.refusal(method, path + query, body)).toBe(code);
});

it("GET of a subject lists each limit with its usage, holds and credit grants, and whether it comes from the policy, the plan or an override", async () => {
  await api.put("jobs", { max: 2, algorithm: "concurrent" });
  await assign({ plan: "pro", next: DOWNGRADE });
  await api.put("api/subjects/acme", { max: 7 });
  await api.send("PUT", "/v1/policies/tokens/subjects/acme/grants/order-7", { amount: 100 });
  await api.record("a", 30);
  await api.reserve("b", 5);
  expect(await api.get(ACME)).toMatchObject({
    plan: "pro",
    next: DOWNGRADE,
    limits: [
      { policy: "api", source: "override", limit: 7, enforce: false, fromPlan: LIMITS.api, grants: [] },
      { policy: "jobs", source: "policy", limit: 2, remaining: 2 },
      {
        policy: "tokens",
        source: "plan",
        limit: 500,
        used: 30,
        held: 5,
        remaining: 565,
        grants: [{ amount: 100 }],
      },
    ],
  });
  await api.passTo(DOWNGRADE.from);
  expect(await api.get(ACME)).toMatchObject({
    plan: "free",
    limits: [{ enforce: true }, {}, { limit: 50, used: 30 }],
  });
});

it("GET of an IPv6 address as a subject shows the limit of the plan that is assigned to its /64 network", async () => {
  await api.put("a", { max: 1, window: "1m", subjects: "ip" });
  await api.ok("PUT", FREE, { limits: { a: { max: 9 } } });
  await api.ok("PATCH", "/v1/subjects/2001:db8:0:0::%2F64", { plan: "free" });
  expect(await api.get("/v1/subjects/2001:db8::1")).toMatchObject({
    limits: [{ subject: "2001:db8:0:0::/64", source: "plan", limit: 9 }, {}, {}],
  });
});

it.for([
  ["2001:db8::1", "2001:db8:0:0::/64"],
  ["2001:db8::/64", "2001:db8:0:0::/64"],
  ["::ffff:10.0.0.1", "10.0.0.1"],
  ["10.0.0.0/8", "/64"],
] as const)(
  "assigning a plan with an IP policy to %s gets PLAN_CONFLICT, because that policy counts only canonical IPv4 addresses and /64 networks",
  async ([address, hint]) => {
    const path = `/v1/subjects/${encodeURIComponent(address)}`;
    await api.put("a", { max: 1, window: "1m", subjects: "ip" });
    await api.ok("PATCH", path, { plan: "free" });
    await api.ok("PUT", FREE, { limits: { a: { max: 9 }, tokens: {} } });
    for (const body of [{ plan: "free" }, { next: DOWNGRADE }])
      await expectRefusal(await api.send("PATCH", path, body), "PLAN_CONFLICT", new RegExp(hint));
    for (const plan of [null, "pro"])
      expect(await api.ok("PATCH", path, { plan })).toMatchObject({ changed: true });
    await api.ok("PATCH", "/v1/subjects/10.0.0.1", { plan: "free" });
    expect(await api.limit({ policy: "a", subject: "::ffff:10.0.0.1" })).toMatchObject({ limit: 9 });
  },
);

it("changing the plan of a subject that has a scheduled plan change warns that the scheduled change is cancelled", async () => {
  await assign({ plan: "pro", next: DOWNGRADE });
  expect(await assign({ next: null })).toEqual({ subject: "acme", plan: "pro", changed: true });
  await assign({ next: DOWNGRADE });
  expect(await assign({ zone: "UTC" })).not.toHaveProperty("warnings");
  expect(await assign({ plan: null })).toMatchObject({
    changed: true,
    warnings: [{ code: "SCHEDULED_CHANGE_CANCELLED" }],
  });
});

it("a repeated plan assignment with newPeriod is ignored with a warning, so the subject keeps its usage and its billing period", async () => {
  await api.limit({ ...CALL, cost: 10 });
  api.goTo("2030-01-10T13:00:00Z");
  await assign(SUBSCRIBED);
  api.service.time += 1;
  await api.limit(CALL);
  await assign({ plan: "free" });
  expect(await assign(SUBSCRIBED)).toMatchObject({
    plan: "free",
    changed: false,
    warnings: [{ code: "NEW_PERIOD_IGNORED" }],
  });
  const usage = await api.get("/v1/policies/tokens/subjects/acme");
  expect(usage).toMatchObject({
    used: 1,
    resetAt: "2030-02-10T12:30:00.000Z",
    fromPlan: { max: 50, anchor: SUBSCRIBED.anchor },
  });
  expect(usage).not.toHaveProperty("override");
});

it("a subject's monthly quota resets on the 1st again after it moves to a plan without that quota and its billing anchor is removed", async () => {
  await api.ok("PUT", FREE, { limits: { api: { max: 1 } } });
  await assign({ plan: "pro", anchor: "2030-01-05" });
  await assign({ plan: "free", anchor: null });
  expect(await api.limit(CALL)).toMatchObject({ resetAt: "2030-02-01T00:00:00.000Z" });
});

describe("a token whose permissions are limited to key prefixes", () => {
  it.for<[string, object, string, string, string, object | undefined]>([
    [
      "removing from a plan the limit of a policy outside its prefixes",
      {},
      "tokens:",
      "PUT",
      PRO,
      { limits: { tokens: {} } },
    ],
    [
      "adding to a plan a limit of a policy outside its prefixes",
      {},
      "tokens:",
      "PUT",
      FREE,
      { limits: LIMITS },
    ],
    ["deleting a plan if its prefix covers only one subject", {}, "tokens:acme:", "DELETE", FREE, undefined],
    [
      "assigning a plan that also limits a policy outside its prefixes",
      {},
      "tokens:",
      "PATCH",
      ACME,
      { plan: "pro" },
    ],
    [
      "starting a subscription to a plan that also limits a policy outside its prefixes",
      {},
      "tokens:",
      "PATCH",
      ACME,
      { ...SUBSCRIBED, anchor: "2030-01-01" },
    ],
    [
      "scheduling a plan that also limits a policy outside its prefixes",
      {},
      "tokens:",
      "PATCH",
      ACME,
      { next: { ...DOWNGRADE, plan: "pro" } },
    ],
    ["changing a subject outside its prefixes", {}, "tokens:globex:", "PATCH", ACME, {}],
    [
      "moving a subject off a plan that also limits a policy outside its prefixes",
      { plan: "pro" },
      "tokens:",
      "PATCH",
      ACME,
      { plan: "free" },
    ],
    [
      "cancelling a scheduled move to a plan that limits a policy outside its prefixes",
      { next: DOWNGRADE },
      "api:",
      "PATCH",
      ACME,
      { next: null },
    ],
  ])("gets NOT_ALLOWED for %s", async ([, before, prefix, method, path, body]) => {
    await assign(before);
    const headers = await tokenWith({ policies: [prefix], read: [""] });
    const { index } = api.service;
    for (const query of ["?dryRun=true", ""])
      await expectRefusal(await api.send(method, path + query, body, headers), "NOT_ALLOWED");
    expect(api.service.index).toBe(index);
  });

  it("may, with the customers permission, change the plan of a matching subject, but may not edit or delete plans or policies", async () => {
    const headers = await tokenWith({ customers: ["api:", "tokens:acme:"] });
    const all = await tokenWith({ customers: [""], policies: ["mail:"] }, "all");
    for (const body of [
      { ...SUBSCRIBED, anchor: "2030-01-09" },
      { next: DOWNGRADE },
      { plan: null },
      { anchor: null },
    ])
      expect(await api.ok("PATCH", ACME, body, headers)).toMatchObject({ changed: true });
    const refuse = async (...request: Parameters<UsageBench["send"]>) =>
      expectRefusal(await api.send(...request), "NOT_ALLOWED");
    await refuse("PATCH", "/v1/subjects/globex", { plan: "pro" }, headers);
    await refuse("PUT", FREE, { limits: LIMITS }, all);
    await refuse("DELETE", FREE, undefined, all);
    await refuse("DELETE", "/v1/policies/api", undefined, all);
    expect(await api.ok("GET", "/v1/plans", undefined, all)).toMatchObject({ plans: [{}, {}] });
  });

  it.for<[string[], number]>([
    [["tokens:acme:"], 403],
    [["tokens:acme:", "api:acme:"], 200],
  ])(
    "is authorized again if the plan that it is assigning concurrently gains a limit on the policy api: the prefixes %j get %i",
    async ([policies, status]) => {
      const headers = await tokenWith({ policies });
      const write = api.service.write.bind(api.service);
      vi.spyOn(api.service, "write").mockImplementationOnce(async (...given) => {
        const limits = new Map([
          ["api", {}],
          ["tokens", {}],
        ]);
        await write({ operation: { kind: "plan", name: "free", limits, policies: [...limits.keys()] } });
        return write(...given);
      });
      const response = await api.send(
        "PATCH",
        ACME,
        { plan: "free" },
        { ...headers, Prefer: "redirect", "Idempotency-Key": "k" },
      );
      expect(response.status).toBe(status);
    },
  );

  it.for<[string[], number]>([
    [["api:acme:"], 403],
    [["tokens:acme:"], 200],
  ])(
    "is authorized again if the billing anchor that it is removing was concurrently set by a plan for the policy tokens: the prefixes %j get %i",
    async ([customers, status]) => {
      const headers = await tokenWith({ customers });
      const write = api.service.write.bind(api.service);
      vi.spyOn(api.service, "write").mockImplementationOnce(async (...given) => {
        for (const patch of [{ plan: "free", anchor: "2030-01-09" }, { plan: null }])
          await write({ operation: { kind: "assignment", subject: "acme", patch, policies: ["tokens"] } });
        return write(...given);
      });
      const response = await api.send("PATCH", ACME, { anchor: null }, { ...headers, Prefer: "redirect" });
      expect(response.status).toBe(status);
    },
  );

  describe("after a subject has left its plan", () => {
    const CALENDAR = { anchor: "2030-01-10T12:30:00.000Z", zone: "Europe/Berlin" };
    const leave = () => assign({ plan: null });
    const leaveAndDelete = async (): Promise<void> => {
      await leave();
      await api.ok("DELETE", PRO);
    };

    beforeEach(async () => {
      await api.put("mail", { max: 10, per: "month" });
      await api.ok("PUT", "/v1/plans/mail", { limits: { mail: { max: 1 } } });
      await assign({ plan: "pro", ...CALENDAR });
    });

    it.for<[string, () => Promise<unknown>, string[]]>([
      ["the subject left at once", leave, ["api:acme:", "tokens:acme:"]],
      [
        "the subject left by a scheduled change",
        async () => {
          await assign({ next: { ...DOWNGRADE, plan: null } });
          await api.passTo(DOWNGRADE.from);
        },
        ["api:acme:", "tokens:acme:"],
      ],
      ["the plan is then deleted", leaveAndDelete, ["tokens:acme:"]],
      [
        "the plan and its quota policy are then deleted",
        async () => {
          await leaveAndDelete();
          await api.ok("DELETE", FREE);
          await api.ok("DELETE", "/v1/policies/tokens");
        },
        ["api:acme:", "mail:acme:"],
      ],
    ])(
      "can neither read nor change the subject's billing anchor and time zone if it covers only unrelated policies (%s)",
      async ([, leavePlan, owned]) => {
        await leavePlan();
        const owner = await tokenWith({ policies: owned }, "owner");
        const unrelated = await tokenWith({ policies: ["mail:"] });
        const next = { plan: "mail", from: "2040-01-01T00:00:00Z" };
        for (const body of [{}, { anchor: null, zone: null }, { plan: "mail" }, { next }])
          for (const query of ["?dryRun=true", ""])
            await expectRefusal(await api.send("PATCH", ACME + query, body, unrelated), "NOT_ALLOWED");
        expect(Object.keys(await api.ok("GET", ACME, undefined, unrelated))).toEqual(["subject", "limits"]);
        expect(await api.ok("PATCH", ACME, {}, owner)).toMatchObject(CALENDAR);

        await api.ok("PATCH", ACME, { anchor: null, zone: null }, owner);
        const assigned = await api.ok("PATCH", ACME, { plan: "mail" }, unrelated);
        expect(assigned).toEqual({ subject: "acme", plan: "mail", changed: true });
      },
    );
  });

  it("sees only the plans, and only the limits of a subject, whose policies it may read", async () => {
    await assign({ plan: "pro", next: DOWNGRADE });
    await api.ok("PATCH", "/v1/subjects/globex", { plan: "free", zone: "UTC" });
    const headers = await tokenWith({ read: ["api:", "tokens:initech:"] });
    const read = (path: string) => api.ok("GET", path, undefined, headers);
    const limits = [expect.objectContaining({ policy: "api" })];
    expect(await read("/v1/plans")).toEqual({
      plans: [{ name: "pro", limits: { api: LIMITS.api }, subjects: 1 }],
    });
    await expectRefusal(await api.send("GET", FREE, undefined, headers), "PLAN_NOT_FOUND");
    expect(await read(ACME)).toEqual({ subject: "acme", plan: "pro", limits });
    expect(await read("/v1/subjects/globex")).toEqual({ subject: "globex", limits });
    expect((await read("/v1/subjects/initech"))["limits"]).toHaveLength(2);
  });
});

it("PUT of a plan refuses a max of null, unless the entry sets another field", async () => {
  for (const tokens of [{ max: null }, { max: null, burst: null }])
    expect((await api.send("PUT", PRO, { limits: { tokens } })).status).toBe(400);
  const { limits } = await api.ok("PUT", PRO, { limits: { tokens: { max: null, enforce: false } } });
  expect(limits).toEqual({ tokens: { enforce: false } });
});

it("PUT of a plan warns of each entry that sets nothing, also in a dry run and a repeat, and the policy's own limit applies", async () => {
  const limits = { tokens: { burst: null }, api: {} };
  for (const path of [`${PRO}?dryRun=true`, PRO, PRO])
    expect((await api.ok("PUT", path, { limits }))["warnings"]).toEqual(
      ["tokens", "api"].map((policy) => ({
        code: "EMPTY_PLAN_LIMIT",
        detail: expect.stringContaining(policy),
      })),
    );
  await assign({ plan: "pro" });
  expect(await api.ok("GET", ACME)).toMatchObject({ limits: [{ limit: 6 }, { limit: 10 }] });
  expect(await api.ok("GET", PRO)).not.toHaveProperty("warnings");
});

it.each([{ max: 0 }, { max: 1e15 }, { enforce: false }, { max: null, maxOverage: 0 }])(
  "PUT of a plan does not warn of the entry %j",
  async (tokens) => {
    expect(await api.ok("PUT", PRO, { limits: { tokens } })).not.toHaveProperty("warnings");
  },
);
