import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const JANUARY = "2030-01-10T12:00:00Z";

type Step = (api: CreditBench) => Promise<unknown>;

const use =
  (cost: number): Step =>
  async (api) =>
    expect(await api.check(cost)).toMatchObject({ allowed: true });
const record =
  (by: number, at?: string): Step =>
  (api) =>
    api.record(`e${by}`, by, { at });
const hold =
  (cost: number): Step =>
  async (api) =>
    expect(await api.reserve("h", cost, { hold: "15d" })).toMatchObject({ allowed: true });
const settle =
  (by: number): Step =>
  (api) =>
    api.record("h", by);
const allow =
  (max: number): Step =>
  (api) =>
    api.put("tokens/subjects/acme", { max });
const expireA: Step = (api) => api.passTo("2030-01-21T00:00:00Z");
const february: Step = (api) => api.passTo("2030-02-01T00:00:00Z");
const voidB: Step = (api) => api.ok("DELETE", `${ACME}/grants/B`);

describe("a subject with a monthly quota of 100, a credit grant A of 50 that expires on January 20, and a grant B of 200", () => {
  it.each<[string, Step[], remaining: number, paid: number[], january: number[]]>([
    ["a usage of 180 spends the quota, then all of A, then 30 of B", [use(180)], 170, [50, 30], [100, 80, 0]],
    ["the unspent part of B carries over to February", [use(180), february], 270, [50, 30], [100, 80, 0]],
    ["the 30 credits left in A are lost when A expires", [use(120), expireA], 200, [20, 0], [100, 20, 0]],
    [
      "a refund restores B, which was spent last, before A",
      [use(180), record(-40)],
      210,
      [40, 0],
      [100, 40, 0],
    ],
    [
      "the part of a refund that goes to the expired A is lost",
      [use(180), expireA, record(-40)],
      200,
      [40, 0],
      [100, 40, 0],
    ],
    [
      "a hold that ends with a usage of 0 spends no credit",
      [hold(100), use(60), settle(0)],
      290,
      [0, 0],
      [60, 0, 0],
    ],
    [
      "a hold that reserved credit of A is paid by A even after A has expired",
      [hold(150), expireA, settle(140)],
      200,
      [40, 0],
      [100, 40, 0],
    ],
    [
      "a January hold is paid by a new grant if February's usage has spent the reserved B",
      [expireA, hold(300), february, (api) => api.grant("C", 200), use(300), settle(300)],
      0,
      [0, 200, 200],
      [100, 200, 0],
    ],
    ["usage beyond the quota and both grants is overage", [record(380)], 0, [50, 200], [100, 250, 30]],
    [
      "a new grant pays the existing overage",
      [record(380), (api) => api.grant("C", 100)],
      70,
      [50, 200, 30],
      [100, 280, 0],
    ],
    [
      "voiding B removes its unspent credit, and what it has paid does not become overage",
      [use(180), voidB],
      0,
      [50, 30],
      [100, 80, 0],
    ],
    [
      "raising the quota does not return credit that is already spent",
      [use(180), allow(500)],
      570,
      [50, 30],
      [100, 80, 0],
    ],
    ["lowering the quota below the usage spends no credit", [use(80), allow(50)], 250, [0, 0], [80, 0, 0]],
    [
      "a late January event gets only A, and the rest is overage, if February's usage has spent B",
      [use(100), february, record(300), record(70, JANUARY)],
      0,
      [50, 200],
      [100, 50, 20],
    ],
    [
      "a late January event is paid by A and B if it arrives before February's usage",
      [use(100), february, record(70, JANUARY), record(300)],
      0,
      [50, 200],
      [100, 70, 0],
    ],
  ])("is billed as follows: %s", async (_, steps, remaining, paid, [included, granted, overage]) => {
    const api = await CreditBench.start();
    await api.grant("B", 200);
    await api.grant("A", 50, "2030-01-20T00:00:00Z");
    for (const step of steps) await step(api);
    expect(await api.get(ACME)).toMatchObject({ remaining });
    expect((await api.grants()).map(({ used }) => used)).toEqual(paid);
    expect(await api.usage(`&at=${JANUARY}`)).toMatchObject([{ included, granted, overage }]);
    expect(await api.check(remaining + 1)).toMatchObject({ allowed: false });
    if (remaining > 0) await use(remaining)(api);
  });
});

it("a subject with a quota of 0 is admitted again after each new credit grant, unless it is blocked by a per-subject limit of 0", async () => {
  const api = await CreditBench.start({ max: 0 });
  const admitted = () => api.admitted({ policy: "tokens", subject: "acme" }, 5);
  expect(await admitted()).toBe(0);
  for (const id of "ab") {
    await api.grant(id, 2);
    expect(await api.check(1)).toMatchObject({ allowed: true, remaining: 1 });
    expect(await admitted()).toBe(1);
  }
  await api.grant("c", 2);
  await allow(0)(api);
  expect(await admitted()).toBe(0);
});

