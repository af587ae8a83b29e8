import { describe, expect, it } from "vitest";
import type { Outcome } from "../../../../src/state-machine/index.ts";
import { add, batch, keyed } from "../../generators/commands.ts";
import { check, HOUR_MS, putOverride, putPolicy, type Settings } from "../../generators/limiter-commands.ts";
import { putGrant } from "../../generators/plan-commands.ts";
import { BudgetNode, FEBRUARY_MS, HOLD, JANUARY } from "../budgets/node.ts";

/** A quota of 100, of which the hold `a` has 10. */
function reserveTen(settings: Partial<Settings> = {}): BudgetNode {
  const node = new BudgetNode({}, { max: 100n, ...settings });
  node.reserve("a", 10n);
  return node;
}

function resize(id: string, by: bigint, key: string = JANUARY) {
  return { kind: "resizeHold", key, id, by } as const;
}

function expectLeft(outcome: Outcome, leftInQuota: bigint): void {
  expect(outcome).toMatchObject({ code: "LIMIT_REACHED", limit: { leftInQuota } });
}

describe("a resize in an enforced quota", () => {
  it("must fit beside the usage and the other holds", () => {
    const node = reserveTen();
    node.spend(20n);
    node.reserve("b", 30n);
    expectLeft(node.resize("a", 51n), 40n);
    expect(node.resize("a", 50n).kind).toBe("done");
  });

  it("can use credit and maxOverage", () => {
    const node = reserveTen({ maxOverage: 7n });
    node.apply(putGrant("p", "acme", "top-up", 50n));
    expectLeft(node.resize("a", 158n), 147n);
    expect(node.resize("a", 157n).kind).toBe("done");
  });

  it("follows the subject's override, and gets no credit under an override of 0", () => {
    const node = reserveTen();
    node.apply(putGrant("p", "acme", "top-up", 50n));
    node.apply(putOverride("p", "acme", { max: 200n }));
    expectLeft(node.resize("a", 251n), 240n);
    node.apply(putOverride("p", "acme", { max: 0n }));
    expectLeft(node.resize("a", 11n), 0n);
  });

  it("can shrink a hold while the quota is exceeded", () => {
    const node = reserveTen();
    node.use("large", 500n, { key: null, project: null });
    expect(node.resize("a", 9n).kind).toBe("done");
  });

  it("has the limit of the hold's period after that period has ended", () => {
    const node = new BudgetNode({}, { max: 100n });
    node.time = FEBRUARY_MS - 1_000;
    node.reserve("a", 10n);
    node.time = FEBRUARY_MS + 1_000;
    node.apply(putOverride("p", "acme", { max: 900n }));
    expectLeft(node.resize("a", 101n), 90n);
  });

  it("cannot spend the credit that an earlier confirmation of its batch needs", () => {
    const node = reserveTen();
    node.apply(putGrant("p", "acme", "top-up", 50n));
    node.reserve("b", 130n);
    const confirm = { kind: "resolveHold", key: JANUARY, id: "b", confirms: true } as const;
    expectLeft(node.apply(batch(confirm, resize("a", 21n))), 10n);
    expect(node.apply(batch(confirm, resize("a", 20n))).kind).toBe("done");
  });

  it("is limited even if an increment has made the hold, in a period that no check has stored", () => {
    const node = new BudgetNode({}, { max: 100n });
    node.apply(add(JANUARY, 10n, { once: "a", expiry: { ...HOLD, holds: true } }));
    expectLeft(node.resize("a", 101n), 90n);
  });

  it("succeeds in a retry once the quota has room", () => {
    const node = reserveTen();
    expectLeft(node.apply(resize("a", 150n), keyed("k")), 90n);
    node.apply(putOverride("p", "acme", { max: 200n }));
    expect(node.apply(resize("a", 150n), keyed("k")).kind).toBe("done");
  });
});

describe("a resize is not limited", () => {
  it("by a quota that is not enforced", () => {
    expect(reserveTen({ enforce: false }).resize("a", 5_000n).kind).toBe("done");
  });

  it("by a fixed window", () => {
    const node = reserveTen();
    node.apply(putPolicy("rate", { max: 100n, windowMs: HOUR_MS }));
    node.run({ ...check({ policy: "rate", subject: "acme", cost: 10n, event: "a" }), hold: HOLD });
    expect(node.apply(resize("a", 5_000n, "rate:acme:window")).kind).toBe("done");
  });

  it("in cluster version 13", () => {
    const node = reserveTen();
    node.format = 12;
    expect(node.resize("a", 5_000n).kind).toBe("done");
  });
});
