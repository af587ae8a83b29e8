/** A budget only refuses and notifies. */

import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../../src/base/index.ts";
import {
  type CheckLimits,
  isRefusal,
  type Limit,
  type Outcome,
} from "../../../../src/state-machine/index.ts";
import { sized } from "../../../support/cases.ts";
import { putBudget, withLabels } from "../../generators/budget-commands.ts";
import { check, resetSubject } from "../../generators/limiter-commands.ts";
import { putGrant } from "../../generators/plan-commands.ts";
import { MONTHLY } from "./account.ts";
import { StateMachineCluster } from "./cluster.ts";

const SEEDS = sized(10, 100);
const STEPS = 200;
const LABELS = ["project=a", "project=b"];

function createCluster(labels?: readonly string[]): StateMachineCluster {
  const cluster = new StateMachineCluster(Date.UTC(2030, 0, 10));
  cluster.changePolicy({ settings: { ...MONTHLY, max: 60n, maxOverage: 50n, notifyAt: [50], labels } });
  return cluster;
}

/** A check, a reservation, a usage event or a refund. Some calls settle a recent reservation. */
function drawCall(prng: Prng, step: number, time: number): CheckLimits {
  const call: Limit = { policy: "p", subject: "a", cost: BigInt(prng.between(1, 25)), event: `e${step}` };
  const settlement = check({ ...call, event: `e${step - prng.between(1, 3)}` });
  return prng.pick<CheckLimits>([
    check({ ...call, event: undefined }),
    { ...check(call), hold: { afterMs: 2 * DAY_MS } },
    { ...check(call), hold: { afterMs: 4 * DAY_MS } },
    settlement,
    { ...settlement, isUsage: true },
    { ...check({ ...call, at: time - prng.between(0, 5 * DAY_MS) }), isUsage: true },
    check({ ...call, cost: -5n, event: prng.pick([undefined, call.event]) }),
  ]);
}

function changeAccount(prng: Prng, step: number, clusters: readonly StateMachineCluster[]): void {
  const dice = prng.real();
  for (const cluster of clusters) {
    const newPeriod = cluster.time - (cluster.time % 1_000);
    if (dice < 0.02)
      cluster.changeOverride("a", { settings: { anchor: new Date(newPeriod).toISOString() }, newPeriod });
    else if (dice < 0.07) cluster.apply(putGrant("p", "a", `g${step}`, 30n));
    else if (dice < 0.09) cluster.check(resetSubject("p", "a"));
  }
}

/** The serial of a calendar can be part of a key. */
function runInvoiceJob(cluster: StateMachineCluster) {
  return cluster.runInvoiceJob().rows.map(({ key: _key, override: _override, ...row }) => row);
}

function isAllowed(outcome: Outcome): boolean {
  return (
    outcome.kind === "done" && (outcome.parts ?? []).every(isAllowed) && !outcome.verdicts?.some(isRefusal)
  );
}

it("the invoices for the same accepted calls are equal with and without labels and budgets", () => {
  const counts = { refusals: 0, granted: 0, overage: 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    const prng = new Prng(seed);
    const budgeted = createCluster(["project"]);
    const plain = createCluster();
    for (let step = 0; step < STEPS; step++) {
      const time = plain.time + prng.between(1, DAY_MS);
      for (const cluster of [budgeted, plain]) cluster.advanceTo(time);
      if (prng.chance(0.05)) budgeted.restart();
      const settings = prng.chance(0.9) ? { max: BigInt(prng.between(0, 150)), notifyAt: [50] } : undefined;
      if (prng.chance(0.1)) budgeted.apply(putBudget("p", "a", prng.pick(["total", ...LABELS]), settings));
      changeAccount(prng, step, [budgeted, plain]);
      const call = drawCall(prng, step, time);
      const outcome = budgeted.check(withLabels(call, [prng.pick(LABELS)]));
      const part = outcome.kind === "done" ? outcome.parts?.[0] : undefined;
      if (outcome.kind === "done" && outcome.verdicts?.[0]?.budget?.isExceeded) counts.refusals++;
      else if (part?.kind === "refused" && part.detail.includes("recorded with the label"))
        expect(plain.check(call)).toMatchObject({
          parts: [{ verdicts: [{ event: { isDuplicate: true } }] }],
        });
      else expect(isAllowed(plain.check(call)), `seed ${seed}, step ${step}`).toBe(isAllowed(outcome));
    }
    const invoices = runInvoiceJob(budgeted);
    expect(invoices, `seed ${seed}`).toEqual(runInvoiceJob(plain));
    counts.granted += invoices.filter(({ granted }) => granted > 0n).length;
    counts.overage += invoices.filter(({ overage }) => overage > 0n).length;
  }
  expect(counts.refusals).toBeGreaterThan(10 * SEEDS);
  expect(Math.min(counts.granted, counts.overage)).toBeGreaterThan(SEEDS / 2);
});
