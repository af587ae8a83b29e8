import assert from "node:assert/strict";
import { describe, expect, it } from "vitest";
import { readChange } from "../../../../src/state-machine/features/changes/records.ts";
import {
  decodeBudgetResult,
  decodeChangedValue,
  type Outcome,
  readInventory,
  runQuery,
} from "../../../../src/state-machine/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { recordId } from "../../../../src/state-machine/storage/period-rows/row-ids.ts";
import { putPolicy } from "../../generators/limiter-commands.ts";
import { searchAfterBacklog } from "../../kits/running-steps.ts";
import { BudgetNode, budget, JANUARY, SETTINGS } from "./node.ts";

const decode = (outcome: Outcome) =>
  decodeBudgetResult((outcome.kind === "done" && outcome.encoded) || assert.fail());

describe("a change of a budget", () => {
  it("is recorded in the history, unless it changes nothing", () => {
    const node = new BudgetNode();
    const first = (node.table.totals().changes ?? 0) + 1;
    const steps = [undefined, { max: 5n }, { max: 5n }, { max: 5n, notifyAt: [80] }, undefined];
    const results = steps.map((settings) => decode(node.apply(budget("key=k1", settings))));
    expect(results.map(({ hasChanged }) => hasChanged)).toEqual([false, true, false, true, true]);
    expect(node.table.totals().changes).toBe(first + 2);
    const record = readChange(node.table.rows(PERIODS), recordId(first + 1)) ?? assert.fail();
    expect(record).toMatchObject({ kind: "budget", policies: ["p"], subject: "acme", name: "key=k1" });
    expect([record.before, record.after].map((value) => decodeChangedValue("budget", value))).toEqual(
      steps.slice(2, 4),
    );
  });

  it("with keepsNotifyAt leaves the stored thresholds, which notify at the new max", () => {
    const node = new BudgetNode();
    const raise = (max: bigint) => decode(node.apply({ ...budget("total", { max }), keepsNotifyAt: true }));
    expect(raise(5n)).toEqual({ after: { max: 5n }, hasChanged: true });
    node.apply(budget("total", { max: 5n, notifyAt: [80] }));
    expect(raise(5n).hasChanged).toBe(false);
    expect(raise(100n).after).toEqual({ max: 100n, notifyAt: [80] });
    node.spend(79n);
    node.spend(1n);
    expect(node.notices()).toMatchObject([{ budget: "total", percent: 80, used: 80n, max: 100n }]);
  });

  it("has the same result in a dry run, which stores nothing", () => {
    const node = new BudgetNode({ total: 5n });
    const operation = budget("total", { max: 6n });
    const answer = runQuery(node.table, { kind: "ruleChange", operation });
    assert(answer.kind === "ruleChange");
    expect(decode(answer.outcome)).toEqual({ before: { max: 5n }, after: { max: 6n }, hasChanged: true });
    expect(node.apply(operation)).toEqual(answer.outcome);
  });

  it.each([
    ["a name that is not listed", SETTINGS, { name: "model=large" }, "POLICY_CONFLICT"],
    ["a rate limit", { max: 5n, windowMs: 1_000 }, {}, "POLICY_CONFLICT"],
    ["a policy with a measure", { max: 5n, unit: "day", measure: "peak" }, {}, "POLICY_CONFLICT"],
    ["a wide network", { ...SETTINGS, subjects: "ip" }, { subject: "10.0.0.0/8" }, "POLICY_CONFLICT"],
    [
      "an address in place of its network",
      { ...SETTINGS, subjects: "ip" },
      { subject: "2001%3Adb8%3A%3A1" },
      "POLICY_CHANGED",
    ],
    ["an unknown policy", SETTINGS, { policy: "other" }, "POLICY_NOT_FOUND"],
  ] as const)("is refused for %s", (_, settings, fields, code) => {
    const node = new BudgetNode();
    node.apply(putPolicy("q", settings));
    expect(node.apply({ ...budget("total", { max: 1n }), policy: "q", ...fields })).toMatchObject({ code });
  });

  it("applies to the next check of a subject that had no budget", () => {
    const node = new BudgetNode();
    node.apply(budget("total", { max: 1n }, "other"));
    node.spend(5n);
    node.apply(budget("total", { max: 5n }));
    expect(node.spend(1n).isExceeded).toBe(true);
  });
});

it.each([
  ["return if it is adopted", { adopts: true }, true],
  ["are discarded if it is replaced", {}, false],
] as const)("the budgets of a deleted policy %s", (_, fields, isExceeded) => {
  const node = new BudgetNode({ "key=k1": 5n });
  node.spend(5n);
  node.apply(putPolicy("p", undefined));
  node.apply({ ...putPolicy("p", SETTINGS), ...fields });
  expect(node.spend(1n).isExceeded).toBe(isExceeded);
});

describe("a page of budgets", () => {
  function start(): BudgetNode {
    const node = new BudgetNode({ total: 50n, "key=k1": 10n, "key=a:b": 20n });
    node.apply(budget("total", { max: 1n, fullSubject: "acme 2" }, "acme2"));
    node.spend(3n);
    node.reserve("a", 2n);
    return node;
  }

  it("has one subject's budgets by name, with their usage", () => {
    const { table } = start();
    const query = { kind: "budgets", policy: "p", subject: "acme", key: JANUARY, limit: 2 } as const;
    const key = { name: "key=k1", max: 10n, used: 3n, held: 2n };
    expect(
      [{}, { after: "key=k1" }, { name: "key=k1" }].map((page) => runQuery(table, { ...query, ...page })),
    ).toMatchObject([
      { page: { budgets: [{ name: "key=a:b", used: 0n, held: 0n }, key], next: "key=k1" } },
      { page: { budgets: [{ name: "total", used: 3n, held: 2n }], next: undefined } },
      { page: { budgets: [key], next: undefined } },
    ]);
  });

  it("of a whole policy continues from one subject to the next", () => {
    const { table } = start();
    const found: string[] = [];
    let after: string | undefined;
    do {
      const answer = runQuery(table, { kind: "policyBudgets", policy: "p", after, limit: 1 });
      assert(answer.kind === "policyBudgets" && answer.page !== undefined);
      found.push(
        ...answer.page.budgets.map(({ subject, fullSubject = subject, name }) => `${fullSubject} ${name}`),
      );
      after = answer.page.next;
    } while (after !== undefined);
    expect(found).toEqual(["acme 2 total", "acme key=a:b", "acme key=k1", "acme total"]);
  });
});

it("an erasure removes more budgets than fit into one step, and none of another subject", () => {
  const node = new BudgetNode();
  node.apply(budget("total", { max: 0n }, "acme2"));
  for (let at = 0; at < 210; at++) node.apply(budget(`key=ada-${at}`, { max: 0n }));
  const query = { kind: "inventory", subject: "acme", policies: [node.policy], limit: 200 } as const;
  expect(readInventory(query, node.table.subjectKeys()).parts[0]).toMatchObject({
    policy: "p",
    budgets: 200,
  });
  expect(node.spend(1n, { key: "ada-7", project: null }).isExceeded).toBe(true);
  node.erase("acme");
  expect(searchAfterBacklog(node.table, "ada-")).toEqual([]);
  expect(node.spend(1n, { key: "ada-7", project: null }).isExceeded).toBe(false);
  expect(node.table.search("acme2")).not.toEqual([]);
});
