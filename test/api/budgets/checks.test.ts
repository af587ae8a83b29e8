/** What checks, usage events and resizes report about budgets. */

import { describe, expect, it } from "vitest";
import { Metrics } from "../../../src/api/index.ts";
import { formatNotice, formatRefusal } from "../../../src/base/index.ts";
import { BudgetBench } from "../kits/budget-kit.ts";
import { ACME } from "../kits/credit-kit.ts";
import { expectRefusal } from "../kits/kit.ts";
import { type Fields, START } from "../kits/limit-kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const COUNTER = "/v1/counters/tokens:acme:2030-01";
const UNTIL_FEBRUARY_MS = Date.parse("2030-02-01T00:00:00Z") - START;

async function start(policy: object = {}): Promise<BudgetBench> {
  const api = await BudgetBench.start(policy);
  await api.budget("key=k1", 30);
  return api;
}

it("a result has totalBudget only beside another budget", async () => {
  const api = await start();
  await api.budget("total", 60);
  expect(await api.spend("k1", 10)).toMatchObject({
    budget: { name: "key=k1", remaining: 20 },
    totalBudget: { name: "total", allowed: true, max: 60, used: 10, held: 0, remaining: 50 },
  });
  expect(await api.spend("k2", 10)).not.toHaveProperty("totalBudget");
});

describe("remaining", () => {
  it("is the budget's rest if that is less than the quota's, and limit and used describe the quota", async () => {
    const api = await start();
    await api.spend("k2", 20);
    expect(await api.spend("k1", 10)).toMatchObject({
      allowed: true,
      limit: 100,
      used: 30,
      remaining: 20,
      quotaRemaining: 70,
      budget: { name: "key=k1", allowed: true, max: 30, used: 10, held: 0, remaining: 20 },
    });
  });

  it("is the quota's rest if that is less, even in a refusal", async () => {
    const api = await start();
    expect(await api.spend("k2", 95)).not.toHaveProperty("budget");
    const refusal = await api.spend("k1", 10);
    expect(refusal).toMatchObject({ allowed: false, remaining: 5, budget: { allowed: true, remaining: 30 } });
    expect(refusal).not.toHaveProperty("quotaRemaining");
  });

  it("follows the budget in a dry run and in the result of usage, which can exceed it", async () => {
    const api = await start();
    expect(await api.spend("k1", 10, { dryRun: true })).toMatchObject({ remaining: 20 });
    expect(await api.record("large", 45, { labels: { key: "k1" } })).toMatchObject({
      status: "counted",
      remaining: 0,
      budget: { name: "key=k1", allowed: true, used: 45, remaining: 0 },
    });
  });

  it("follows the total budget in a subject's usage, whose quota stays unenforced", async () => {
    const api = await start({ enforce: false });
    await api.budget("total", 40);
    await api.record("large", 45, { labels: { key: null } });
    const usage = { remaining: 0, quotaRemaining: 55, enforce: false, budget: { name: "total", used: 45 } };
    expect(await api.get(ACME)).toMatchObject(usage);
    expect(await api.get("/v1/subjects/acme")).toMatchObject({ limits: [usage] });
  });
});

describe("the wait after a budget's refusal", () => {
  it("lasts until the next period if usage has filled it, whatever other labels hold", async () => {
    const api = await start();
    await api.spend("k2", 50, { event: "other", hold: "1m" });
    await api.spend("k1", 25);
    expect(await api.spend("k1", 10)).toMatchObject({
      allowed: false,
      remaining: 5,
      retryAfterMs: UNTIL_FEBRUARY_MS,
      budget: { allowed: false },
    });
  });

  it("is null for a cost above the whole budget", async () => {
    const api = await start();
    await api.spend("k1", 5, { event: "open", hold: "1m" });
    expect(await api.spend("k1", 31)).toMatchObject({ allowed: false, retryAfterMs: null });
  });

  it.for([true, false])("ends when enough holds have expired, with enforce %s", async (enforce) => {
    const api = await start({ enforce });
    await api.spend("k2", enforce ? 50 : 500);
    for (const minutes of [1, 2, 3]) await api.spend("k1", 10, { event: `e${minutes}`, hold: `${minutes}m` });
    expect(await api.spend("k1", 15)).toMatchObject({ allowed: false, retryAfterMs: 120_000 });
    await api.passTo("2030-01-10T12:02:00Z");
    expect(await api.spend("k1", 15)).toMatchObject({ allowed: true });
  });
});

