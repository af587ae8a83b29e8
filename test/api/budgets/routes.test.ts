/** Storing, listing and deleting budgets, and the policy's list of names. */

import { describe, expect, it } from "vitest";
import { formatChangeRecord } from "../../../src/base/index.ts";
import { BUDGETS, BudgetBench } from "../kits/budget-kit.ts";
import { expectRefusal } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const MONTHLY = { max: 100, per: "month" };

async function readPages(api: BudgetBench, path: string): Promise<Fields[]> {
  const budgets: Fields[] = [];
  for (let cursor = ""; ;) {
    const page = await api.get(`${path}?limit=2${cursor}`);
    budgets.push(...(page["budgets"] as Fields[]));
    if (page["next"] === undefined) return budgets;
    cursor = `&cursor=${page["next"]}`;
  }
}

describe("a budget", () => {
  it("is stored, replaced and deleted, and each response says whether it has changed", async () => {
    const api = await BudgetBench.start();
    const stored = { name: "key=a/é=1", max: 30, notifyAt: [50, 80] };
    expect(await api.budget(stored.name, 30, [80, 50, 80])).toEqual({ ...stored, changed: true });
    expect(await api.budget(stored.name, 30, [50, 80])).toEqual({ ...stored, changed: false });
    expect(await api.budget(stored.name, 30, null)).toEqual({ name: stored.name, max: 30, changed: true });
    const remove = () => api.ok("DELETE", `${BUDGETS}/${encodeURIComponent(stored.name)}`);
    expect([await remove(), await remove()]).toEqual([{ changed: true }, { changed: false }]);
    expect(await api.budgets()).toEqual([]);
  });

  it("keeps its notifyAt when it is raised, in a dry run too", async () => {
    const api = await BudgetBench.start();
    await api.budget("total", 30, [80]);
    const raised = { name: "total", max: 50, notifyAt: [80], changed: true };
    expect(await api.ok("PUT", `${BUDGETS}/total?dryRun=true`, { max: 50 })).toEqual(raised);
    expect(await api.budget("total", 50)).toEqual(raised);
    expect(await api.budget("total", 50)).toEqual({ ...raised, changed: false });
    expect(await api.budgets()).toMatchObject([{ max: 50, notifyAt: [80] }]);
  });

  it("keeps a notifyAt that another request stores while it is raised", async () => {
    const api = await BudgetBench.start();
    await api.budget("total", 30, [80]);
    await Promise.all([api.budget("total", 30, [90]), api.budget("total", 50)]);
    expect(await api.budgets()).toMatchObject([{ notifyAt: [90] }]);
  });

  it.for([
    [13, {}],
    [14, { notifyAt: [80] }],
  ] as const)(
    "replays a raise of cluster version %i after an upgrade and a change of notifyAt",
    async ([version, kept]) => {
      const api = new BudgetBench();
      api.service.setVersion(version);
      await api.put("tokens", MONTHLY);
      await api.budget("total", 30, [80]);
      const raise = () => api.ok("PUT", `${BUDGETS}/total`, { max: 50 }, { "Idempotency-Key": "k" });
      const raised = { name: "total", max: 50, ...kept, changed: true };
      expect(await raise()).toEqual(raised);
      api.service.setVersion(14);
      await api.budget("total", 60, [90]);
      expect(await raise()).toEqual(raised);
      expect(await api.budgets()).toMatchObject([{ max: 60, notifyAt: [90] }]);
    },
  );

  it("is listed with the earlier usage and the holds of the running period, and starts the next one empty", async () => {
    const api = await BudgetBench.start();
    await api.record("early", 40, { labels: { key: "k1" } });
    await api.spend("k2", 5, { event: "open", hold: "5m" });
    await api.budget("key=k1", 30);
    await api.budget("total", 90, [80]);
    expect(await api.budgets()).toEqual([
      { name: "key=k1", max: 30, used: 40, held: 0, remaining: 0 },
      { name: "total", max: 90, notifyAt: [80], used: 40, held: 5, remaining: 45 },
    ]);
    await api.passTo("2030-02-01T00:00:00Z");
    expect(await api.budgets()).toMatchObject([{ remaining: 30 }, { remaining: 90 }]);
  });

  it("is unchanged by a dry run, which responds as the change would", async () => {
    const api = await BudgetBench.start();
    await api.budget("total", 5);
    const path = `${BUDGETS}/total?dryRun=true`;
    expect(await api.ok("PUT", path, { max: 9 })).toEqual({ name: "total", max: 9, changed: true });
    expect(await api.ok("DELETE", path)).toEqual({ changed: true });
    expect(await api.refusal("PUT", `${BUDGETS}/team=a?dryRun=true`, { max: 9 })).toBe("POLICY_CONFLICT");
    expect(await api.budgets()).toMatchObject([{ max: 5 }]);
  });

  it("is not changed again by a retry with the same idempotency key", async () => {
    const api = await BudgetBench.start();
    const put = (max: number) => api.send("PUT", `${BUDGETS}/total`, { max }, { "Idempotency-Key": "k" });
    await put(5);
    await api.budget("total", 7);
    const retry = await put(5);
    expect([retry.headers.get("idempotency-replayed"), await retry.json()]).toEqual([
      "true",
      { name: "total", max: 5, changed: true },
    ]);
    await expectRefusal(await put(6), "IDEMPOTENCY_KEY_REUSED");
    expect(await api.budgets()).toMatchObject([{ max: 7 }]);
  });

  it.for([
    ["key", { max: 1 }, "INVALID_KEY"],
    ["key=", { max: 1 }, "INVALID_KEY"],
    ["Key=a", { max: 1 }, "INVALID_KEY"],
    ["key=%FF", { max: 1 }, "INVALID_KEY"],
    ["key=%0A", { max: 1 }, "INVALID_KEY"],
    [`key=${"x".repeat(65)}`, { max: 1 }, "INVALID_KEY"],
    ["total", {}, "INVALID_BODY"],
    ["total", { max: -1 }, "INVALID_BODY"],
    ["total", { max: 1, notifyAt: [0] }, "INVALID_BODY"],
    ["team=a", { max: 1 }, "POLICY_CONFLICT"],
  ] as const)("named %s with %j gets %s", async ([name, body, code]) => {
    const api = await BudgetBench.start();
    expect(await api.refusal("PUT", `${BUDGETS}/${name}`, body)).toBe(code);
  });

  it.for([{ window: "1m" }, { algorithm: "concurrent" }, { per: "month", measure: "peak" }])(
    "cannot be stored in a policy with %j, whose list is empty",
    async (fields) => {
      const api = await BudgetBench.start();
      await api.put("other", { max: 5, ...fields });
      const path = BUDGETS.replace("tokens", "other");
      expect(await api.refusal("PUT", `${path}/total`, { max: 1 })).toBe("POLICY_CONFLICT");
      expect(await api.get(path)).toEqual({ budgets: [] });
    },
  );

  it("of an IPv6 address belongs to its network", async () => {
    const api = await BudgetBench.start({ subjects: "ip" });
    await api.put("tokens/subjects/2001:db8::1/budgets/total", { max: 5 });
    expect(await api.spend("k1", 6, { subject: "2001:db8::2" })).toMatchObject({ allowed: false });
    await api.spend("k1", 2, { subject: "2001:db8::2" });
    const { budgets } = await api.get("/v1/policies/tokens/subjects/2001:db8::3/budgets");
    expect(budgets).toMatchObject([{ name: "total", used: 2 }]);
  });

  it("is counted in the erasure of its subject, which removes it", async () => {
    const api = await BudgetBench.start();
    for (const name of ["key=k1", "total"]) await api.budget(name, 5);
    expect(await api.ok("DELETE", "/v1/subjects/acme")).toMatchObject({
      policies: [{ budgets: 2 }],
      done: true,
    });
    expect(await api.budgets()).toEqual([]);
  });

  it("is in the history of changes with its author's reason, unless nothing has changed", async () => {
    const api = await BudgetBench.start();
    const path = `${BUDGETS}/key=my%20key`;
    await api.ok("PUT", path, { max: 5 }, { "Raftally-Reason": "trial" });
    for (const _ of [1, 2]) await api.ok("PUT", path, { max: 9 });
    await api.ok("PUT", path, { max: 9, notifyAt: [80] });
    await api.ok("DELETE", path);
    const changes = (await api.changes("?subject=acme&kind=budget")).reverse();
    expect(changes).toMatchObject([
      { policies: ["tokens"], subject: "acme", name: "key=my key", reason: "trial", before: null },
      { before: { max: 5 }, after: { max: 9 } },
      { after: { max: 9, notifyAt: [80] } },
      { after: null },
    ]);
    const toFacts = (_: string, value: unknown) =>
      typeof value === "number" ? BigInt(value) : (value ?? undefined);
    const sentences = JSON.parse(JSON.stringify(changes), toFacts).map((one: never) =>
      formatChangeRecord(one),
    );
    expect(sentences.join("\n")).toBeMessage("history of a budget");
  });
});

