import { describe, expect, it, vi } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

/** A quota of 100, of which acme has used `used`. */
async function start(used: number, policy: object = {}): Promise<CreditBench> {
  const api = await CreditBench.start({ notifyAt: [80, 100], ...policy });
  await api.record("first", used);
  return api;
}

async function readNotices(api: CreditBench): Promise<Fields[]> {
  return (await api.get("/v1/notices"))["notices"] as Fields[];
}

async function readRefusals(api: CreditBench): Promise<Fields[]> {
  return (await readNotices(api)).filter(({ kind }) => kind === "refused");
}

async function expectRefusal(response: Promise<Fields>): Promise<void> {
  expect(await response).toMatchObject({ allowed: false });
}

describe("a quota's first refusal in a period", () => {
  it("stores one notice, although reservations have stopped the subject below every threshold", async () => {
    const api = await start(65);
    for (const event of "abc") await expectRefusal(api.reserve(event, 40));
    expect(await readNotices(api)).toEqual([
      {
        cursor: expect.any(String),
        kind: "refused",
        policy: "tokens",
        subject: "acme",
        key: "tokens:acme:2030-01",
        cost: 40,
        remaining: 35,
        used: 65,
        limit: 100,
        recordedAt: "2030-01-10T12:00:00.000Z",
      },
    ]);
  });

  it.for([
    [12, []],
    [13, ["refused"]],
  ] as const)("in cluster version %i stores the notices %j", async ([version, kinds]) => {
    const api = await start(65);
    api.service.logVersion = version;
    for (const cost of [40, 40]) await expectRefusal(api.check(cost));
    expect((await readNotices(api)).map(({ kind }) => kind)).toEqual(kinds);
  });

  it("follows the thresholds that a lower max has left unreported, and leaves the invoice alone", async () => {
    const api = await start(40);
    await api.patch("tokens", { max: 30 });
    const invoice = await api.usage();
    await expectRefusal(api.check(1));
    expect(await readNotices(api)).toMatchObject([
      { percent: 80, used: 40, limit: 30 },
      { percent: 100 },
      { kind: "refused", cost: 1, remaining: 0 },
    ]);
    expect(await api.usage()).toEqual(invoice);
  });

  it("is reported again after a grant, another max or maxOverage, and in the next period", async () => {
    const api = await start(65, { notifyAt: null, notifyBelow: 1 });
    const changes = [
      () => api.grant("a", 1),
      () => api.patch("tokens", { max: 101 }),
      () => api.patch("tokens", { maxOverage: 1 }),
      () => api.patch("tokens", { lateEvents: "3d" }),
      () => api.passTo("2030-02-01T00:00:00Z").then(() => api.check(70)),
    ];
    await api.check(40);
    for (const change of changes) {
      await change();
      for (const cost of [40, 41]) await expectRefusal(api.check(cost));
    }
    expect((await readRefusals(api)).map(({ remaining }) => remaining)).toEqual([35, 36, 37, 38, 33]);
  });

  it("reports the limit of the subject's plan or override, even an override of 0 beside a grant", async () => {
    const api = await start(10);
    await api.ok("PUT", "/v1/plans/small", { limits: { tokens: { max: 20, maxOverage: 5 } } });
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "small" });
    await api.check(16);
    await api.grant("a", 50);
    await api.put("tokens/subjects/acme", { max: 0 });
    await api.check(1);
    expect(await readRefusals(api)).toMatchObject([
      { limit: 20, cost: 16, remaining: 15 },
      { limit: 0, cost: 1, remaining: 0 },
    ]);
  });

  it("reports the whole cost of a settlement, and ignores the reservation in remaining", async () => {
    const api = await start(50);
    await api.reserve("job", 40);
    await expectRefusal(api.limit({ policy: "tokens", subject: "acme", event: "job", cost: 60 }));
    expect(await readRefusals(api)).toMatchObject([{ cost: 60, remaining: 50, used: 50 }]);
  });

  it("names only the refusing quota of a check with several limits", async () => {
    const api = await start(65);
    await api.put("calls", { max: 100, per: "month", notifyAt: [100] });
    const check = (cost: number) =>
      api.limit({ limits: ["calls", "tokens"].map((policy) => ({ policy, subject: "acme", cost })) });
    await check(1);
    await expectRefusal(check(40));
    expect(await readRefusals(api)).toMatchObject([{ policy: "tokens" }]);
  });

  it("is stored even if an earlier refusal makes the front end begin with a read, and later refusals write nothing", async () => {
    const api = await start(65);
    await expectRefusal(api.check(101));
    const write = vi.spyOn(api.service, "write");
    await expectRefusal(api.check(40));
    expect(await readRefusals(api)).toHaveLength(1);
    expect(await api.admitted({ policy: "tokens", subject: "acme", cost: 40 }, 20)).toBe(0);
    expect(write).toHaveBeenCalledTimes(1);
  });

  it("is stored once for 50 concurrent calls", async () => {
    const api = await start(65);
    await Promise.all(Array.from({ length: 50 }, () => api.check(40)));
    expect(await readRefusals(api)).toHaveLength(1);
  });

  it("is erased with its subject, who is reported again after returning", async () => {
    const api = await start(65);
    await api.check(40);
    expect(await api.ok("DELETE", "/v1/subjects/acme?force=true")).toMatchObject({ notices: 1 });
    expect(api.service.search("acme")).toEqual([]);
    for (const cost of [70, 40]) await api.check(cost);
    expect(await readNotices(api)).toMatchObject([{ kind: "refused", used: 70 }]);
  });

  it("is stored for a gateway's request", async () => {
    const api = await start(100);
    const headers = { "Raftally-Token": "none", "X-Customer": "acme" };
    const response = await api.send("GET", "/v1/policies/tokens/gate?header=X-Customer", undefined, headers);
    expect(response.status).toBe(429);
    expect(await readRefusals(api)).toMatchObject([{ subject: "acme", cost: 1, remaining: 0 }]);
  });
});

