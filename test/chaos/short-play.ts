/**
 * Runs a short scenario with the product in this copy of the repository, so that modified copies can be tested too:
 *
 *     node test/chaos/short-play.ts SCENARIO
 *
 * Prints one JSON object, a {@link Judgement}.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Machines } from "../../chaos/broken/machines.ts";
import { losePower } from "../../chaos/broken/power-loss.ts";
import { Cluster } from "../../chaos/cluster.ts";
import { listFigures } from "../../chaos/figures.ts";
import { play } from "../../chaos/play.ts";
import { type Scenario, type Stage, served } from "../../chaos/scenario.ts";
import { judged } from "../../chaos/verdict.ts";

export interface Judgement {
  /** Whether the scenario ran to its end. */
  readonly ended: boolean;
  /** Broken promises, and the reason if the scenario did not finish. */
  readonly wrong: readonly string[];
  /** The number of effective faults. */
  readonly faults: number;
  readonly acknowledged: number;
  /** The figures of the report, by name. */
  readonly figures: Readonly<Record<string, string>>;
}

const SERVED = 300;

async function calm(): Promise<Stage> {
  const cluster = await Cluster.start();
  return { cluster, run: ({ load }) => served(load, 3 * SERVED) };
}

/**
 * The duration of a pause, ms. Readers give up after 2 s, so later reads know what was acknowledged in the meantime.
 */
const NAP_MS = 3_000;

/** Pauses a follower three times. When it continues, requests are waiting for it. */
async function naps(): Promise<Stage> {
  const cluster = await Cluster.start();
  return {
    cluster,
    run: async ({ load, faults }) => {
      for (let nap = 0; nap < 3; nap++) {
        await served(load, SERVED / 4);
        const leader = await cluster.leader();
        const follower = cluster.nodes.find(({ id }) => id !== leader)?.id ?? leader;
        cluster.pause(follower);
        await sleep(NAP_MS);
        await served(load, SERVED / 4);
        cluster.resume(follower);
        faults.once("pause", [follower], { effective: true });
      }
      await served(load, SERVED / 4);
    },
  };
}

/** Cuts off the leader, kills it a moment later, and restores the others without it. */
async function lonelyDeath(): Promise<Stage> {
  const cluster = await Cluster.start();
  return {
    cluster,
    run: async ({ load, faults }) => {
      await served(load, SERVED);
      const leader = await cluster.leader();
      const others = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
      await cluster.kill(...others);
      await sleep(300);
      await cluster.kill(leader);
      faults.once("kill", [leader], { effective: true });
      for (const id of others) cluster.spawn(id);
      await served(load, SERVED);
      // Report problems as soon as possible, because a broken product may not reach the end.
      const [problem] = (await load.stop()).problems;
      if (problem !== undefined) throw new Error(problem);
      await cluster.startNode(leader);
    },
  };
}

async function powerLoss(): Promise<Stage> {
  const machines = await Machines.start();
  return { cluster: machines.staged, run: (act) => losePower(machines, act, 2) };
}

const STAGES: Readonly<Record<string, () => Promise<Stage>>> = {
  calm,
  naps,
  "lonely-death": lonelyDeath,
  "power-loss": powerLoss,
};

async function main(name: string): Promise<Judgement> {
  const stage = STAGES[name];
  if (stage === undefined) throw new RangeError(`there is no play ${name}`);
  const directory = mkdtempSync(join(tmpdir(), "raftally-play-"));
  const scenario: Scenario = { name, about: name, harmless: false, needs: {}, stage };
  const { signal } = new AbortController();
  try {
    const options = { seed: 7, durationMs: 0, directory, say: () => undefined, signal };
    const played = await play(scenario, options);
    const result = judged(played);
    const verdicts = result.verdicts.filter(({ valid }) => valid !== true);
    return {
      ended: true,
      wrong: [...played.wrong, ...verdicts.map(({ checker, detail }) => `${checker}: ${detail}`)],
      faults: played.faults.spans.filter(({ effective }) => effective).length,
      acknowledged: played.result.acknowledged,
      figures: Object.fromEntries(listFigures(result).map((figure) => [figure.name, figure.value])),
    };
  } catch (error) {
    return { ended: false, wrong: [String(error)], faults: 0, acknowledged: 0, figures: {} };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

process.stdout.write(`${JSON.stringify(await main(process.argv[2] ?? ""))}\n`, () => process.exit(0));
