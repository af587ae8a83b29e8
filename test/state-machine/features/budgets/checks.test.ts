import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { availableAmount, isRefusal, toLabels } from "../../../../src/state-machine/index.ts";
import { add, batch, keyed } from "../../generators/commands.ts";
import { resolveOperation } from "../../generators/erasure-commands.ts";
import { check, HOUR_MS, putPolicy, resetSubject, START_MS } from "../../generators/limiter-commands.ts";
import { putGrant, putPlan, startPeriod } from "../../generators/plan-commands.ts";
import { firstVerdict } from "../../kits/limiter-node.ts";
import { BudgetNode, budget, call, FEBRUARY_MS, HOLD, JANUARY, SETTINGS, WEB } from "./node.ts";

const OTHER_KEY = { ...WEB, key: "k2" };
const REFUSED = { isExceeded: true, isEnforced: true };

describe("a check with labels", () => {
  it.each([true, false])("must fit every budget with its usage and holds, if enforce is %s", (enforce) => {
    const node = new BudgetNode({ total: 100n, "project=web": 50n, "key=k1": 30n }, { enforce });
    node.spend(10n);
    node.reserve("a", 15n);
    expect(node.spend(6n)).toMatchObject({
      ...REFUSED,
      capacity: 1_000n,
      used: 25n,
      retryAfterMs: FEBRUARY_MS - START_MS,
      budget: { name: "key=k1", max: 30n, used: 10n, held: 15n, isExceeded: true },
    });
    expect(node.spend(5n)).toMatchObject({ isExceeded: false, budget: { used: 15n, isExceeded: false } });
    expect(node.spend(21n, OTHER_KEY).budget).toMatchObject({ name: "project=web", isExceeded: true });
    expect(node.spend(71n, { key: null, project: null }).budget).toMatchObject({
      name: "total",
      isExceeded: true,
    });
    expect(node.sum("total")).toEqual([15n, 15n]);
  });

  it("has the least of the quota and its budgets available", () => {
    const node = new BudgetNode({ total: 5_000n, "key=k1": 30n });
    expect(availableAmount(node.spend(10n))).toBe(20n);
    expect(availableAmount(node.spend(10n, OTHER_KEY))).toBe(980n);
  });

  it("reports the budget total beside a tighter one, but never twice", () => {
    const node = new BudgetNode({ total: 60n, "key=k1": 30n });
    const total = { name: "total", max: 60n, used: 10n, held: 0n, isExceeded: false };
    expect(node.spend(10n)).toMatchObject({ budget: { name: "key=k1" }, totalBudget: total });
    expect(node.spend(21n)).toMatchObject({ budget: { isExceeded: true }, totalBudget: total });
    expect(node.spend(51n).totalBudget).toEqual({ ...total, isExceeded: true });
    expect(node.spend(1n, OTHER_KEY)).not.toHaveProperty("totalBudget");
  });

  it("has no time to retry if it exceeds a whole budget, or has its own timestamp", () => {
    const node = new BudgetNode({ "key=k1": 30n, "project=web": 40n });
    node.spend(35n, OTHER_KEY);
    expect(node.spend(30n).retryAfterMs).toBe(FEBRUARY_MS - START_MS);
    expect(node.spend(31n)).toMatchObject({ retryAfterMs: undefined, budget: { name: "project=web" } });
    expect(node.spend(6n, WEB, { at: START_MS })).toMatchObject({ ...REFUSED, retryAfterMs: undefined });
  });

  it("counts in no limit if a budget refuses it, and starts no block in a rate limit", () => {
    const node = new BudgetNode({ "key=k1": 0n });
    node.apply(putPolicy("rate", { max: 1n, windowMs: HOUR_MS, blockMs: HOUR_MS }));
    const run = (values: typeof OTHER_KEY) => {
      const limit = { subject: "acme", cost: 1n, labels: toLabels(values) };
      const outcome = node.run(check({ ...limit, policy: "rate" }, { ...limit, policy: "p" }));
      return outcome.kind === "done" && outcome.verdicts?.map(isRefusal);
    };
    expect(run(WEB)).toEqual([false, true]);
    expect(run(OTHER_KEY)).toEqual([false, false]);
    expect(node.sum("key=k2", "rate:acme:window")).toEqual([0n, 0n]);
  });

  it("gives its labels to no event of a fixed window", () => {
    const node = new BudgetNode();
    node.apply(putPolicy("rate", { max: 9n, windowMs: HOUR_MS }));
    node.run(check({ policy: "rate", subject: "acme", cost: 1n, event: "a", labels: ["key=k1"] }));
    expect(node.sum("total", "rate:acme:window")).toEqual([1n, 0n]);
    expect(node.sum("key=k1", "rate:acme:window")).toEqual([0n, 0n]);
  });

  it("gets the same verdict in a dry run, and its budget when it is replayed", () => {
    const node = new BudgetNode({ "key=k1": 30n });
    node.reserve("a", 10n);
    const preview = firstVerdict(node.run(call(5n), { isDryRun: true }));
    const results = [0, 1].map(() => firstVerdict(node.run(call(5n), { idempotency: keyed("once") })));
    expect(results).toEqual([preview, preview]);
    expect(node.sum("key=k1")).toEqual([5n, 10n]);
    const reused = node.run(call(5n, OTHER_KEY), { idempotency: keyed("once") });
    expect(reused).toMatchObject({ code: "IDEMPOTENCY_KEY_REUSED" });
  });

  it("counts a repeated event once, under its first labels", () => {
    const node = new BudgetNode({ "key=k1": 10n, "key=k2": 0n });
    node.spend(10n, WEB, { event: "a" });
    expect(node.spend(10n, OTHER_KEY, { event: "a" })).toMatchObject({
      isExceeded: false,
      budget: { name: "key=k1", used: 10n, isExceeded: false },
    });
  });

  it("repeats a reservation only with the values that it holds, but may add a name", () => {
    const node = new BudgetNode({ "key=k2": 0n });
    node.reserve("a", 5n);
    const repeat = (labels: Record<string, string | null>) =>
      node.run({ ...call(5n, labels, { event: "a" }), hold: HOLD });
    for (const key of ["k2", null])
      expect(repeat({ ...WEB, key })).toMatchObject({
        code: "EVENT_CONFLICT",
        detail: expect.stringContaining("key=k1"),
      });
    expect(firstVerdict(repeat({ ...WEB, region: "eu" })).event).toMatchObject({ isDuplicate: true });
    expect(node.sum("key=k1")).toEqual([0n, 5n]);
  });
});

