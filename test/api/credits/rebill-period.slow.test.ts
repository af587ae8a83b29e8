/** Edits of `max`, and the rebill that repairs them. The policy allows 100 a month. typos.slow.test.ts has random histories. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const REBILL = "/v1/policies/tokens/rebill";

class RebillBench extends CreditBench {
  static override async start(policy: object = {}): Promise<RebillBench> {
    const api = new RebillBench();
    await api.put("tokens", { max: 100, per: "month", lateEvents: "3d", ...policy });
    return api;
  }

  /** Makes a change a minute later, and returns the codes of its warnings. */
  async change(method: string, path: string, body?: object): Promise<string[]> {
    await this.passTo(new Date(this.service.time + 60_000).toISOString());
    const { warnings = [] } = await this.ok(method, path, body);
    return (warnings as { code: string }[]).map(({ code }) => code);
  }

  setMax(max: number): Promise<string[]> {
    return this.change("PATCH", "/v1/policies/tokens", { max });
  }

  setPlan(name: string, max: number): Promise<string[]> {
    return this.change("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  }

  assign(plan: string | null, subject: string = "acme"): Promise<string[]> {
    return this.change("PATCH", `/v1/subjects/${subject}`, { plan });
  }

  /** Sets a mistaken `max`, and corrects it. */
  async typo(max: number, meanwhile?: () => Promise<unknown>): Promise<void> {
    await this.setMax(max);
    await meanwhile?.();
    await this.setMax(100);
  }

  async rebill(query: string = ""): Promise<Fields[]> {
    return (await this.ok("POST", REBILL + query))["rows"] as Fields[];
  }

  async row(): Promise<Fields | undefined> {
    return (await this.usage("&subject=acme&since=2030-01-01T00:00:00Z"))[0];
  }
}

describe("after a max that was too high", () => {
  it("aboveLimit shows the lost overage, a dry run previews it, and a rebill restores it once", async () => {
    const api = await RebillBench.start();
    await api.record("first", 160);
    await api.record("small", 20, { subject: "globex" });
    await api.typo(1_000, () => api.record("during", 40));
    expect(await api.row()).toMatchObject({ included: 200, overage: 0, aboveLimit: 100 });
    const before = { included: 200, granted: 0, overage: 0 };
    const after = { included: 100, granted: 0, overage: 100 };
    const rows = [{ subject: "acme", key: "tokens:acme:2030-01", limit: 100, before, after, changed: true }];
    expect(await api.rebill("?dryRun=true")).toMatchObject(rows);
    expect(await api.row()).toMatchObject(before);
    expect((await api.ok("POST", REBILL, undefined, { "Raftally-Reason": "typo" }))["rows"]).toMatchObject(
      rows,
    );
    expect(await api.row()).toMatchObject({ used: 200, ...after });
    expect(await api.row()).not.toHaveProperty("aboveLimit");
    expect(await api.rebill()).toEqual([]);
    expect(await api.changes("?kind=rebill&subject=acme")).toMatchObject([
      { subject: "acme", policies: ["tokens"], name: "2030-01", reason: "typo", before, after },
    ]);
  });

  it("the overage that the mistaken max had left is not written off again", async () => {
    const api = await RebillBench.start();
    await api.record("first", 500);
    await api.typo(200);
    await api.rebill();
    await api.change("PATCH", "/v1/policies/tokens", { maxOverage: 5 });
    expect(await api.row()).toMatchObject({ included: 100, overage: 400 });
  });

  it("grants pay before overage", async () => {
    const api = await RebillBench.start();
    await api.grant("pack", 30);
    await api.typo(1_000, () => api.record("during", 150));
    await api.rebill();
    expect(await api.row()).toMatchObject({ included: 100, granted: 30, overage: 20 });
  });

  it("plan selects the subjects, and must exist", async () => {
    const api = await RebillBench.start();
    await api.setPlan("pro", 100);
    await api.assign("pro");
    for (const subject of ["acme", "globex"]) await api.record("first", 160, { subject });
    await api.typo(1_000);
    for (const max of [1_000, 100]) await api.setPlan("pro", max);
    expect(await api.rebill("?plan=pro")).toMatchObject([{ subject: "acme" }]);
    expect(await api.rebill()).toMatchObject([{ subject: "globex" }]);
    expect(await api.refusal("POST", `${REBILL}?plan=por`)).toBe("PLAN_NOT_FOUND");
  });

  it("a rebill repairs a limit that was added to a plan by mistake, and removed again", async () => {
    const api = await RebillBench.start();
    await api.put("seats", { max: 5, per: "month" });
    const limits = { seats: { max: 10 } };
    await api.change("PUT", "/v1/plans/pro", { limits });
    await api.assign("pro");
    await api.record("first", 160);
    await api.change("PUT", "/v1/plans/pro", { limits: { ...limits, tokens: { max: 1_000 } } });
    await api.change("PUT", "/v1/plans/pro", { limits });
    expect(await api.rebill()).toMatchObject([{ after: { included: 100, overage: 60 } }]);
  });

  it("at repairs a period that has ended, but is open", async () => {
    const api = await RebillBench.start();
    await api.record("first", 160);
    await api.typo(1_000);
    await api.passTo("2030-02-02T00:00:00Z");
    expect(await api.rebill()).toEqual([]);
    await api.rebill("?at=2030-01-20T00:00:00Z");
    expect(await api.row()).toMatchObject({ overage: 60 });
  });

  it("a rebill reaches more subjects than one entry takes, even those that no URL can name", async () => {
    const api = await RebillBench.start({ lateEvents: undefined, enforce: false });
    const events = Array.from({ length: 250 }, (_, at) => ({
      policy: "tokens",
      subject: `s${at}`,
      by: 101,
      event: "e",
    }));
    await api.ok("POST", "/v1/usage", { events });
    for (const subject of ["", "x".repeat(500)]) await api.check(101, subject);
    await api.typo(1_000);
    expect(await api.rebill()).toHaveLength(252);
    expect(new Set((await api.usage()).map((row) => row["overage"]))).toEqual(new Set([1]));
  });
});

it("after a max that was too low, a rebill returns the credit that usage has spent", async () => {
  const api = await RebillBench.start();
  await api.grant("pack", 50);
  await api.typo(10, () => api.record("during", 120));
  expect(await api.row()).toMatchObject({ included: 70, granted: 50 });
  await api.rebill();
  expect(await api.row()).toMatchObject({ included: 100, granted: 20, overage: 0 });
  expect(await api.grants()).toMatchObject([{ remaining: 30 }]);
});

describe("a rebill leaves out, with the amount to bill or to credit", () => {
  const AT = "?at=2030-01-20T00:00:00Z";
  const overageThenTypo = async (api: RebillBench, meanwhile?: () => Promise<unknown>): Promise<void> => {
    await api.record("first", 160);
    await api.typo(1_000, meanwhile);
  };
  const CASES: Record<string, readonly [amount: number, prepare: (api: RebillBench) => Promise<unknown>]> = {
    closed: [
      60,
      async (api) => {
        await overageThenTypo(api);
        await api.passTo("2030-02-05T00:00:00Z");
      },
    ],
    editedAfterEnd: [
      -80,
      async (api) => {
        await api.typo(10, async () => {
          await api.record("during", 90);
          await api.passTo("2030-02-01T01:00:00Z");
        });
      },
    ],
    reset: [60, (api) => overageThenTypo(api, () => api.change("POST", `${ACME}/reset`))],
    ownChange: [
      10,
      async (api) => {
        await api.setPlan("pro", 150);
        await overageThenTypo(api);
        await api.assign("pro");
        await api.assign(null);
      },
    ],
    expiredGrant: [
      40,
      async (api) => {
        await api.grant("pack", 20, "1h");
        await api.typo(1_000, () => api.record("during", 160));
        await api.passTo("2030-01-25T00:00:00Z");
      },
    ],
    voidedGrant: [
      40,
      async (api) => {
        await api.grant("pack", 20);
        await api.typo(1_000, () => api.record("during", 160));
        await api.ok("DELETE", `${ACME}/grants/pack`);
      },
    ],
    laterPeriod: [
      60,
      async (api) => {
        await api.grant("pack", 20);
        await api.typo(1_000, () => api.record("during", 160));
        await api.passTo("2030-02-01T01:00:00Z");
        await api.record("next", 120);
      },
    ],
    maxOverage: [60, (api) => api.typo(1_000, () => api.check(160))],
  };

  it.for(Object.entries(CASES))("for the reason %s", async ([reason, [amount, prepare]]) => {
    const api = await RebillBench.start();
    await prepare(api);
    const before = [await api.row(), await api.grants()];
    // A caller who gets an amount for a manual line must not also be told to force the rebill.
    const mayForce = amount === 0 && ["ownChange", "voidedGrant"].includes(reason);
    const detail = mayForce ? expect.stringContaining("force") : expect.not.stringContaining("force");
    expect(await api.rebill(AT)).toMatchObject([{ changed: false, leftOut: { reason, amount, detail } }]);
    expect([await api.row(), await api.grants()]).toEqual(before);
    const forced = await api.ok("POST", `${ACME}/rebill${AT}&force=true`);
    expect(forced["changed"]).toBe(["ownChange", "voidedGrant", "maxOverage"].includes(reason));
  });

  it("a period that a late change of plan has cut", async () => {
    const api = await RebillBench.start();
    await api.setPlan("pro", 100);
    await api.record("first", 160);
    await api.typo(1_000);
    await api.passTo("2030-01-26T00:00:00Z");
    const start = "2030-01-25T00:00:00Z";
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: start, asOf: start, newPeriod: true });
    expect(await api.rebill(AT)).toMatchObject([{ leftOut: { reason: "fragments", amount: 60 } }]);
  });

  it("a blocked subject, even if it is named", async () => {
    const api = await RebillBench.start();
    await api.record("first", 60);
    await api.change("PUT", ACME, { max: 0 });
    expect(await api.ok("POST", `${ACME}/rebill?force=true`)).toMatchObject({
      leftOut: { reason: "blocked", amount: 0 },
    });
  });
});