describe("the listings of budgets", () => {
  it("have each budget once over their pages, and a long subject in full", async () => {
    const api = await BudgetBench.start();
    const names = ["key=a", "key=b", "key=c", "key=d", "total"];
    for (const name of names) await api.budget(name, 5);
    const long = "x".repeat(600);
    for (const subject of [long, "a:b"])
      await api.put(`tokens/subjects/${subject}/budgets/total`, { max: 7 });
    expect((await readPages(api, BUDGETS)).map(({ name }) => name)).toEqual(names);
    expect(await readPages(api, "/v1/policies/tokens/budgets")).toEqual([
      { subject: "a:b", name: "total", max: 7 },
      ...names.map((name) => ({ subject: "acme", name, max: 5 })),
      { subject: long, name: "total", max: 7 },
    ]);
  });

  it("select one budget by its name", async () => {
    const api = await BudgetBench.start();
    for (const name of ["key=a", "key=ab"]) await api.budget(name, 5);
    expect(await api.get(`${BUDGETS}?name=key%3Dab`)).toMatchObject({ budgets: [{ name: "key=ab" }] });
    expect(await api.get(`${BUDGETS}?name=total`)).toEqual({ budgets: [] });
  });

  it("refuse the cursor of another listing", async () => {
    const api = await BudgetBench.start();
    for (const name of ["key=a", "key=b"]) await api.budget(name, 5);
    const { next } = await api.get(`${BUDGETS}?limit=1`);
    for (const path of [BUDGETS.replace("acme", "globex"), "/v1/policies/tokens/budgets"])
      expect(await api.refusal("GET", `${path}?cursor=${next}`)).toBe("INVALID_QUERY");
  });
});