it("creating a credit grant again with the same ID changes and records nothing, whether it is live, spent, expired or voided", async () => {
  const api = await CreditBench.start({ max: 0 });
  const expiries = { spent: "1h", expired: "1d", voided: "30d", live: "30d" };
  for (const [id, expires] of Object.entries(expiries)) await api.grant(id, 5, expires);
  await use(6)(api);
  for (const changed of [true, false])
    expect(await api.ok("DELETE", `${ACME}/grants/voided`)).toMatchObject({ changed });
  await expireA(api);
  const before = await api.grants();
  for (const state of Object.keys(expiries))
    expect(await api.grant(state, 5, "90d")).toMatchObject({
      state,
      changed: false,
      remaining: state === "live" ? 5 : 0,
    });
  expect(await api.grants()).toEqual(before);
  expect((await api.changes("?kind=grant&kind=void")).reverse()).toMatchObject([
    ...Object.keys(expiries).map((id) => ({ after: { id, amount: 5, state: "live" } })),
    { before: { state: "live" }, after: { state: "voided" } },
  ]);
});

it("listing a subject's credit grants returns them in pages by ID, without those of another subject", async () => {
  const api = await CreditBench.start();
  for (const id of ["c", "a/1", "b:ü"]) await api.grant(id, 1);
  await api.put("tokens/subjects/acmf/grants/a", { amount: 1 });
  const first = await api.get(`${ACME}/grants?limit=2`);
  expect(first).toMatchObject({ grants: [{ id: "a/1" }, { id: "b:ü" }] });
  expect(await api.get(`${ACME}/grants?limit=1&cursor=${first["next"]}`)).toEqual({
    grants: [expect.objectContaining({ id: "c" })],
  });
});

it.each([
  [
    "an existing grant ID with another amount (GRANT_CONFLICT)",
    "PUT",
    `${ACME}/grants/a`,
    { amount: 6 },
    "GRANT_CONFLICT",
  ],
  ["a grant of 0 (INVALID_BODY)", "PUT", `${ACME}/grants/b`, { amount: 0 }, "INVALID_BODY"],
  [
    "a grant that has already expired (EXPIRY_PASSED)",
    "PUT",
    `${ACME}/grants/b`,
    { amount: 1, expires: "2020-01-01T00:00:00Z" },
    "EXPIRY_PASSED",
  ],
  ["a grant ID with a newline (INVALID_KEY)", "PUT", `${ACME}/grants/b%0A`, { amount: 1 }, "INVALID_KEY"],
  [
    "a grant on a per-minute rate limit (GRANT_CONFLICT)",
    "PUT",
    "/v1/policies/api/subjects/acme/grants/b",
    { amount: 1 },
    "GRANT_CONFLICT",
  ],
  ["voiding an unknown grant (GRANT_NOT_FOUND)", "DELETE", `${ACME}/grants/b`, undefined, "GRANT_NOT_FOUND"],
  [
    "deleting a policy that still has a grant (POLICY_CONFLICT)",
    "DELETE",
    "/v1/policies/tokens",
    undefined,
    "POLICY_CONFLICT",
  ],
  [
    "listing grants with a malformed cursor (INVALID_QUERY)",
    "GET",
    `${ACME}/grants?cursor=x`,
    undefined,
    "INVALID_QUERY",
  ],
])("the credit grant API refuses %s", async (_, method, path, body, code) => {
  const api = await CreditBench.start();
  await api.put("api", { max: 1, window: "1m" });
  await api.grant("a", 5);
  expect(await api.refusal(method, path, body)).toBe(code);
});

it("a credit grant for an IPv6 address is shared by its network, and a grant for 10.0.0.0/8 gets GRANT_CONFLICT", async () => {
  const api = await CreditBench.start({ max: 0, subjects: "ip" });
  const path = (subject: string): string =>
    `/v1/policies/tokens/subjects/${encodeURIComponent(subject)}/grants`;
  await api.ok("PUT", `${path("2001:db8::1")}/a`, { amount: 5 });
  await api.check(2, "2001:db8::2");
  expect(await api.get(path("2001:db8::3"))).toMatchObject({ grants: [{ remaining: 3 }] });
  expect(await api.refusal("PUT", `${path("10.0.0.0/8")}/a`, { amount: 5 })).toBe("GRANT_CONFLICT");
});

it.each(["customers", "policies"])(
  "a caller holding the %s permission for one subject may create and void credit grants only for that subject",
  async (permission) => {
    const api = await CreditBench.start();
    const tokens = await api.tokens(
      { [permission]: ["tokens:acme:"] },
      { [permission]: ["tokens:b:"] },
      { read: ["tokens:acme:"], write: [""] },
    );
    expect(await api.statuses(tokens, "PUT", `${ACME}/grants/a`, { amount: 1 })).toEqual([200, 403, 403]);
    expect(await api.statuses(tokens, "DELETE", `${ACME}/grants/a`)).toEqual([200, 403, 403]);
    expect(await api.statuses(tokens, "GET", `${ACME}/grants`)).toEqual([200, 403, 200]);
  },
);
