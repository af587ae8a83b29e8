/** Imports of daily totals without IDs, between dated changes of plan, compared with a model that knows no periods. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { OPERATOR } from "../../api/kits/kit.ts";
import { memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { sized } from "../../support/cases.ts";
import { raftally } from "../terminal.ts";

const HOUR_MS = DAY_MS / 24;
const STEPS = 30;
const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR };

/** Each total, by the CSV cells of its subject and its day. */
type Totals = Map<string, number>;

/** Draws totals of the last two days, today and tomorrow. Some of them differ from `stored`. */
function drawFile(prng: Prng, time: number, stored: Totals): Totals {
  const file: Totals = new Map();
  do {
    const day = new Date(time + prng.pick([-2, -1, 0, 0, 1]) * DAY_MS).toISOString().slice(0, 10);
    const slot = `${prng.pick(["ada", "ada", "bob"])},${day}`;
    file.set(slot, (stored.get(slot) ?? 100) + (prng.chance(0.4) ? 250 : 0));
  } while (prng.chance(0.4));
  return file;
}

it.each(Array.from({ length: sized(12, 60) }, (_, at) => at + 1))(
  "an import stops exactly if one of its totals has changed, and each total is billed once (seed %i)",
  async (seed) => {
    const prng = new Prng(seed);
    const directory = temporaryDirectory();
    const path = join(directory.path, "totals.csv");
    const cluster = memoryCluster();
    const { client, service } = cluster;
    syncClock(cluster);
    vi.stubGlobal("fetch", cluster.fetch);
    onTestFinished(() => {
      vi.unstubAllGlobals();
      directory.remove();
    });
    const per = prng.pick(["week", "month"] as const);
    await client.policies.put("llm", { max: 10, per, lateEvents: "3d" });
    // A plan without an allowance carries no usage into its first period.
    await client.plans.put("metered", { limits: { llm: { max: 0 } } });
    await client.plans.put("team", { limits: { llm: { max: 5_000 } } });
    // Among many other subjects, the import lists the periods of each of its subjects, and not those of the policy.
    for (let other = prng.pick([0, 210]); other > 0; other--)
      await client.usage.record({ policy: "llm", subject: `other-${other}`, event: "e", by: 0 });
    const stored: Totals = new Map();
    for (let step = 0; step < STEPS; step++) {
      service.time += prng.pick([1, 1, 3, 9, 20]) * HOUR_MS;
      if (prng.chance(0.2)) {
        const anchor = new Date(service.time - prng.pick([0, 5, 30, 70]) * HOUR_MS);
        const plan = prng.pick(["metered", "team"]);
        await client.subjects.update("ada", { plan, anchor, asOf: anchor, newPeriod: true });
        continue;
      }
      const file = drawFile(prng, service.time, stored);
      writeFileSync(path, ["tenant,date,units", ...file].join("\n"));
      const { exitCode, error } = await raftally(["import", path, "--usage", "llm", "--yes"], ENVIRONMENT);
      const hasChanged = file.entries().some(([slot, total]) => total !== (stored.get(slot) ?? total));
      if (!hasChanged) for (const [slot, total] of file) stored.set(slot, total);
      const { counters } = await client.list({ prefix: "llm:" });
      expect(
        [exitCode, counters.reduce((sum, { value }) => sum + Number(value), 0)],
        `step ${step}: ${error}`,
      ).toEqual([hasChanged ? 1 : 0, stored.values().reduce((sum, total) => sum + total, 0)]);
    }
  },
);