describe("a change of plan", () => {
  it("that has written off overage and is taken back shows in aboveLimit, and only a forced rebill bills it", async () => {
    const api = await RebillBench.start();
    await api.setPlan("pro", 1_000);
    await api.record("first", 160);
    await api.assign("pro");
    await api.record("during", 200);
    expect(await api.assign(null)).toEqual(["INCLUDED_ABOVE_LIMIT"]);
    expect(await api.row()).toMatchObject({ included: 360, aboveLimit: 260 });
    expect(await api.rebill()).toMatchObject([{ leftOut: { reason: "ownChange", amount: 0 } }]);
    expect(await api.ok("POST", `${ACME}/rebill?force=true`)).toMatchObject({
      largerLimit: 1_000,
      after: { overage: 260 },
    });
    expect(await api.row()).not.toHaveProperty("aboveLimit");
    expect(await api.rebill()).toEqual([]);
  });

  it("that has written nothing off is no reason for a warning or a rebill", async () => {
    const api = await RebillBench.start({ notifyAt: [50] });
    await api.setPlan("pro", 1_000);
    await api.record("first", 60);
    await api.assign("pro");
    await api.record("during", 200);
    expect(await api.assign(null)).toEqual([]);
    expect(await api.rebill()).toEqual([]);
  });

  it.for([false, true])(
    "away from a larger plan keeps that plan's usage included after the plan is deleted (backdated: %s)",
    async (isBackdated) => {
      const api = await RebillBench.start();
      await api.setPlan("legacy", 5_000);
      await api.setPlan("pro", 1_000);
      await api.change("PATCH", "/v1/subjects/acme", { plan: "legacy", asOf: "2029-12-01T00:00:00Z" });
      await api.record("first", 3_000);
      const asOf = isBackdated ? "2029-12-20T00:00:00Z" : undefined;
      await api.change("PATCH", "/v1/subjects/acme", { plan: "pro", asOf });
      const row = await api.row();
      await api.change("DELETE", "/v1/plans/legacy");
      expect((await api.row())?.["aboveLimit"]).toBe(row?.["aboveLimit"]);
      for (const max of [10_000, 1_000]) await api.setPlan("pro", max);
      expect(await api.rebill("?plan=pro")).toMatchObject([{ leftOut: { reason: "ownChange" } }]);
      expect(await api.row()).toMatchObject({ included: 3_000, overage: 0 });
    },
  );
});

