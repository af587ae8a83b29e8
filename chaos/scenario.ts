/** The definition of a scenario. scenarios.ts has the list. */

import { setTimeout as sleep } from "node:timers/promises";
import type { FaultLog } from "./faults.ts";
import type { Load } from "./load.ts";
import type { Random } from "./random.ts";
import type { Target } from "./target.ts";

export interface Scenario {
  readonly name: string;
  /** One line for `--list`. */
  readonly about: string;
  /** Whether the scenario contains only normal operations and no faults, so that no client request may fail. */
  readonly harmless: boolean;
  /**
   * Returns what this machine lacks to run the scenario ("needs …"), or undefined. Leave it out if nothing is needed.
   */
  readonly lacks?: () => Promise<string | undefined>;
  /** The minimum number of effective faults of each kind. With fewer, the run proves nothing. */
  readonly needs: Readonly<Record<string, number>>;
  /** Whether the scenario lasts for `durationMs`, instead of ending after its faults. */
  readonly isTimed?: boolean;
  readonly stage: (options: StageOptions) => Promise<Stage>;
}

export interface StageOptions {
  /** The source of all random choices. */
  readonly random: Random;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
}

/** A running cluster, and the scenario to run on it. */
export interface Stage {
  readonly cluster: StagedCluster;
  /** Leaves the cluster healthy: every node runs, and all links work. */
  readonly run: (act: Act) => Promise<void>;
}

export interface StagedCluster extends Target {
  /** The folder with the data and logs of all nodes. */
  readonly directory: string;
  /** One sentence for each process that exited unexpectedly. Left out if exits are part of the scenario. */
  readonly crashes?: readonly string[];
  /** Stops all processes and keeps their files. */
  halt(): Promise<void>;
  /** Stops all processes and removes their files. */
  stop(): Promise<void>;
}

/** What a scenario can use. */
export interface Act {
  readonly load: Load;
  /** Records every fault. */
  readonly faults: FaultLog;
  readonly random: Random;
  readonly say: (line: string) => void;
}

/** Waits until the load has been served for a while, because a fault on an idle cluster proves nothing. */
export async function served(load: Load, increments: number, patienceMs = 60_000): Promise<void> {
  const goal = load.acknowledged + increments;
  const until = performance.now() + patienceMs;
  while (load.acknowledged < goal) {
    if (performance.now() > until) {
      throw new Error(
        `only ${increments - (goal - load.acknowledged)} of ${increments} writes were served within ${patienceMs} ms`,
      );
    }
    await sleep(10);
  }
}
