/**
 * Runs a short scenario with the product in this copy of the repository, so that modified copies can be tested too:
 *
 *     node test/chaos/short-scenario.ts SCENARIO
 *
 * Prints one JSON object, a {@link RunSummary}.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { evaluate } from "../../chaos/checkers/evaluation.ts";
import { Machines } from "../../chaos/cluster/machines.ts";
import { ProcessCluster } from "../../chaos/cluster/process-cluster.ts";
import { listFigures } from "../../chaos/report/figures.ts";
import { runScenario } from "../../chaos/runner.ts";
import { losePower } from "../../chaos/scenarios/power-loss.ts";
import { type PreparedScenario, type Scenario, waitForWrites } from "../../chaos/scenarios/scenario.ts";

export interface RunSummary {
  /** Whether the scenario ran to its end. */
  readonly ended: boolean;
  /** Violated guarantees, and the reason if the scenario did not finish. */
  readonly violations: readonly string[];
  /** The number of effective faults. */
  readonly faults: number;
  readonly acknowledged: number;
  /** The figures of the report, by name. */
  readonly figures: Readonly<Record<string, string>>;
}

const WRITES = 300;

async function noFaults(): Promise<PreparedScenario> {
  const cluster = await ProcessCluster.start();
  return { cluster, run: ({ load }) => waitForWrites(load, 3 * WRITES) };
}

/**
 * The duration of a pause, ms. Readers give up after 2 s, so later reads know what was acknowledged in the meantime.
 */
const PAUSE_MS = 3_000;

/** Pauses a follower three times. When it continues, requests are waiting for it. */
async function pauseFollower(): Promise<PreparedScenario> {
  const cluster = await ProcessCluster.start();
  return {
    cluster,
    run: async ({ load, faults }) => {
      for (let round = 0; round < 3; round++) {
        await waitForWrites(load, WRITES / 4);
        const leader = await cluster.leader();
        const follower = cluster.nodes.find(({ id }) => id !== leader)?.id ?? leader;
        cluster.pause(follower);
        await sleep(PAUSE_MS);
        await waitForWrites(load, WRITES / 4);
        cluster.resume(follower);
        faults.recordInstant("pause", [follower], { effective: true });
      }
      await waitForWrites(load, WRITES / 4);
    },
  };
}

/** Cuts off the leader, kills it a moment later, and restores the others without it. */
async function killLeaderLast(): Promise<PreparedScenario> {
  const cluster = await ProcessCluster.start();
  return {
    cluster,
    run: async ({ load, faults }) => {
      await waitForWrites(load, WRITES);
      const leader = await cluster.leader();
      const others = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
      await cluster.kill(...others);
      await sleep(300);
      await cluster.kill(leader);
      faults.recordInstant("kill", [leader], { effective: true });
      for (const id of others) cluster.spawn(id);
      await waitForWrites(load, WRITES);
      // Report problems as soon as possible, because a broken product may not reach the end.
      const [problem] = (await load.stop()).problems;
      if (problem !== undefined) throw new Error(problem);
      await cluster.startNode(leader);
    },
  };
}

async function powerLoss(): Promise<PreparedScenario> {
  const machines = await Machines.start();
  return { cluster: machines.scenarioCluster, run: (harness) => losePower(machines, harness, 2) };
}

const SETUPS: Readonly<Record<string, () => Promise<PreparedScenario>>> = {
  "no-faults": noFaults,
  "pause-follower": pauseFollower,
  "lonely-death": killLeaderLast,
  "power-loss": powerLoss,
};

async function main(name: string): Promise<RunSummary> {
  const setup = SETUPS[name];
  if (setup === undefined) throw new RangeError(`there is no scenario ${name}`);
  const directory = mkdtempSync(join(tmpdir(), "raftally-scenario-"));
  const scenario: Scenario = { name, about: name, expectsNoFailures: false, requiredFaults: {}, setup };
  const { signal } = new AbortController();
  try {
    const options = { seed: 7, durationMs: 0, directory, log: () => undefined, signal };
    const run = await runScenario(scenario, options);
    const result = evaluate(run);
    const verdicts = result.verdicts.filter(({ valid }) => valid !== true);
    return {
      ended: true,
      violations: [...run.violations, ...verdicts.map(({ checker, detail }) => `${checker}: ${detail}`)],
      faults: run.faults.spans.filter(({ effective }) => effective).length,
      acknowledged: run.result.acknowledged,
      figures: Object.fromEntries(listFigures(result).map((figure) => [figure.name, figure.value])),
    };
  } catch (error) {
    return { ended: false, violations: [String(error)], faults: 0, acknowledged: 0, figures: {} };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

process.stdout.write(`${JSON.stringify(await main(process.argv[2] ?? ""))}\n`, () => process.exit(0));
