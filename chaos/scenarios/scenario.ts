/** The definition of a scenario. all.ts has the list. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Target } from "../cluster/target.ts";
import type { FaultLog } from "../nemesis/fault-log.ts";
import type { Timeline } from "../nemesis/timeline.ts";
import type { Random } from "../random.ts";
import { WaitTimeout } from "../wait.ts";
import type { Load } from "../workload/load.ts";
import type { Caller } from "../workload/plain-callers.ts";

export interface Scenario {
  readonly name: string;
  /** One line for `--list`. */
  readonly about: string;
  /** Whether no request may fail. The run then also has callers that never retry (see checkers/availability.ts). */
  readonly expectsNoFailures: boolean;
  /**
   * Returns why this machine cannot run the scenario ("needs …"), or undefined if it can.
   */
  readonly skipReason?: () => Promise<string | undefined>;
  /** The minimum number of effective faults of each kind. With fewer, the run proves nothing. */
  readonly requiredFaults: Readonly<Record<string, number>>;
  /** Whether the scenario lasts for `durationMs`, instead of ending after its faults. */
  readonly isTimed?: boolean;
  /** The size of the retrying load and the interval of status requests, if the defaults would take too much CPU. */
  readonly load?: { readonly writers: number; readonly thinkTimeMs: number; readonly leaderPollMs?: number };
  /** The form that `--short` runs. */
  readonly short?: Scenario;
  /** Whether `setup` honours `checkout`. */
  readonly runsReleases?: boolean;
  readonly setup: (options: SetupOptions) => Promise<PreparedScenario>;
}

export interface SetupOptions {
  /** The source of all random choices. */
  readonly random: Random;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
  /** The sources to run instead of this clone's. */
  readonly checkout?: string | undefined;
}

/** A running cluster, and the scenario to run on it. */
export interface PreparedScenario {
  readonly cluster: ScenarioCluster;
  /** The callers that never retry, with `expectsNoFailures`. By default, those that use the nodes directly. */
  readonly callers?: readonly Caller[];
  /** The failed checks of `run` that did not end it. */
  readonly violations?: readonly string[];
  /** Leaves the cluster healthy: every node runs, and all links work. */
  readonly run: (harness: Harness) => Promise<void>;
}

export interface ScenarioCluster extends Target {
  /** The folder with the data and logs of all nodes. */
  readonly directory: string;
  /** One sentence for each process that exited unexpectedly. Left out if exits are part of the scenario. */
  readonly crashes?: readonly string[];
  /** Stops all processes and keeps their files. */
  halt(): Promise<void>;
  /** Stops all processes and removes their files. */
  stop(): Promise<void>;
}

/** The parts of the runner that a scenario uses. */
export interface Harness {
  readonly load: Load;
  /** Records every fault. */
  readonly faults: FaultLog;
  /** Records the steps, and the states of nodes that excuse a failure. */
  readonly timeline: Timeline;
  readonly random: Random;
  readonly log: (line: string) => void;
}

/** Waits until this many more increments are acknowledged, because a fault on an idle cluster proves nothing. */
export async function waitForWrites(load: Load, increments: number, timeoutMs = 60_000): Promise<void> {
  const goal = load.acknowledged + increments;
  const until = performance.now() + timeoutMs;
  while (load.acknowledged < goal) {
    if (performance.now() > until) {
      throw new WaitTimeout(
        `only ${increments - (goal - load.acknowledged)} of ${increments} writes were served within ${timeoutMs} ms`,
      );
    }
    await sleep(10);
  }
}