it("a forced rebill bills what a voided grant has paid, even below the draw of another grant", async () => {
  const api = await RebillBench.start();
  await api.grant("wrong", 30);
  await api.grant("right", 40);
  await api.record("first", 150);
  await api.ok("DELETE", `${ACME}/grants/wrong`);
  expect(await api.ok("POST", `${ACME}/rebill`)).toMatchObject({ changed: false });
  expect(await api.ok("POST", `${ACME}/rebill?force=true`)).toMatchObject({
    voided: 30,
    after: { included: 100, granted: 40, overage: 10 },
  });
  expect(await api.ok("POST", `${ACME}/rebill?force=true`)).toMatchObject({ changed: false });
});

it("a rebill needs periods, usage and a valid cursor", async () => {
  const api = await RebillBench.start();
  await api.put("api", { max: 5, window: "1m" });
  expect(await api.refusal("POST", "/v1/policies/api/rebill")).toBe("POLICY_CONFLICT");
  expect(await api.refusal("POST", "/v1/policies/none/rebill")).toBe("POLICY_NOT_FOUND");
  expect(await api.refusal("POST", `${ACME}/rebill`)).toBe("COUNTER_NOT_FOUND");
  expect(await api.refusal("POST", `${REBILL}?cursor=abc`)).toBe("INVALID_QUERY");
});