describe("in a policy with a measure", () => {
  const check = (api: CreditBench, fields: object) =>
    api.limit({ policy: "tokens", subject: "acme", ...fields });

  it("the first ID above a distinct cap stores a notice, and a known ID stores none", async () => {
    const api = await CreditBench.start({ max: 2, measure: "distinct", notifyAt: [100] });
    for (const event of ["ada", "bob", "ada"]) await check(api, { event });
    expect(await readRefusals(api)).toEqual([]);
    for (const event of ["cy", "dee"]) await expectRefusal(check(api, { event }));
    expect(await readRefusals(api)).toMatchObject([{ cost: 1, remaining: 0, used: 2, limit: 2 }]);
  });

  it("a refused reading stores a notice whose cost is its excess over the peak", async () => {
    const api = await CreditBench.start({ max: 10, measure: "peak", notifyAt: [100] });
    await check(api, { cost: 8, event: "r8" });
    for (const cost of [12, 13]) await expectRefusal(check(api, { cost, event: `r${cost}` }));
    expect(await readRefusals(api)).toMatchObject([{ cost: 4, remaining: 2, used: 8, limit: 10 }]);
  });

  it("a refused reading stores a notice even if its rise exceeds the whole limit", async () => {
    const api = await CreditBench.start({ max: 10, measure: "peak", notifyAt: [100] });
    await check(api, { cost: 1, event: "opening" });
    await expectRefusal(check(api, { cost: 14, event: "hiring" }));
    expect(await readRefusals(api)).toMatchObject([{ cost: 13, remaining: 9 }]);
  });
});

