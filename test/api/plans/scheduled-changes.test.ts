import { beforeEach, describe, expect, it } from "vitest";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

/** Such as "01-10T10:00", in 2030. */
const at = (time: string): string => `2030-${time}:00.000Z`;
const SUBSCRIBED = { plan: "small", anchor: at("01-10T12:00"), newPeriod: true, asOf: at("01-10T12:00") };

let api: UsageBench;
const assign = (body: object): Promise<Fields> => api.ok("PATCH", "/v1/subjects/acme", body);
const check = (cost: number): Promise<Fields> => api.limit({ policy: "tokens", subject: "acme", cost });

beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 5, per: "month", lateEvents: "3d" });
  for (const [name, max] of Object.entries({ small: 100, pro: 1_000 }))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  await assign(SUBSCRIBED);
  await check(100);
  return () => api.service.telemetry.close();
});

describe("a scheduled plan change with newPeriod and an unchanged billing anchor", () => {
  const next = { plan: "pro", from: at("01-20T00:00"), anchor: SUBSCRIBED.anchor, newPeriod: true };

  it.for(["01-11T00:00", "01-21T00:00"])(
    "raises the limit on 01-20 but keeps the period's usage, if the request that schedules it arrives at %s",
    async (time) => {
      await api.passTo(at(time));
      await assign({ ...SUBSCRIBED, next });
      await api.passTo(at("01-22T00:00"));
      expect(await check(0)).toMatchObject({ used: 100, remaining: 900 });
    },
  );

  it("can be scheduled and withdrawn 33 times without reaching the limit of 32 anchor changes", async () => {
    for (let round = 0; round < 33; round++) {
      await assign({ ...SUBSCRIBED, next });
      await assign({ ...SUBSCRIBED, next: null });
    }
    expect(await assign({ plan: "pro", anchor: "2030-01-15" })).toMatchObject({ anchor: "2030-01-15" });
  });

  it("starts a new period with zero usage if that anchor equals the time for which the change is scheduled", async () => {
    const anchor = next.from;
    await assign({ plan: "small", anchor, next: { ...next, anchor } });
    await api.passTo(at("01-22T00:00"));
    expect(await check(0)).toMatchObject({ used: 0, remaining: 1_000 });
  });
});

describe("a scheduled plan change whose time has already passed", () => {
  it("applies retroactively from its scheduled time if the request is backdated (asOf), even if it names no current plan", async () => {
    await api.record("large", 500);
    await api.passTo(at("02-11T00:00"));
    await assign({ next: { plan: "pro", from: at("01-14T00:00") }, asOf: at("01-12T00:00") });
    const plans = [{ plan: "small" }, { plan: "pro", from: at("01-14T00:00") }];
    expect(await api.usage("&period=previous")).toMatchObject([{ used: 600, overage: 0, plans }]);
  });

  it("gets changed: true when it is first sent, and changed: false when it is repeated", async () => {
    const from = at("01-20T00:00");
    const trial = { ...SUBSCRIBED, next: { plan: "pro", from, anchor: from, newPeriod: true } };
    await api.passTo(at("01-21T00:00"));
    expect(await assign(trial)).toMatchObject({ plan: "pro", changed: true });
    expect(await assign(trial)).toMatchObject({ plan: "pro", changed: false });
  });
});