describe("a name that the policy lists", () => {
  it("leaves its budgets in force when it is removed from the list", () => {
    const node = new BudgetNode({ "key=k1": 5n });
    node.apply(putPolicy("p", { ...SETTINGS, labels: undefined }));
    expect(node.spend(6n)).toMatchObject(REFUSED);
    expect(node.spend(6n, {}).isExceeded).toBe(false);
    expect(node.apply(budget("key=k1", undefined)).kind).toBe("done");
    expect(node.spend(6n).isExceeded).toBe(false);
  });
});

describe("a hold", () => {
  it("counts until it is settled, released or expired", () => {
    const node = new BudgetNode();
    for (const id of ["a", "b", "c", "d"]) node.reserve(id, 10n);
    node.use("a", 7n);
    node.apply({ kind: "resolveHold", key: JANUARY, id: "b", confirms: false });
    node.apply({ kind: "resolveHold", key: JANUARY, id: "c", confirms: true, by: 4n });
    expect(node.sum("key=k1")).toEqual([11n, 10n]);
    node.pass(HOUR_MS);
    expect(node.sum("key=k1")).toEqual([11n, 0n]);
  });

  it("gives its settlement the labels that the settlement neither replaces nor removes", () => {
    const node = new BudgetNode();
    node.reserve("a", 10n, { ...WEB, model: "large" });
    node.use("a", 7n, { model: "small", key: null, region: "eu" });
    expect(node.statement()).toEqual(["model=small project=web region=eu"]);
    const sums = ["model=large", "key=k1", "model=small", "project=web"].map((name) => node.sum(name));
    expect(sums).toEqual([
      [0n, 0n],
      [0n, 0n],
      [7n, 0n],
      [7n, 0n],
    ]);
  });

  it.each([0, 1_000_000])("is replaced after its expiry, whatever the work limit: %i", (workLimit) => {
    const node = new BudgetNode({ "key=k1": 10n });
    node.reserve("a", 10n, { ...WEB, model: "large" });
    node.workLimit = workLimit;
    node.pass(HOUR_MS);
    expect(node.reserve("a", 10n).budget).toMatchObject({ held: 10n, isExceeded: false });
    expect(node.sum("model=large")).toEqual([0n, 0n]);
  });

  it("keeps each label of a settlement that then has more than five, and gives none to a later event", () => {
    const node = new BudgetNode();
    for (const event of ["a", "b"]) {
      node.reserve(event, 5n, { ...WEB, model: "m", user: "ada" });
      node.use(event, 3n, { ...WEB, region: "eu", status: "ok" });
    }
    node.use("c", 1n, { key: "k1", project: null, user: "ada" });
    const six = "key=k1 model=m project=web region=eu status=ok user=ada";
    expect(node.statement()).toEqual([six, six, "key=k1 user=ada"]);
    expect(node.use("c", 1n).event?.isDuplicate).toBe(true);
    expect(node.sum("user=ada")).toEqual([7n, 0n]);
  });

  it("is settled by a check only as far as the budgets have room, but always with less", () => {
    const node = new BudgetNode({ "key=k1": 20n, "key=k2": 5n });
    for (const id of ["a", "b"]) node.reserve(id, 8n);
    expect(node.spend(13n, {}, { event: "a" })).toMatchObject({ ...REFUSED, retryAfterMs: undefined });
    expect(node.spend(6n, { key: "k2" }, { event: "a" }).budget).toMatchObject({
      name: "key=k2",
      isExceeded: true,
    });
    expect(node.spend(12n, {}, { event: "a" }).isExceeded).toBe(false);
    node.apply(budget("key=k1", { max: 1n }));
    expect(node.spend(8n, {}, { event: "b" }).budget).toMatchObject({
      used: 20n,
      held: 0n,
      isExceeded: false,
    });
  });

  it.each(["key=k1", "total"])(
    "grows by a resize only within the budget %s, but can always shrink",
    (name) => {
      const node = new BudgetNode({ [name]: 20n });
      node.spend(5n);
      node.reserve("a", 10n);
      expect(node.resize("a", 16n)).toMatchObject({
        code: "LIMIT_REACHED",
        limit: { value: 15n, budget: { name, max: 20n, used: 5n, held: 10n, isExceeded: true } },
      });
      expect(node.resize("a", 15n).kind).toBe("done");
      node.apply(budget(name, { max: 1n }));
      expect(node.resize("a", 14n).kind).toBe("done");
      expect(node.sum(name)).toEqual([5n, 14n]);
    },
  );

  it("can be resized by a retry once its budget has room", () => {
    const node = new BudgetNode({ total: 10n });
    node.reserve("a", 10n);
    const retry = () =>
      node.apply({ kind: "resizeHold", key: JANUARY, id: "a", by: 11n }, keyed("resize")).kind;
    expect(retry()).toBe("refused");
    node.apply(budget("total", { max: 11n }));
    expect(retry()).toBe("done");
  });

  it("keeps its sums if a batch that has changed it is refused", () => {
    const node = new BudgetNode({ "key=k1": 20n });
    for (const id of ["a", "b"]) node.reserve(id, 5n);
    const resize = (id: string) => ({ kind: "resizeHold", key: JANUARY, id, by: 11n }) as const;
    expect(node.apply(batch(resize("a"), resize("b")))).toMatchObject({ code: "LIMIT_REACHED", position: 1 });
    expect(node.sum("key=k1")).toEqual([0n, 10n]);
  });

  it("keeps an earlier change of the same log entry if a batch is refused", () => {
    const node = new BudgetNode({ "key=k1": 20n });
    for (const id of ["a", "b"]) node.reserve(id, 5n);
    const resize = (id: string, by: bigint) => ({ kind: "resizeHold", key: JANUARY, id, by }) as const;
    const refused = { kind: "batch", changes: [resize("a", 11n), resize("b", 11n)] } as const;
    expect(node.apply({ kind: "list", operations: [resize("a", 6n), refused] })).toMatchObject({
      parts: [{ kind: "done" }, { code: "LIMIT_REACHED", position: 1 }],
    });
    expect(node.sum("key=k1")).toEqual([0n, 11n]);
  });
});

