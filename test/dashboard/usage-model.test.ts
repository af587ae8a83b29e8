/** The reads and writes behind the pages of a subject, against the real API in memory. */

import { describe, expect, it } from "vitest";
import { layOut } from "../../src/dashboard/counters/bar-layout.ts";
import { findCurrentKey, findQuota } from "../../src/dashboard/counters/current-period.ts";
import { findSeries, historyRange, parseSelection, splitKey } from "../../src/dashboard/counters/periods.ts";
import { fillForm, saveOverride } from "../../src/dashboard/limits/override-form.ts";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";

const seesAll = (): boolean => true;
const AUCKLAND = "Pacific/Auckland";

/** The clock of a node's front end agrees with the cluster time. */
function setTime({ service }: MemoryCluster, timestamp: string): void {
  service.time = Date.parse(timestamp);
  service.about = { ...service.about, clockAheadMs: Date.now() - service.time };
}

describe("the lookup of a counter's quota", () => {
  it("uses the subject's own billing anchor and time zone, in this period and the next", async () => {
    const cluster = memoryCluster();
    const { client } = cluster;
    const subject = "a:b%<i>";
    const base = "tokens:a%3Ab%25<i>";
    await client.policies.put("tokens", { max: 100, per: "month", zone: "Europe/Berlin" });
    await client.policies.override("tokens", subject, { max: 500, anchor: "2030-01-12", zone: AUCKLAND });
    await client.limit({ policy: "tokens", subject, cost: 70 });
    expect(await findQuota(client, base, seesAll, {})).toMatchObject({
      ...{
        subject,
        key: `${base}:2030-02@12T000000`,
        zone: AUCKLAND,
        usage: { limit: 500n, remaining: 430n },
      },
      period: { per: "month", anchor: "12T000000" },
    });
    setTime(cluster, "2030-03-11T11:00:00Z");
    expect(await findQuota(client, base, seesAll, {})).toMatchObject({
      key: `${base}:2030-03@12T000000`,
      usage: { remaining: 500n },
    });
    expect((await findQuota(client, "tokens:other", seesAll, {}))?.zone).toBe("Europe/Berlin");
  });

  it.each([
    ["that is a policy name without a subject", "tokens"],
    ["whose prefix is not a policy", "stock:apples"],
    ["whose policy has a window instead of a calendar period", "window:acme"],
    ["whose subject has an unescaped colon", "tokens:a:b"],
    ["whose subject has a malformed percent escape", "tokens:50%"],
    ["whose subject has a needless percent escape", "tokens:%41"],
    ["whose subject is two dots", "tokens:.."],
  ])("finds no quota for a key %s", async (_, base) => {
    const { client } = memoryCluster();
    await client.policies.put("tokens", { max: 100, per: "day" });
    await client.policies.put("window", { max: 100, window: "1m" });
    expect(await findQuota(client, base, seesAll, {})).toBeNull();
    expect(await findQuota(client, base, (prefix) => prefix === `${base}:`, {})).toBeNull();
  });

  it("makes the chart end with the subject's current period even if the token may not read the policy's time zone", async () => {
    const cluster = memoryCluster();
    setTime(cluster, "2030-03-10T12:15:00Z");
    await cluster.client.policies.put("tokens", { max: 100, per: "day", zone: AUCKLAND });
    await cluster.client.limit({ policy: "tokens", subject: "acme", cost: 7 });
    const { token } = await cluster.client.createToken("acme", { read: ["tokens:acme:"] });
    await cluster.client.setAccess({});
    const client = cluster.connect({ token });
    const maySee = (prefix: string): boolean => prefix.startsWith("tokens:acme:");
    const quota = (await findQuota(client, "tokens:acme", maySee, {})) ?? undefined;
    expect(quota).toMatchObject({ key: "tokens:acme:2030-03-11", zone: undefined, usage: { limit: 100n } });
    const { periods } = await client.history("tokens:acme", { per: "day", last: 7 });
    expect(periods.at(-1)).toMatchObject({ period: "2030-03-11", value: 7n });
  });

  it("fails while the cluster has no leader, so that the page does not guess the period", async () => {
    const cluster = memoryCluster();
    cluster.intercept = async () => Response.json({ code: "NO_LEADER" }, { status: 503 });
    await expect(findQuota(cluster.client, "a:b", seesAll, { timeoutMs: 100 })).rejects.toMatchObject({
      outcome: "not-applied",
    });
  }, 30_000);
});

