/** An LLM platform caps a customer, its projects and its keys, on a real node that is killed and restarted. */

import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../../chaos/index.ts";
import { DAY_MS } from "../../../src/base/index.ts";
import { sendOnce } from "../../e2e/stored-data.ts";
import { until } from "../../support/until.ts";

/** The fields of the responses that this journey reads. */
interface Body {
  readonly [field: string]: unknown;
  readonly allowed: boolean;
  readonly retryAfterMs: number;
  readonly limits: readonly [unknown, { readonly key: string; readonly at: string }];
  readonly budgets: readonly { readonly name: string }[];
  readonly usage: readonly [
    { readonly parts: readonly { readonly label: string | null; readonly used: number }[] },
  ];
}

const ago = (ms: number): string => new Date(Date.now() - ms).toISOString();
const web = (key: string) => ({ model: "large", project: "web", key });

class Platform {
  readonly cluster: ProcessCluster;

  constructor(cluster: ProcessCluster) {
    this.cluster = cluster;
  }

  static async start(): Promise<Platform> {
    const flags = ["--new-cluster"];
    const platform = new Platform(await ProcessCluster.start({ size: 1, launch: () => ({ flags }) }));
    flags.pop();
    onTestFinished(() => platform.cluster.stop());
    await platform.ok("PUT /v1/policies/rpm", { max: 100_000, window: "1m", algorithm: "sliding" });
    const spend = { max: 1_000, per: "month", lateEvents: "3d", labels: ["project", "key"] };
    await platform.ok("PUT /v1/policies/spend", spend);
    await platform.ok("PUT /v1/plans/pro", { limits: { spend: { max: 1_000, enforce: false } } });
    const anchor = ago(10 * DAY_MS);
    await platform.ok("PATCH /v1/subjects/acme", { plan: "pro", anchor, asOf: anchor });
    return platform;
  }

  async ok(route: string, body?: object): Promise<Body> {
    const reply = await sendOnce(this.cluster.node("n1").url, route, body);
    expect(reply, route).toMatchObject({ status: 200 });
    return reply.body as Body;
  }

  putBudget(subject: string, name: string, body: object): Promise<Body> {
    return this.ok(`PUT /v1/policies/spend/subjects/${subject}/budgets/${name}`, body);
  }

  async budgets(subject: string = "acme"): Promise<Record<string, unknown>> {
    const { budgets } = await this.ok(`GET /v1/policies/spend/subjects/${subject}/budgets`);
    return Object.fromEntries(budgets.map((budget) => [budget.name, budget]));
  }

  reserve(event: string, cost: number, labels: object, others: object = {}): Promise<Body> {
    const limits = [{ policy: "rpm" }, { policy: "spend", cost }];
    return this.ok("POST /v1/limit", { subject: "acme", event, hold: "30m", labels, limits, ...others });
  }

  record(event: string, by: number, others: object = {}): Promise<Body> {
    return this.ok("POST /v1/usage", { policy: "spend", subject: "acme", event, by, ...others });
  }

  async parts(name: string): Promise<Record<string, number>> {
    const { usage } = await this.ok(`GET /v1/usage?policy=spend&subject=acme&groupBy=labels.${name}`);
    return Object.fromEntries(usage[0].parts.map(({ label, used }) => [label, used]));
  }
}