it("only the permission customers changes a subject's budgets, and a customer's read token sees only its own", async () => {
  const api = await BudgetBench.start();
  const tokens = await api.tokens(
    { customers: ["tokens:acme:"] },
    { read: ["tokens:acme:"] },
    { read: ["tokens:globex:"], customers: ["tokens:globex:"] },
    { write: ["tokens:"] },
    { read: ["tokens:"] },
  );
  const changes = [200, 403, 403, 403, 403];
  for (const path of [`${BUDGETS}/total`, `${BUDGETS}/total?dryRun=true`]) {
    expect(await api.statuses(tokens, "PUT", path, { max: 5 })).toEqual(changes);
    expect(await api.statuses(tokens, "DELETE", path)).toEqual(changes);
  }
  expect(await api.statuses(tokens, "GET", BUDGETS)).toEqual([200, 200, 403, 403, 200]);
  expect(await api.statuses(tokens, "GET", "/v1/policies/tokens/budgets")).toEqual([403, 403, 403, 403, 200]);
});

describe("the labels of a policy", () => {
  it("are kept by a PUT that omits them", async () => {
    const api = await BudgetBench.start({ labels: ["project", "key"] });
    await api.put("tokens", { ...MONTHLY, max: 200 });
    expect(await api.get("/v1/policies/tokens")).toMatchObject({ max: 200, labels: ["project", "key"] });
  });

  it.for([
    ["PUT", []],
    ["PUT", null],
    ["PATCH", []],
    ["PATCH", null],
  ] as const)("are removed by a %s with %j", async ([method, labels]) => {
    const api = await BudgetBench.start();
    expect(await api.ok(method, "/v1/policies/tokens", { ...MONTHLY, labels })).toMatchObject({
      changed: true,
    });
    expect(await api.get("/v1/policies/tokens")).not.toHaveProperty("labels");
    expect(await api.check(1)).toMatchObject({ allowed: true });
  });

  it.for([
    { ...MONTHLY, labels: ["Key"] },
    { ...MONTHLY, labels: ["a", "a"] },
    { ...MONTHLY, labels: [..."abcdef"] },
    { ...MONTHLY, labels: "key" },
    { ...MONTHLY, measure: "distinct", labels: ["key"] },
    { max: 5, window: "1m", labels: ["key"] },
  ])("are invalid in %j", async (body) => {
    expect(await new BudgetBench().refusal("PUT", "/v1/policies/tokens", body)).toBe("INVALID_BODY");
  });
});

it("a check or a policy with empty labels is served as one without labels", async () => {
  const api = new BudgetBench();
  await api.put("tokens", { ...MONTHLY, labels: [] });
  for (const labels of [{}, null])
    expect(await api.limit({ policy: "tokens", subject: "acme", labels })).toMatchObject({ allowed: true });
  expect(await api.parts()).toEqual({ null: 2 });
});