describe("a check of several limits", () => {
  async function checkBoth(api: BudgetBench, cost: number): Promise<Fields> {
    const limits = [{ policy: "rpm" }, { policy: "tokens", cost }];
    return await api.limit({ subject: "acme", limits, labels: { key: "k1" } });
  }

  it("applies the labels to its quota, counts nothing after a budget's refusal, and always shows the budget", async () => {
    const api = await start();
    await api.put("rpm", { max: 3, window: "1m", algorithm: "sliding" });
    const allowed = await checkBoth(api, 10);
    expect(allowed).toMatchObject({ position: 0, remaining: 2, budget: { remaining: 20 } });
    expect((allowed["limits"] as Fields[]).map((limit) => "budget" in limit)).toEqual([false, true]);
    expect(await checkBoth(api, 21)).toMatchObject({ allowed: false, position: 1, remaining: 20 });
    expect(await checkBoth(api, 1)).toMatchObject({ limits: [{ used: 2 }, { used: 11 }] });
  });

  it("is described by a quota that is not enforced if its budget has the least left", async () => {
    const api = await start({ enforce: false });
    await api.put("rpm", { max: 10, window: "1m" });
    expect(await checkBoth(api, 5)).toMatchObject({ position: 0, remaining: 9 });
    expect(await checkBoth(api, 22)).toMatchObject({ position: 1, remaining: 3 });
  });
});

it("a check or a usage event that lacks a listed name gets an error that names it, but null passes", async () => {
  const api = await start({ labels: ["key", "project"] });
  const check = { policy: "tokens", subject: "acme", labels: { key: "k1" } };
  await expectRefusal(await api.send("POST", "/v1/limit", check), "POLICY_CONFLICT", /project/);
  const labels = { key: "k1", project: null, model: "large" };
  expect(await api.limit({ ...check, labels })).toMatchObject({ allowed: true });
  const events = [{ ...check, event: "bare" }];
  for (const body of [events[0], { events }])
    await expectRefusal(await api.send("POST", "/v1/usage", body), "POLICY_CONFLICT", /project/);
  expect(await api.record("bare", 2, { labels: { key: null, project: null } })).toMatchObject({
    status: "counted",
  });
  expect([await api.parts("model"), await api.parts("project")]).toEqual([
    { large: 1, null: 2 },
    { null: 3 },
  ]);
});

it("a statement has the labels of each event, which a settlement keeps unless it names them", async () => {
  const api = await start();
  await api.reserve("call", 10, { labels: { key: "k1", model: "large", team: "a", user: "ada" } });
  await api.record("call", 4, { labels: { key: "k1", model: "mini", team: null } });
  await api.record("bare", 1, { labels: { key: null } });
  const { events } = await api.get(`${COUNTER}/events`);
  expect((events as Fields[]).map(({ labels }) => labels)).toEqual([
    { key: "k1", model: "mini", user: "ada" },
    undefined,
  ]);
});

it("a resize beyond a budget gets LIMIT_REACHED with that budget, and keeps its hold", async () => {
  const api = await start();
  await api.spend("k1", 10, { event: "call", hold: "5m" });
  const resize = (by: number) => api.send("POST", `${COUNTER}/resize`, { event: "call", by });
  expect(await expectRefusal(await resize(31), "LIMIT_REACHED", /key=k1/)).toMatchObject({
    remaining: 20,
    budget: { name: "key=k1", allowed: false, max: 30, used: 0, held: 10, remaining: 20 },
  });
  expect((await resize(30)).status).toBe(200);
});