it("exactly 50 of 300 concurrent reservations fit a project's budget, survive restarts, and are settled by their labels", async () => {
  const platform = await Platform.start();
  const { cluster } = platform;
  await platform.record("bare", 7, { labels: { project: null, key: null } });
  await platform.record("early", 100, { labels: web("k1") });
  await platform.putBudget("acme", "total", { max: 2_000 });
  await platform.putBudget("acme", "project=web", { max: 600 });
  await platform.putBudget("acme", "key=k1", { max: 300 });

  const calls = await Promise.all(
    Array.from({ length: 300 }, (_, at) => platform.reserve(`c${at}`, 10, web(`k${1 + (at % 2)}`))),
  );
  const allowed = [...calls.keys()].filter((at) => calls[at]?.allowed);
  expect(allowed).toHaveLength(50);
  expect(allowed.filter((at) => at % 2 === 0).length).toBeLessThanOrEqual(20);
  const refusals = calls.filter((call) => !call.allowed);
  expect(
    refusals.filter(({ remaining, retryAfterMs }) => remaining !== 0 || retryAfterMs > 1_800_000),
  ).toEqual([]);

  const before = await platform.budgets();
  expect(before).toMatchObject({ "project=web": { used: 100, held: 500 }, total: { used: 107, held: 500 } });
  for (const stop of ["kill", "terminate"] as const) {
    await cluster[stop]("n1");
    await cluster.startNode("n1");
    expect(await platform.budgets()).toEqual(before);
    expect(await platform.reserve("after", 1, web("k2"))).toMatchObject({ allowed: false });
  }

  const { key = "", at } = calls.find((call) => call.allowed)?.limits[1] ?? {};
  const counter = `/v1/counters/${encodeURIComponent(key)}`;
  await platform.ok(`POST ${counter}/release`, { event: `c${allowed.pop()}` });
  await platform.ok(`POST ${counter}/confirm`, { event: `c${allowed.pop()}`, by: 4 });
  const settle = (call: number, others: object) =>
    platform.record(`c${call}`, 6, { at, labels: { project: "web", key: `k${1 + (call % 2)}`, ...others } });
  await Promise.all(allowed.map((call, index) => settle(call, index === 0 ? { model: "mini" } : {})));
  expect(await platform.parts("project")).toEqual({ web: 392, null: 7 });
  expect(await platform.parts("model")).toEqual({ large: 386, mini: 6, null: 7 });
  expect(await platform.budgets()).toMatchObject({ "project=web": { used: 392, held: 0 } });
  expect(await platform.ok(`GET ${counter}/events?limit=0`)).toMatchObject({ count: 51 });
});

it("a budget is freed by an expiry or a refund but not by a reset, notifies once, and changes no invoice", async () => {
  const platform = await Platform.start();
  await platform.putBudget("acme", "project=web", { max: 600, notifyAt: [50, 80] });
  await platform.putBudget("acme", "total", { max: 2_000 });
  const { at } = (await platform.reserve("slow", 600, web("k1"), { hold: "1s" })).limits[1];
  await until(async () => (await platform.reserve("next", 400, web("k2"))).allowed, "the expiry of the hold");
  await platform.record("next", 400, { labels: web("k2") });
  const late = await platform.record("slow", 250, { at, labels: web("k1") });
  expect(late).toMatchObject({ status: "counted", remaining: 0, budget: { used: 650 } });
  expect((await platform.reserve("spent", 1, web("k2"))).retryAfterMs).toBeGreaterThan(DAY_MS);

  await platform.record("refund", -58, { at, labels: web("k1") });
  await platform.ok("POST /v1/policies/spend/subjects/acme/reset");
  expect(await platform.budgets()).toMatchObject({ "project=web": { remaining: 8 } });
  expect((await platform.ok("GET /v1/notices"))["notices"]).toMatchObject([
    { kind: "budget", budget: "project=web", percent: 50 },
    { kind: "budget", budget: "project=web", percent: 80 },
    { kind: "budget", budget: "project=web", cost: 1 },
  ]);

  const batch = { project: "batch", key: null };
  expect(await platform.reserve("large", 1_408, batch)).toMatchObject({ allowed: true });
  expect(await platform.reserve("capped", 1, batch)).toMatchObject({
    allowed: false,
    budget: { name: "total" },
  });

  await platform.putBudget("limited", "total", { max: 50 });
  for (const subject of ["plain", "limited"]) {
    await platform.ok(`PUT /v1/policies/spend/subjects/${subject}/grants/g`, { amount: 200 });
    await platform.record("e", 1_500, { subject, labels: batch });
    const { usage } = await platform.ok(`GET /v1/usage?policy=spend&subject=${subject}`);
    expect(usage).toMatchObject([{ included: 1_000, granted: 200, overage: 300 }]);
  }
});

it("the period that a late webhook starts has the whole budget, and an erasure removes the budget", async () => {
  const platform = await Platform.start();
  const subject = "late";
  await platform.putBudget(subject, "project=web", { max: 100 });
  await platform.record("between", 80, { subject, at: ago(60_000), labels: web("k1") });
  const paid = ago(120_000);
  await platform.ok("PATCH /v1/subjects/late", { plan: "pro", anchor: paid, asOf: paid });
  expect(await platform.reserve("fresh", 100, web("k1"), { subject })).toMatchObject({ allowed: true });
  await until(
    async () => (await platform.ok("DELETE /v1/subjects/late?force=true"))["done"] === true,
    "the erasure",
  );
  expect(await platform.budgets(subject)).toEqual({});
  expect(await platform.reserve("back", 500, web("k1"), { subject })).toMatchObject({ allowed: true });
});
