/** A late webhook ends January on the 20th. The usage since then has spilled, and exceeds the new plan. */

import { describe, expect, it, onTestFinished } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const at = (time: string): string => `2030-01-${time}:00.000Z`;

const PERIODS = {
  "has an event that is dated ahead": {
    lateEvents: "1h",
    closesAt: "20T11:05",
    includedInVersion11: 151,
    prepare: (api: UsageBench) => api.record("ahead", 1, { at: at("21T09:00") }),
  },
  "began as a counter without a stored period": {
    lateEvents: "3d",
    closesAt: "23T10:05",
    includedInVersion11: 150,
    prepare: (api: UsageBench) => api.increment("tokens:acme", { by: 1, per: "month" }),
  },
};

describe.each(Object.entries(PERIODS))("a period that %s, and that a late webhook has ended", (_, period) => {
  async function start(clusterVersion?: number) {
    const api = new UsageBench();
    onTestFinished(() => api.service.telemetry.close());
    if (clusterVersion !== undefined) api.service.logVersion = clusterVersion;
    await api.put("tokens", { max: 0, per: "month", lateEvents: period.lateEvents });
    const setMax = (max: number) => api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max } } });
    await setMax(100);
    await api.passTo(at("20T10:02"));
    await period.prepare(api);
    await api.record("spilled", 150, { at: at("20T10:02") });
    await api.passTo(at("20T10:05"));
    const asOf = at("20T10:00");
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: asOf, asOf, newPeriod: true });
    return {
      api,
      read: async () => (await api.usage("&since=2029-01-01T00:00:00Z"))[0],
      /** Raises the plan this many minutes after the period's closing. */
      async raise(minutes: number) {
        await api.passTo(new Date(Date.parse(at(period.closesAt)) + minutes * 60_000).toISOString());
        await setMax(1_000);
      },
    };
  }

  it("loses its overage to a raise of the plan before it closes", async () => {
    const { read, raise } = await start();
    await raise(-1);
    expect(await read()).toMatchObject({ closed: false, used: 151, overage: 0 });
  });

  it("keeps its invoice if the plan is raised after it has closed", async () => {
    const { read, raise } = await start();
    const { used, included, overage } = (await read()) ?? {};
    expect(overage).toBeGreaterThan(0);
    await raise(1);
    expect(await read()).toMatchObject({ closed: true, used, included, overage });
  });

  it("still has its spilled usage covered after closing by the rules of cluster version 11, until the upgrade", async () => {
    const { api, read, raise } = await start(11);
    const { included, overage } = (await read()) ?? {};
    await raise(1);
    expect(await read()).toMatchObject({ closed: true, included: period.includedInVersion11 });
    api.service.logVersion = 12;
    expect(await read()).toMatchObject({ included, overage });
  });
});
