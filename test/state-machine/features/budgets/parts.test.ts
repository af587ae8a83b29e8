import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { add } from "../../generators/commands.ts";
import { check, START_MS } from "../../generators/limiter-commands.ts";
import { BudgetNode, FEBRUARY_MS, JANUARY, WEB } from "./node.ts";

const parts = (node: BudgetNode, name: string) => {
  const { subtotals = new Map(), unlabelled } = node.amounts(name);
  return { ...Object.fromEntries(subtotals), null: unlabelled };
};

describe("the parts of an invoice by one name", () => {
  it("add up to its usage, with checks, increments and refunds, and without holds", () => {
    const node = new BudgetNode();
    node.spend(10n);
    node.use("a", 5n, { key: null, project: "app", key_2: "x" });
    node.reserve("b", 99n, { key: "held", project: "web" });
    node.apply(add(JANUARY, 1n));
    node.use("refund", -3n, { key: null, project: "web" });
    expect(node.amounts().used).toBe(13n);
    expect(parts(node, "project")).toEqual({ app: 5n, web: 7n, null: 1n });
    expect(parts(node, "key")).toEqual({ k1: 10n, null: 3n });
    expect(parts(node, "model")).toEqual({ null: 13n });
  });

  it("come in pages of 1,000 values", () => {
    const node = new BudgetNode();
    for (const first of [0, 600]) {
      const limits = Array.from({ length: 600 }, (_, at) => {
        const key = `${first + at}`.padStart(4, "0");
        return { policy: "p", subject: "acme", cost: 2n, event: key, labels: [`key=${key}`, "project=web"] };
      });
      node.run({ ...check(...limits), isUsage: true });
    }
    const pages = [undefined, "0999"].map((after) => node.amounts("key", after));
    expect(
      pages.map(({ subtotals, nextSubtotal, unlabelled }) => [subtotals?.size, nextSubtotal, unlabelled]),
    ).toEqual([
      [1_000, "0999", 0n],
      [200, undefined, 0n],
    ]);
  });

  it("stay when keepEvents drops the events, and later events keep their labels after a clock reset", () => {
    const node = new BudgetNode({}, { lateMs: DAY_MS, keepEventsMs: 60 * DAY_MS });
    for (const id of ["a", "b"]) node.use(id, 2n, WEB);
    expect(node.statement()).toEqual(["key=k1 project=web", "key=k1 project=web"]);
    node.pass(FEBRUARY_MS + 60 * DAY_MS - START_MS);
    expect(node.statement()).toEqual([]);
    expect(parts(node, "key")).toEqual({ k1: 4n, null: 0n });
    expect(node.apply({ kind: "resetClock" }, undefined, START_MS + DAY_MS).kind).toBe("done");
    node.time = START_MS + 2 * DAY_MS;
    node.use("c", 1n, WEB);
    expect(node.statement()).toEqual(["key=k1 project=web"]);
  });

  it("expire with their counter", () => {
    const node = new BudgetNode({}, { keepMs: DAY_MS });
    node.spend(3n, { key: "ada", project: null });
    node.pass(FEBRUARY_MS + DAY_MS - START_MS);
    expect(parts(node, "key")).toEqual({ null: 0n });
    expect(node.table.search("key=")).toEqual([]);
  });
});
