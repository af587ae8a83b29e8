import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../../src/base/index.ts";
import type { PolicySettings } from "../../../../src/state-machine/index.ts";
import { EVENT_LOG } from "../../../../src/state-machine/storage/event-log/log-rows.ts";
import { MONTHLY } from "./account.ts";
import { StateMachineCluster, type Usage } from "./cluster.ts";

const SEEDS = 12;
const STEPS = 300;

function createCluster(settings: Partial<PolicySettings>): StateMachineCluster {
  const cluster = new StateMachineCluster(Date.UTC(2030, 0, 10));
  cluster.changePolicy({ settings: { ...MONTHLY, ...settings } });
  return cluster;
}

/** Half of the events are redeliveries, and half of those have a corrected timestamp. */
function drawUsage(prng: Prng, sent: readonly Usage[], time: number): Usage {
  const earlier = prng.chance(0.5) ? sent[prng.between(0, sent.length)] : undefined;
  if (earlier === undefined) {
    const at = time - prng.pick([0, prng.between(0, 90 * DAY_MS)]);
    return { subject: "a", cost: BigInt(prng.between(1, 30)), event: `e${time}`, at, ifClosed: "current" };
  }
  const shiftMs = prng.pick([0, prng.between(-40 * DAY_MS, 40 * DAY_MS)]);
  return { ...earlier, at: Math.min(time, (earlier.at ?? 0) + shiftMs) };
}

/** Returns the number of redeliveries that only the policy with `keepEvents` has refused. */
function compareInvoices(seed: number, settings: Partial<PolicySettings>): number {
  const prng = new Prng(seed);
  const dropping = createCluster({ ...settings, keepEventsMs: 51 * DAY_MS });
  const keeping = createCluster(settings);
  const both = [dropping, keeping];
  const sent: Usage[] = [];
  let refusedRepeats = 0;
  for (let step = 0; step < STEPS; step++) {
    const time = dropping.time + prng.between(1, 2 * DAY_MS);
    dropping.workLimit = prng.pick([0, 0, 10, 1_000]);
    for (const cluster of both) cluster.advanceTo(time);
    if (prng.chance(0.05)) dropping.restart();
    if (prng.chance(0.04)) {
      const newPeriod = time - (time % 1_000);
      const change = { settings: { anchor: new Date(newPeriod).toISOString() }, newPeriod };
      for (const cluster of both) cluster.changeOverride("a", change);
    }
    if (prng.chance(0.03))
      for (const cluster of both)
        cluster.apply({ kind: "grant", policy: "p", subject: "a", id: `g${step}`, amount: 40n });
    const drawn = drawUsage(prng, sent, time);
    const usage = settings.measure === "distinct" ? { ...drawn, cost: 1n } : drawn;
    const { status } = dropping.send(usage);
    if (status === "expired") refusedRepeats += Number(sent.some(({ event }) => event === usage.event));
    else expect(keeping.send(usage).status, `seed ${seed}, step ${step}`).toBe(status);
    if (status === "counted") sent.push(usage);
  }
  expect(dropping.runInvoiceJob(), `seed ${seed}`).toEqual(keeping.runInvoiceJob());
  dropping.workLimit = 1_000_000;
  dropping.advanceTo(dropping.time);
  expect(dropping.countRows(EVENT_LOG)).toBeLessThan(keeping.countRows(EVENT_LOG) * 0.6);
  // A node that has never flushed reaches the same digest.
  dropping.upgrade();
  return refusedRepeats;
}

it.each([{}, { measure: "distinct", max: 5n }, { measure: "peak", max: 20n }] as const)(
  "the invoices of a policy with %o are equal with and without keepEvents",
  (settings) => {
    let refusedRepeats = 0;
    for (let seed = 1; seed <= SEEDS; seed++) refusedRepeats += compareInvoices(seed, settings);
    expect(refusedRepeats).toBeGreaterThan(10 * SEEDS);
  },
);