it("a rebill lists an upgraded subject within its new plan only if the typo may have saved its credit", async () => {
  const api = await RebillBench.start();
  await api.setPlan("pro", 500);
  const usage = { saved: 120, small: 80, "no-grant": 120 };
  for (const subject of ["saved", "small"])
    await api.put(`tokens/subjects/${subject}/grants/pack`, { amount: 50 });
  await api.typo(200, async () => {
    for (const [subject, by] of Object.entries(usage)) await api.record("e", by, { subject });
  });
  for (const subject of Object.keys(usage)) await api.assign("pro", subject);
  expect(await api.rebill()).toMatchObject([
    { subject: "saved", changed: false, leftOut: { reason: "ownChange", amount: 0 } },
  ]);
});

it.for([50, 5_000])(
  "a rebill does not list a new customer with a grant, whose usage fits its plan, after a typo of %i in that plan",
  async (typo) => {
    const api = await RebillBench.start();
    await api.setPlan("pro", 500);
    await api.assign("pro");
    await api.grant("welcome", 50);
    await api.record("e", 200);
    for (const max of [typo, 500]) await api.setPlan("pro", max);
    expect(await api.rebill()).toEqual([]);
  },
);

it("a rebill needs the customers permission for all that it can change", async () => {
  const api = await RebillBench.start();
  await api.record("first", 1);
  const tokens = await api.tokens(
    { customers: ["tokens:"] },
    { customers: ["tokens:acme:"] },
    { read: ["tokens:"] },
    { customers: ["api:"] },
  );
  expect(await api.statuses(tokens, "POST", `${REBILL}?dryRun=true`)).toEqual([200, 403, 403, 403]);
  expect(await api.statuses(tokens, "POST", `${ACME}/rebill`)).toEqual([200, 200, 403, 403]);
  expect(await api.statuses(tokens, "GET", "/v1/policies/tokens/write-off?max=5")).toEqual([
    200, 403, 200, 403,
  ]);
});

it("an edit that restores an earlier max of a policy, a plan or an override warns, also in a dry run", async () => {
  const api = await RebillBench.start();
  const edits = [
    (max: number) => api.setMax(max),
    (max: number) => api.setPlan("pro", max),
    (max: number) => api.change("PUT", ACME, { max }),
  ];
  for (const edit of edits) {
    const warnings: string[][] = [];
    for (const max of [100, 1_000, 2_000, 100, 100]) warnings.push(await edit(max));
    expect(warnings).toEqual([[], [], [], ["MAX_RESTORED"], []]);
  }
  expect(await api.change("PATCH", "/v1/policies/tokens?dryRun=true", { max: 1_000 })).toEqual([
    "MAX_RESTORED",
  ]);
  await api.passTo("2030-04-01T00:00:00Z");
  expect(await api.setMax(1_000)).toEqual([]);
});

it("the write-off of a new max is the overage that the edit then includes", async () => {
  const api = await RebillBench.start();
  await api.setPlan("pro", 200);
  await api.assign("pro", "planned");
  await api.ok("PUT", "/v1/policies/tokens/subjects/own", { max: 10 });
  for (const [subject, by] of Object.entries({ a: 130, b: 400, c: 50, planned: 260, own: 40 }))
    await api.record("first", by, { subject });
  const writeOff = (query: string) => api.get(`/v1/policies/tokens/write-off?${query}`);
  expect(await writeOff("max=150")).toEqual({ subjects: 2, amount: 80 });
  expect(await writeOff("max=50")).toEqual({ subjects: 0, amount: 0 });
  expect(await writeOff("max=999&plan=pro")).toEqual({ subjects: 1, amount: 60 });
  expect(await writeOff("max=15&subject=own")).toEqual({ subjects: 1, amount: 5 });
  expect(await writeOff("subject=own")).toEqual({ subjects: 1, amount: 30 });
  for (const query of ["", "max=-1", "max=1e3", "max=9223372036854775808", "max=1&plan=pro&subject=a"])
    expect(await api.refusal("GET", `/v1/policies/tokens/write-off?${query}`)).toBe("INVALID_QUERY");
  const sumOverage = async () => (await api.usage()).reduce((sum, row) => sum + Number(row["overage"]), 0);
  const before = await sumOverage();
  await api.setMax(150);
  expect(before - (await sumOverage())).toBe(80);
});
