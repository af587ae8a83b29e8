/** `newPeriod` cannot end a period before an event that is dated ahead. Later changes must leave that period's overage due. */

import { beforeEach, describe, expect, it } from "vitest";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const REQUESTED_AT = Date.parse("2030-01-20T10:00:00Z");
const at = (seconds: number): string => new Date(REQUESTED_AT + seconds * 1_000).toISOString();
const PATH = "/v1/subjects/acme";
const OVERRIDE = "/v1/policies/tokens/subjects/acme";
const END = at(4.001);
const ENDED = { end: END, limit: 100, used: 300, overage: 200 };

let api: UsageBench;
const assign = (body: object): Promise<Fields> => api.ok("PATCH", PATH, body);

/** Returns the usage rows once the next period has begun. */
async function readRows(): Promise<Fields[]> {
  await api.passTo(at(600));
  await api.record("later", 1);
  return await api.usage("&since=2030-01-01T00:00:00Z");
}

beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  for (const [name, max] of Object.entries({ tiny: 50, free: 100, pro: 1_000, team: 5_000 }))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  await api.passTo(at(-3_600));
  await assign({ plan: "free" });
  await api.passTo(at(0));
  return () => api.service.telemetry.close();
});

describe.for([
  ["an upgrade", PATH, { plan: "pro" }],
  ["the same plan", PATH, { plan: "free" }],
  ["an override", OVERRIDE, {}],
] as const)("after newPeriod with %s and an event 4 s ahead", ([, path, fields]) => {
  beforeEach(async () => {
    await api.record("ahead", 300, { at: at(4) });
    await api.ok("PATCH", path, { ...fields, anchor: at(0), newPeriod: true });
  });

  it.for([
    ["without asOf, in the same ms", 0, {}],
    ["without asOf", 1, {}],
    ["that arrives before the end", 2, { asOf: at(1) }],
    ["that arrives after the end", 60, { asOf: at(1) }],
    [
      "with a scheduled change that is due",
      2,
      { asOf: at(1), plan: undefined, next: { plan: "team", from: at(1) } },
    ],
  ] as const)("an assignment %s starts with the next period", async ([, arrival, body]) => {
    await api.passTo(at(arrival));
    expect(await assign({ plan: "team", ...body })).toMatchObject({ plan: "team", changed: true });
    expect(await readRows()).toMatchObject([
      { ...ENDED, plans: [{ plan: null }, { plan: "free" }] },
      { start: END, limit: 5_000, plans: [{ plan: "team" }] },
    ]);
  });

  it.for([3, 60])(
    "two assignments that arrive in reverse order after %i s end with the later plan",
    async (arrival) => {
      await api.passTo(at(arrival));
      await assign({ plan: "team", asOf: at(2) });
      expect(await assign({ plan: "tiny", asOf: at(1) })).toMatchObject({
        plan: "team",
        warnings: [{ code: "OUTDATED_CHANGE" }],
      });
      expect(await readRows()).toMatchObject([ENDED, { limit: 5_000, plans: [{ plan: "team" }] }]);
    },
  );

  it("a raised override starts with the next period", async () => {
    await api.passTo(at(1));
    await api.ok("PATCH", OVERRIDE, { max: 7_000 });
    expect(await readRows()).toMatchObject([ENDED, { limit: 7_000 }]);
  });

  it("an upgrade that is dated before the request covers the overage", async () => {
    await api.passTo(at(1));
    await assign({ plan: "team", asOf: at(-1) });
    expect((await readRows())[0]).toMatchObject({ end: END, limit: 5_000, overage: 0 });
  });
});

describe("after an upgrade with newPeriod", () => {
  async function upgrade(eventAt: string): Promise<void> {
    await api.record("ahead", 300, { at: eventAt });
    await assign({ plan: "pro", anchor: at(0), newPeriod: true });
    await api.passTo(at(1));
  }

  it("an outdated request does not move the upgrade into the ended period", async () => {
    await upgrade(at(4));
    await assign({ plan: "free", asOf: at(-60) });
    expect(await readRows()).toMatchObject([ENDED, { limit: 1_000 }]);
  });

  it("a second newPeriod request leaves the overage", async () => {
    await upgrade(at(4));
    await assign({ plan: "team", anchor: at(1), newPeriod: true });
    expect(await readRows()).toMatchObject([ENDED, { limit: 5_000 }]);
  });

  it("an assignment does not wait for an event that is an hour ahead", async () => {
    await upgrade(at(3_600));
    await assign({ plan: "team" });
    await api.passTo(at(2));
    expect(await api.limit({ policy: "tokens", subject: "acme", cost: 4_000 })).toMatchObject({
      allowed: true,
    });
  });

  it("an assignment covers the ended period's overage before cluster version 13", async () => {
    api.service.logVersion = 12;
    await upgrade(at(4));
    await assign({ plan: "pro", asOf: at(1) });
    expect((await readRows())[0]).toMatchObject({ end: END, overage: 0 });
  });
});
