import { describe, expect, it } from "vitest";
import { add } from "../../generators/commands.ts";
import { BudgetNode, budget, FEBRUARY_MS, JANUARY, WEB } from "./node.ts";

function start(name: string = "key=k1"): BudgetNode {
  const node = new BudgetNode({}, { notifyAt: [100] });
  node.apply(budget(name, { max: 10n, notifyAt: [50, 80] }));
  return node;
}

const list = (node: BudgetNode): string[] =>
  node.notices().map(({ name, budget, percent, cost }) => `${name} ${budget} ${percent ?? `cost ${cost}`}`);

describe("a budget's threshold", () => {
  it("sends one notice in each period when recorded usage reaches it", () => {
    const node = start();
    node.reserve("a", 9n);
    expect(list(node)).toEqual([]);
    node.use("a", 5n);
    expect(node.notices()).toMatchObject([
      { subject: "acme", budget: "key=k1", used: 5n, max: 10n, percent: 50 },
    ]);
    for (const cost of [-1n, 1n, 3n, 1n]) node.spend(cost);
    expect(list(node)).toEqual(["2026-01 key=k1 50", "2026-01 key=k1 80"]);
    node.time = FEBRUARY_MS;
    node.spend(8n);
    expect(list(node).slice(2)).toEqual(["2026-02 key=k1 50", "2026-02 key=k1 80"]);
  });

  it("sends its notice again after the budget has changed, but not after it was stored unchanged", () => {
    const node = start();
    node.spend(6n);
    for (const max of [10n, 12n]) {
      node.apply(budget("key=k1", { max, notifyAt: [50, 80] }));
      node.spend(1n);
    }
    expect(node.notices().map(({ percent, max }) => [percent, max])).toEqual([
      [50, 10n],
      [50, 12n],
    ]);
  });

  it("sends no notice about a period that has ended", () => {
    const node = start();
    node.time = FEBRUARY_MS;
    node.use("late", 9n, WEB, { at: FEBRUARY_MS - 1 });
    expect(list(node)).toEqual([]);
  });

  it("is reached by a confirmation and by an increment", () => {
    const node = start();
    node.apply(budget("total", { max: 100n, notifyAt: [100] }));
    node.reserve("a", 5n);
    node.apply({ kind: "resolveHold", key: JANUARY, id: "a", confirms: true });
    node.apply(add(JANUARY, 95n));
    expect(list(node)).toEqual(["2026-01 key=k1 50", "2026-01 total 100"]);
  });
});

describe("a budget's refusal", () => {
  it("sends one notice of the budget, and a flood of refusals then writes nothing", () => {
    const node = start();
    node.spend(4n);
    node.spend(7n);
    expect(node.notices()).toMatchObject([{ budget: "key=k1", used: 4n, max: 10n, cost: 7n, left: 6n }]);
    const { entries } = node;
    for (const cost of [7n, 8n, 99n]) expect(node.spend(cost).isExceeded).toBe(true);
    expect(node.entries).toBe(entries);
  });

  it("is not reported if holds cause it, or if the call exceeds the whole budget while smaller calls fit", () => {
    const node = start();
    node.reserve("a", 8n);
    for (const cost of [3n, 11n]) expect(node.spend(cost).isExceeded).toBe(true);
    expect(list(node)).toEqual([]);
  });

  it("is reported for a budget of 0, even by a read, and before the subject has any usage", () => {
    const node = new BudgetNode({ "key=k1": 5n, "key=k2": 0n });
    node.spend(6n);
    node.spend(1n, { ...WEB, key: "k2" });
    expect(list(node)).toEqual(["2026-01 key=k2 cost 1"]);
  });

  it("reports the thresholds that a lowered budget has passed", () => {
    const node = start();
    node.spend(4n);
    node.apply(budget("key=k1", { max: 4n, notifyAt: [100] }));
    node.spend(1n);
    expect(list(node)).toEqual(["2026-01 key=k1 100", "2026-01 key=k1 cost 1"]);
  });
});
