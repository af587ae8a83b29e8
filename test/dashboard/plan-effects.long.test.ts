/** Compares the prediction of the dialog that changes a plan with what a real node then does. */

import { inspect } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { describeRefusal } from "../../src/dashboard/subjects/plan-effects.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { CUSTOMER_NOW } from "../support/customer.ts";

const POLICIES = {
  quota: { max: 20, per: "month" },
  fixed: { max: 20, window: "30d" },
  blocking: { max: 20, window: "30d", blockFor: "1h" },
  sliding: { max: 20, window: "30d", algorithm: "sliding" },
  bucket: { max: 20, window: "30d", algorithm: "bucket" },
  slots: { max: 20, algorithm: "concurrent" },
} as const;
const NAMES = Object.keys(POLICIES);
const SUBJECTS = 300;

it("predicts whether the next call is refused after a change of plan, for random usage, credit, holds and overrides", async () => {
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
  const random = new Prng(160);
  const pick = <T>(...choices: T[]): T => random.pick(choices);
  const randomLimit = (policy: string) => ({
    max: pick(0, 10, 20, 30, 40),
    ...pick({}, {}, {}, { enforce: false }),
    ...(policy === "quota" && pick({}, { maxOverage: 10 })),
    ...(policy === "bucket" && pick({}, { burst: 10 })),
  });
  for (const [name, settings] of Object.entries(POLICIES)) await client.policies.put(name, settings);
  for (let plan = 0; plan < 12; plan++) {
    const limits = Object.fromEntries(NAMES.map((policy) => [policy, randomLimit(policy)]));
    await client.plans.put(`plan-${plan}`, { limits });
  }
  const rules = await client.policies.list();
  const plans = [undefined, ...(await client.plans.list())];
  let refusals = 0;
  for (let number = 0; number < SUBJECTS; number++) {
    const subject = `customer-${number}`;
    const policy = pick("quota", pick(...NAMES));
    const steps = [() => client.limit({ policy, subject, cost: pick(10, 20) })];
    const quotaSteps = [
      (id: string) => client.usage.record({ policy, subject, event: id, by: pick(10, 30) }),
      (id: string) => client.grants.put(policy, subject, id, { amount: 10 }),
      (id: string) => client.limit({ policy, subject, event: id, cost: 10, hold: "1h" }),
      () => client.policies.reset(policy, subject),
    ];
    await client.subjects.update(subject, { plan: pick(...plans)?.name ?? null });
    if (pick(true, false, false, false)) await client.policies.override(policy, subject, randomLimit(policy));
    for (let step = 0; step < 4; step++)
      await pick<(id: string) => Promise<unknown>>(
        ...steps,
        ...(policy === "quota" ? quotaSteps : []),
      )(`id-${step}`);
    const usage = (await client.subjects.get(subject)).limits.find((limit) => limit.policy === policy);
    // The dialog does not mention an unused limit that was 0 already.
    if (usage === undefined || (usage.limit === 0n && usage.used === 0n)) continue;
    const plan = pick(...plans);
    const change = { usage, rule: rules.find(({ name }) => name === policy), planned: plan?.limits[policy] };
    await client.subjects.update(subject, { plan: plan?.name ?? null });
    const { allowed } = await client.limit({ policy, subject });
    expect(describeRefusal(change) === undefined, inspect(change, { depth: 3 })).toBe(allowed);
    if (!allowed) refusals++;
  }
  expect(refusals).toBeGreaterThan(SUBJECTS / 10);
  expect(refusals).toBeLessThan(SUBJECTS / 2);
});
