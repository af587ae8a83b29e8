/** The time starts on 10 January 2030. With `keepEvents` of 60 days, January drops its events on 2 April. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const POLICY = "/v1/policies/tokens";
const STATEMENT = "/v1/counters/tokens:acme:2030-01/events";
const MONTHLY = { max: 100, per: "month" };
const KEPT = { lateEvents: "3d", keepEvents: "60d" };
const at = (day: string): string => `2030-${day}T00:00:00.000Z`;
const codes = ({ warnings = [] }: Fields): unknown[] => (warnings as Fields[]).map(({ code }) => code);

/** acme has 12 events of 20 in January, each with its own label, and a grant of 50. */
async function startWithJanuary(policy: object): Promise<CreditBench> {
  const api = await CreditBench.start(policy);
  await api.grant("g", 50);
  const events = Array.from({ length: 12 }, (_, number) => ({
    policy: "tokens",
    subject: "acme",
    event: `e${number}`,
    by: 20,
    label: `model-${number}`,
    at: at(`01-0${1 + (number % 9)}`),
  }));
  await api.ok("POST", "/v1/usage", { events });
  return api;
}

describe("the field keepEvents", () => {
  it("needs lateEvents, and must exceed it by one and a half periods", async () => {
    const api = await CreditBench.start({ lateEvents: "3d", keepEvents: "51d" });
    const refusals = [
      await api.send("PUT", "/v1/policies/other", { ...MONTHLY, keepEvents: "90d" }),
      await api.send("PUT", POLICY, { ...MONTHLY, keepEvents: "50d" }),
      await api.send("PUT", POLICY, { ...MONTHLY, lateEvents: null }),
      await api.send("PATCH", POLICY, { lateEvents: "4d" }),
    ];
    expect(refusals.map(({ status }) => status)).toEqual([400, 400, 400, 409]);
  });

  it("stays if a PUT omits it, and is removed by null", async () => {
    const api = await CreditBench.start(KEPT);
    expect(await api.put("tokens", MONTHLY)).toMatchObject({ ...KEPT, changed: false });
    expect(await api.put("tokens", { ...MONTHLY, keepEvents: "70d" })).toMatchObject({ keepEvents: "70d" });
    expect(await api.put("tokens", { ...MONTHLY, keepEvents: null })).not.toHaveProperty("keepEvents");
  });

  it("can be null in a PUT in cluster version 12", async () => {
    const api = await CreditBench.start();
    api.service.logVersion = 12;
    expect(await api.put("tokens", { ...MONTHLY, max: 5, keepEvents: null })).toMatchObject({ max: 5 });
  });

  it("gets the warning KEEP_EVENTS_CHANGED if it is set or lowered in a policy that may have periods", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    for (const keepEvents of ["90d", "60d"])
      expect(codes(await api.patch("tokens", { keepEvents }))).toEqual(["KEEP_EVENTS_CHANGED"]);
    for (const keepEvents of ["60d", "90d", null])
      expect(codes(await api.patch("tokens", { keepEvents }))).toEqual([]);
    expect(codes(await api.put("other", { ...MONTHLY, ...KEPT }))).toEqual([]);
  });
});

describe("a period that has dropped its events", () => {
  it("has the same usage row and parts as before", async () => {
    const api = await startWithJanuary(KEPT);
    const readRows = (): Promise<unknown[]> =>
      Promise.all(
        ["label", "day"].map(
          async (by) =>
            (await api.get(`/v1/usage?policy=tokens&closedFrom=${at("01-01")}&groupBy=${by}`))["usage"],
        ),
      );
    await api.passTo(at("04-01"));
    const before = await readRows();
    expect(before).toMatchObject(Array(2).fill([{ used: 240, granted: 50, overage: 90 }]));
    await api.passTo(at("04-02"));
    expect(await api.get(STATEMENT)).toMatchObject({
      recorded: 240,
      unexplained: 0,
      count: 12,
      dropped: 12,
      events: [],
    });
    expect(await api.get(`${STATEMENT}?event=e1`)).toMatchObject({ state: "unknown" });
    expect(await readRows()).toEqual(before);
  });

  it("reports a redelivery as tooLate and expired, even with ifClosed", async () => {
    const api = await startWithJanuary(KEPT);
    await api.passTo(at("04-02"));
    const event = {
      policy: "tokens",
      subject: "acme",
      event: "e1",
      by: 20,
      at: at("01-02"),
      ifClosed: "current",
    };
    const { results } = await api.ok("POST", "/v1/usage", { events: [event] });
    expect(results).toMatchObject([{ status: "tooLate", expired: true }]);
  });

  it("is left alone by a rebill and by a backdated grant, like any closed period", async () => {
    const [dropping, keeping] = await Promise.all(
      [KEPT, { lateEvents: "3d" }].map(async (policy) => {
        const api = await startWithJanuary(policy);
        await api.passTo(at("04-02"));
        await api.patch("tokens", { max: 500 });
        const rebill = await api.send("POST", `${ACME}/rebill?at=${at("01-15")}`);
        const grant = await api.send("PUT", `${ACME}/grants/late`, { amount: 50, asOf: at("01-05") });
        const { usage } = await api.get(`/v1/usage?policy=tokens&closedFrom=${at("01-01")}`);
        return { statuses: [rebill.status, grant.status], usage };
      }),
    );
    expect(dropping).toEqual(keeping);
    expect(dropping?.usage).toMatchObject([{ granted: 50, overage: 90 }]);
  });
});

describe("applying a policy's keepEvents", () => {
  it("drops the overdue events, as its dry run has said, and shows in the history of changes", async () => {
    const api = await startWithJanuary({ lateEvents: "3d" });
    await api.passTo(at("04-10"));
    await api.record("april", 5);
    await api.patch("tokens", { keepEvents: "60d" });
    const changes = { updated: 1, removed: 0, dropped: 1 };
    expect(await api.ok("POST", `${POLICY}/apply-expiry?dryRun=true`)).toEqual(changes);
    expect(await api.ok("POST", `${POLICY}/apply-expiry`)).toEqual(changes);
    await api.passTo(at("04-11"));
    expect(await api.get(STATEMENT)).toMatchObject({ dropped: 12 });
    expect((await api.get("/v1/changes?policy=tokens&limit=2"))["changes"]).toMatchObject([
      { kind: "appliedExpiry", after: changes },
      { kind: "policy", after: { keepEvents: "60d" } },
    ]);
  });
});
