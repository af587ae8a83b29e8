import { isDeepStrictEqual } from "node:util";
import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { slowCases } from "../../support/cases.ts";
import { CreditBench } from "../kits/credit-kit.ts";
import { START } from "../kits/limit-kit.ts";

const SUBJECT = "/v1/subjects/acme";

function drawAssignment(prng: Prng, now: number): object {
  const daysAgo = (...days: number[]): string => new Date(now - prng.pick(days) * DAY_MS).toISOString();
  const plan = (): string | null => prng.pick(["free", "pro", "pro", null]);
  const asOf = daysAgo(0, 1, 2, 4, 7);
  return {
    ...(prng.chance(0.85) && { plan: plan() }),
    ...(prng.chance(0.8) && { asOf }),
    ...(prng.chance(0.5) && { anchor: asOf, newPeriod: prng.chance(0.8) }),
    ...(prng.chance(0.3) && { next: prng.pick([null, { plan: plan(), from: daysAgo(-3, -1, 1) }]) }),
  };
}

it("an assignment that alters a limit or a usage row has one record, and sending it again has none", async () => {
  let unreported = 0;
  for (let seed = 1; seed <= Math.max(10, slowCases(100)); seed++) {
    const prng = new Prng(seed);
    const api = await CreditBench.start({ lateEvents: "30d" });
    await api.ok("PUT", "/v1/plans/free", { limits: { tokens: { max: 10 } } });
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 500 } } });
    await api.grant("g", 40);
    const read = async () => ({
      bill: [
        // `aboveLimit` is an estimate, whose method changes with any backdated request. It bills nothing.
        (await api.usage(`&since=${new Date(START - 40 * DAY_MS).toISOString()}`)).map(
          ({ aboveLimit, ...row }) => row,
        ),
        await api.get(SUBJECT),
      ],
      records: (await api.changes("?kind=assignment")).length,
    });
    for (let step = 0; step < 12; step++) {
      await api.passTo(new Date(api.service.time + prng.pick([0, 1, 1, 2]) * DAY_MS).toISOString());
      await api.record(`e${step}`, prng.pick([5, 60]));
      const request = drawAssignment(prng, api.service.time);
      for (const isRepeat of [false, true]) {
        const before = await read();
        const { changed } = Object(await (await api.send("PATCH", SUBJECT, request)).json());
        const after = await read();
        const hasEffect = !isDeepStrictEqual(before.bill, after.bill);
        const where = `seed ${seed}, step ${step}: ${JSON.stringify(request)}`;
        if (hasEffect || changed) expect(after.records - before.records, where).toBe(1);
        else if (isRepeat) expect(after.records - before.records, where).toBe(0);
        if (hasEffect && !changed) unreported++;
      }
    }
    api.service.telemetry.close();
  }
  expect(unreported).toBeGreaterThan(0);
});