describe("a refusal stores no notice", () => {
  it("if the policy has neither notifyAt nor notifyBelow", async () => {
    const api = await start(65, { notifyAt: null });
    await expectRefusal(api.check(40));
    expect(await readNotices(api)).toEqual([]);
  });

  it("if the call would fit without holds", async () => {
    const api = await start(10);
    await api.reserve("long", 80);
    await expectRefusal(api.check(90));
    expect(await readNotices(api)).toEqual([]);
  });

  it("if only the holds of an earlier period claim the credit that the call needs", async () => {
    const api = await CreditBench.start({ max: 0, notifyAt: [100] });
    await api.grant("a", 100);
    await api.passTo("2030-01-31T23:59:00Z");
    await api.reserve("long", 80);
    await api.passTo("2030-02-01T00:01:00Z");
    await api.check(15);
    await expectRefusal(api.check(10));
    expect(await readNotices(api)).toEqual([]);
  });

  it("if the call exceeds the whole limit, until nothing is left", async () => {
    const api = await start(10);
    await expectRefusal(api.check(101));
    await api.check(90);
    await expectRefusal(api.check(102));
    expect(await readRefusals(api)).toMatchObject([{ cost: 102, remaining: 0 }]);
  });

  it("if the subject has no counter in the period", async () => {
    const api = await CreditBench.start({ max: 0, notifyAt: [100] });
    await expectRefusal(api.check(1));
    expect(await readNotices(api)).toEqual([]);
  });

  it("if the call's period has ended", async () => {
    const api = await start(65);
    await api.passTo("2030-02-01T00:00:00Z");
    await expectRefusal(
      api.limit({ policy: "tokens", subject: "acme", cost: 40, at: "2030-01-20T00:00:00Z" }),
    );
    expect(await readNotices(api)).toEqual([]);
  });

  it("if the check costs 0, is a dry run, or is not enforced", async () => {
    const api = await start(110);
    await expectRefusal(api.check(0));
    await expectRefusal(api.limit({ policy: "tokens", subject: "acme", dryRun: true }));
    await api.put("other", { max: 0, window: "1m" });
    await api.patch("tokens", { enforce: false });
    await expectRefusal(
      api.limit({ limits: ["other", "tokens"].map((policy) => ({ policy, subject: "acme" })) }),
    );
    expect(await readRefusals(api)).toEqual([]);
  });
});

describe("after a late webhook has carried usage into a period without a counter", () => {
  async function subscribeLate(used: number, reserved?: number): Promise<CreditBench> {
    const api = await CreditBench.start({ max: 1_000, notifyAt: [50], lateEvents: "3d", expires: "100d" });
    const anchor = new Date(api.service.time - 60_000);
    await api.ok("PUT", "/v1/plans/small", { limits: { tokens: { max: 100 } } });
    await api.record("early", 1, { at: "2030-01-02T00:00:00Z" });
    await api.record("spilled", used);
    if (reserved !== undefined) await api.reserve("job", reserved);
    api.service.time += 1_000;
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "small", anchor, asOf: anchor, newPeriod: true });
    return api;
  }

  it("a refusal stores its notices once, and another after a grant", async () => {
    const api = await subscribeLate(70);
    const invoice = await api.usage();
    for (const cost of [40, 40]) await expectRefusal(api.check(cost));
    expect(await api.usage()).toEqual(invoice);
    await api.grant("a", 5);
    await expectRefusal(api.check(40));
    expect(await readNotices(api)).toMatchObject([
      { percent: 50, used: 70, limit: 100 },
      { kind: "refused", used: 70, remaining: 30 },
      { kind: "refused", used: 70, remaining: 35 },
    ]);
  });

  it("the period that a refusal has stored expires like any other", async () => {
    const api = await subscribeLate(70);
    await api.check(40);
    const name = "2030-01@10T115900";
    expect(await readRefusals(api)).toMatchObject([{ key: `tokens:acme:${name}` }]);
    for (const month of ["06", "08", "10"]) await api.passTo(`2030-${month}-01T00:00:00Z`);
    expect(api.service.search(name)).toEqual([]);
  });

  it("a refusal does not repeat a threshold that the earlier fragment has reported", async () => {
    const api = await subscribeLate(10, 60);
    await api.record("job", 60);
    await expectRefusal(api.check(40));
    expect(await readNotices(api)).toMatchObject([{ percent: 50 }, { kind: "refused" }]);
  });
});
