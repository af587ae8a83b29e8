/** A step stops after 200 rows, so the order in which it removes them decides the state that all nodes must have. */

import { expect, it } from "vitest";
import { payloadFormat } from "../../../../src/state-machine/index.ts";
import { RELEASE_3_0 } from "../../../support/released.ts";
import { DAY_MS, putOverride } from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../../generators/plan-commands.ts";
import { ErasingNode } from "./node.ts";

const ADA = "ada";

function repeat(times: number, action: (round: number) => unknown): void {
  for (let round = 0; round < times; round++) action(round);
}

function addGrantsAndOverrides(node: ErasingNode): void {
  node.count(1n, ADA);
  repeat(150, (round) => {
    node.apply(putGrant("p", ADA, `g${round}`, 5n));
    node.apply(putGrant("p", ADA, `g${round}`));
  });
  repeat(100, (round) => {
    node.time += 1_000;
    node.apply(putOverride("p", ADA, { max: BigInt(20 + round) }));
  });
}

function addPeriodsAndNotices(node: ErasingNode): void {
  repeat(210, (round) => {
    node.time += DAY_MS;
    node.record(ADA, `e${round}`, { cost: 15n });
  });
}

function addChangesOfPlan(node: ErasingNode): void {
  for (const plan of ["even", "odd"]) node.apply(putPlan(plan, { p: { max: BigInt(plan.length) } }));
  repeat(150, (round) => {
    node.time += 1_000;
    node.apply(assign(ADA, { plan: round % 2 === 0 ? "even" : "odd" }));
  });
}

it.each([
  {
    data: "voided grants and changes of an override",
    add: addGrantsAndOverrides,
    digests: [2477331055261647, 439549462406197, 3081517872288199, 980985566748433, 1660814781456195],
  },
  {
    data: "periods and notices",
    add: addPeriodsAndNotices,
    digests: [4160065722870729, 2043489743521096, 2267084381686645, 1845031360576878, 1990225591377383],
  },
  { data: "changes of plan", add: addChangesOfPlan, digests: [1707476321208767, 3039269435761513] },
])(
  "each step of an erasure with over 200 rows of $data has the digest of release 3.0.0",
  ({ add, digests }) => {
    const node = new ErasingNode({ max: 10n, unit: "day", keepMs: 400 * DAY_MS, notifyAt: [50] });
    node.format = payloadFormat(RELEASE_3_0.clusterVersion) ?? node.format;
    add(node);
    const found: unknown[] = [];
    node.begin(ADA).finish(({ operation }) => {
      const outcome = node.apply(operation);
      found.push(node.table.totals().digest);
      return outcome;
    });
    expect(found).toEqual(digests);
  },
);