describe("a budget", () => {
  it("refuses neither usage nor increments, which can overdraw it", () => {
    const node = new BudgetNode({ total: 10n, "key=k1": 5n });
    node.reserve("a", 5n);
    const verdict = node.use("a", 9n);
    expect(verdict).toMatchObject({
      isExceeded: false,
      budget: { name: "key=k1", used: 9n, isExceeded: false },
    });
    expect(node.apply(add(JANUARY, 20n)).kind).toBe("done");
    expect(node.sum("total")).toEqual([29n, 0n]);
  });

  it("binds a rule in the request that names the period's counter", () => {
    const node = new BudgetNode({ total: 10n });
    node.spend(5n);
    const rule = { max: 99n, algorithm: "fixed" } as const;
    const inline = (cost: bigint) =>
      firstVerdict(node.run(check({ key: JANUARY, rule, cost, labels: ["key=k9"] })));
    expect(inline(6n)).toMatchObject({ ...REFUSED, budget: { name: "total" } });
    expect(inline(5n).isExceeded).toBe(false);
    expect(node.sum("key=k9")).toEqual([0n, 0n]);
  });

  it("counts the period's earlier usage, and starts again in the next period", () => {
    const node = new BudgetNode();
    node.spend(8n);
    node.apply(budget("key=k1", { max: 10n }));
    expect(node.spend(3n)).toMatchObject(REFUSED);
    node.time = FEBRUARY_MS;
    expect(node.spend(10n).isExceeded).toBe(false);
    expect(node.spend(1n)).toMatchObject(REFUSED);
  });

  it("gets room from a refund only if the refund has its label, and only as much as was refunded", () => {
    const node = new BudgetNode({ "key=k1": 10n });
    node.spend(10n);
    node.spend(-4n, { key: null, project: "web" });
    expect(node.spend(1n)).toMatchObject(REFUSED);
    node.spend(-99n, { key: "k1", project: null });
    expect(["total", "project=web", "key=k1"].map((name) => node.sum(name)[0])).toEqual([0n, 6n, 4n]);
  });

  it("allows a refund that leaves it overdrawn", () => {
    const node = new BudgetNode({ "key=k1": 5n });
    node.use("a", 20n, WEB);
    expect(node.spend(-2n).budget).toMatchObject({ used: 18n, isExceeded: false });
  });

  it.each(["total", "key=k1"])("stays spent after a reset and a grant: %s", (name) => {
    const node = new BudgetNode({ [name]: 10n });
    node.use("a", 11n, WEB);
    expect(firstVerdict(node.run(resetSubject("p", "acme")))).toMatchObject({ isExceeded: false, used: 0n });
    node.apply(putGrant("p", "acme", "g", 100n));
    expect(node.spend(1n)).toMatchObject(REFUSED);
  });

  it("is whole in the period that a late webhook starts, while spilled usage stays in the earlier period", () => {
    const node = new BudgetNode({ "key=k1": 10n });
    node.apply(putPlan("pro", { p: { max: 500n } }));
    node.spend(2n);
    node.pass(2 * DAY_MS);
    node.spend(8n);
    const asOf = START_MS + DAY_MS;
    const webhook = { ...startPeriod("acme", "pro", asOf), policies: ["p"], asOf, anchors: [] };
    node.apply(resolveOperation(node.table, webhook, node.time, () => node.table.subjectKeys()));
    const verdict = node.spend(10n);
    expect(verdict.counter).not.toBe(JANUARY);
    expect(verdict.budget).toMatchObject({ used: 10n, isExceeded: false });
    expect(node.sum("key=k1")).toEqual([10n, 0n]);
  });

  it("changes no invoice", () => {
    const invoices = [{}, { total: 5n, "key=k1": 1n }].map((budgets: Record<string, bigint>) => {
      const node = new BudgetNode(budgets, { max: 10n });
      node.apply(putGrant("p", "acme", "g", 5n));
      node.use("a", 30n, WEB);
      return node.amounts();
    });
    expect(invoices[0]).toMatchObject({ used: 30n, granted: 5n, overage: 15n });
    expect(invoices[1]).toEqual(invoices[0]);
  });
});

it("a policy with a measure refuses an event with labels, and a list of names", () => {
  const node = new BudgetNode({}, { labels: undefined, measure: "distinct" });
  expect(node.run(call(1n, WEB, { event: "ada" }))).toMatchObject({ code: "POLICY_CONFLICT" });
  expect(node.spend(1n, { key: null }, { event: "ada" }).used).toBe(1n);
  expect(node.apply({ ...putPolicy("p", undefined), patch: { labels: ["key"] } })).toMatchObject({
    code: "POLICY_CONFLICT",
  });
});