describe("after a refusal by a budget", () => {
  /** Returns the number of reads and of log entries that a check causes. */
  async function countWork(api: BudgetBench, labels: object): Promise<number[]> {
    const { index, reads } = api.service;
    const { length } = reads;
    await api.spend(null, 10, { labels });
    return [reads.length - length, api.service.index - index];
  }

  it("calls with that label need only a read, and the subject's other calls only a write", async () => {
    const api = await start();
    await api.spend("k1", 30);
    await api.spend("k1", 10, { labels: { key: "k1", model: "large" } });
    expect(await countWork(api, { key: "k1", model: "mini" })).toEqual([1, 0]);
    expect(await countWork(api, { key: "k2", model: "large" })).toEqual([0, 1]);
    expect(await countWork(api, { key: "k1" })).toEqual([1, 0]);
    await api.budget("key=k1", 60);
    expect(await countWork(api, { key: "k1" })).toEqual([1, 1]);
    expect(await countWork(api, { key: "k1" })).toEqual([0, 1]);
  });

  it("calls with new labels need only a read if the budget is the total", async () => {
    const api = await start();
    await api.budget("total", 5);
    await api.spend("k2", 5);
    await api.spend("k2", 1);
    expect(await countWork(api, { key: "k3" })).toEqual([1, 0]);
  });

  it("the refusal log and the activity have the budget as its cause", async () => {
    const metrics = new Metrics(new MemoryService(), {});
    const api = await BudgetBench.start({}, { metrics });
    api.service.memberRefusalLogs = async () => ({
      kind: "refusalLogs",
      threads: [metrics.limits.refusals.find({ prefixes: [""], wanted: ["acme"] })],
    });
    for (const key of ["k1", "k2"]) await api.budget(`key=${key}`, 30);
    for (const key of ["k1", "k2"]) await api.spend(key, 25);
    for (const key of ["k1", "k1", "k2"]) await api.spend(key, 10);
    await api.spend("k3", 60);
    const refusals = (await api.get("/v1/subjects/acme/refusals"))["refusals"] as Fields[];
    expect(refusals.toSorted((a, b) => String(a["budget"]).localeCompare(String(b["budget"])))).toMatchObject(
      [
        { cause: "budget", budget: "key=k1", calls: 2, cost: 10, limit: 30, remaining: 5 },
        { cause: "budget", budget: "key=k2", calls: 1 },
        { cause: "allowance", limit: 100, remaining: 50 },
      ],
    );
    expect(await api.get("/v1/limit/activity")).toMatchObject({
      subjects: [{ refused: 4, refusedByBudget: 3 }],
    });
    const refusal = { cause: "budget", budget: "key=k1", cost: 10n, limit: 30n, remaining: 5n };
    expect(formatRefusal(refusal)).toBeMessage("refusal by a budget");
  });
});

it("a budget's threshold and its first refusal each store a notice of the kind budget", async () => {
  const api = await start();
  await api.budget("key=k1", 30, [80]);
  for (const cost of [25, 10, 10]) await api.spend("k1", cost);
  const common = { kind: "budget", budget: "key=k1", subject: "acme", used: 25, limit: 30 };
  expect((await api.get("/v1/notices"))["notices"]).toMatchObject([
    { ...common, percent: 80 },
    { ...common, cost: 10, remaining: 5 },
  ]);
  const facts = { kind: "budget", budget: "key=k1", limit: 30n };
  expect(formatNotice({ ...facts, percent: 80 })).toBeMessage("threshold of a budget");
  expect(formatNotice({ ...facts, cost: 10n, remaining: 5n })).toBeMessage("first refusal by a budget");
});