describe("the dashboard's choice of period for a per-period counter that has no quota policy", () => {
  it("uses today's date in the chosen time zone for the current key, even if the chart shows a range in the past", async () => {
    const cluster = memoryCluster();
    const selection = { per: "day", zone: AUCKLAND, from: "2020-01-01", to: "2020-01-31" } as const;
    setTime(cluster, "2030-03-10T10:00:00Z");
    expect(await findCurrentKey(cluster.client, "visits", selection, {})).toBe("visits:2030-03-10");
    setTime(cluster, "2030-03-10T12:00:00Z");
    expect(await findCurrentKey(cluster.client, "visits", selection, {})).toBe("visits:2030-03-11");
  });

  it.each([
    ["week", "2029-12-30T23:30:00+13:00", AUCKLAND],
    ["week", "2029-07-02", "America/New_York"],
    ["month", "2029-05-31T09:30:00+02:00", "Europe/Berlin"],
    ["year", "2028-02-29", AUCKLAND],
    // In 2024, the clocks skipped this time.
    ["year", "2028-03-31T02:30:00+02:00", "Europe/Berlin"],
  ] as const)(
    "charts the period that holds the increment, for a per-%s counter with the billing anchor %s",
    async (per, anchor, zone) => {
      const { client, service } = memoryCluster();
      const { key } = await client.increment("a", { per, anchor, zone, by: 3, at: new Date(service.time) });
      const [own] = await findSeries(client, "a", {});
      expect(own).toEqual(splitKey(key).period);
      const selection = parseSelection(new URLSearchParams(), { own, zone, nowMs: 0 }) ?? expect.fail();
      const { periods } = await client.history("a", historyRange(selection));
      const counted = periods.find(({ value }) => value === 3n);
      expect(`a:${counted?.period}`).toBe(key);
      expect(Math.abs(Date.parse(counted?.start ?? "") - (own?.localMs ?? 0))).toBeLessThan(4 * 86_400_000);
    },
  );
});

describe("the amount that reservations hold, in a counter's bar chart,", () => {
  const layOutOne = (value: bigint, held: bigint) => layOut([{ period: "2030", value, held }]);

  it("is drawn as the top quarter of the bar if 25 of a value of 100 are held", () => {
    const { bars, heldBars } = layOutOne(100n, 25n);
    expect([bars, heldBars]).toEqual([["M0.12 100v-100h0.76v100z"], "M0.12 25v-25h0.76v25z"]);
  });

  it("is drawn above the bar, with the axis extended to fit, if the held amount is negative", () => {
    const { ticks, heldBars } = layOutOne(50n, -50n);
    expect([ticks.at(-1), heldBars]).toEqual([100, "M0.12 0v50h0.76v-50z"]);
  });
});

describe("saving a subject's policy override", () => {
  const target = { policy: "tokens", subject: "acme" };

  it("keeps a concurrent change to the fields that the user did not edit", async () => {
    const { client } = memoryCluster();
    const read = async (): Promise<unknown> => (await client.policies.subject("tokens", "acme")).override;
    await client.policies.put("tokens", { max: 100, per: "month" });
    const stored = fillForm({ max: 200n, anchor: "2030-01-05" });
    await client.policies.override("tokens", "acme", { max: 300, anchor: "2030-01-05", enforce: false });
    await saveOverride(client, target, { stored, texts: { ...stored, anchor: "", zone: AUCKLAND } });
    expect(await read()).toEqual({ max: 300n, enforce: false, zone: AUCKLAND });
  });

  it("succeeds and keeps the new limit if the same form is submitted twice, as after a lost response", async () => {
    const { client } = memoryCluster();
    await client.policies.put("tokens", { max: 100, per: "month" });
    const stored = fillForm(undefined);
    const form = { stored, texts: { ...stored, max: "5,000" } };
    await saveOverride(client, target, form);
    await saveOverride(client, target, form);
    expect((await client.policies.subject("tokens", "acme")).limit).toBe(5_000n);
  });
});
