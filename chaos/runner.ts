/** Runs one scenario: starts its cluster, puts load on it, and injects the faults. checkers/evaluation.ts checks the result. */

import { cpSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { type LeaderTerm, LeaderWatch } from "./history/leader-watch.ts";
import { HistoryRecorder } from "./history/recorder.ts";
import { FaultLog } from "./nemesis/fault-log.ts";
import { Random } from "./random.ts";
import { formatCounts, formatTimeLeft, type Progress } from "./report/progress.ts";
import type { PreparedScenario, Scenario } from "./scenarios/scenario.ts";
import { Load, type LoadResult } from "./workload/load.ts";
import type { Samples } from "./workload/samples.ts";

const WRITERS = 24;
const THINK_TIME_MS = 8;
/** High enough that some writes are always repeated, and low enough that failures remain visible. */
const RESPONSE_LOSS = 0.002;

export interface RunOptions {
  /** The seed of all random choices. */
  readonly seed: number;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
  /** The folder for the history and the logs of the nodes. Created if necessary. */
  readonly directory: string;
  /** Whether to keep the data of the nodes too. */
  readonly keepData?: boolean;
  readonly log: (line: string) => void;
  readonly progress?: Progress;
  /** Aborts the run early. The cluster is then stopped, and the run fails. */
  readonly signal: AbortSignal;
}

/** The result of a run, before the checkers have seen it. */
export interface ScenarioRun {
  readonly scenario: Scenario;
  readonly seed: number;
  readonly seconds: number;
  readonly samples: Samples;
  readonly result: LoadResult;
  readonly faults: FaultLog;
  /** The observed leaders, in order. */
  readonly leaderTerms: readonly LeaderTerm[];
  /** Errors that the load found, unexpected exits, and the reason if the run did not finish. */
  readonly violations: readonly string[];
  /** The path of the history. */
  readonly history: string;
}

/** Runs a scenario to its end. The cluster has stopped when it resolves. */
export async function runScenario(scenario: Scenario, options: RunOptions): Promise<ScenarioRun> {
  const { seed, durationMs, directory, keepData = false, signal, progress } = options;
  mkdirSync(directory, { recursive: true });
  progress?.phase("starting the cluster");
  const setup = await scenario.setup({ random: new Random(seed), durationMs });
  const stop = (): void => void setup.cluster.halt();
  signal.addEventListener("abort", stop);
  try {
    return await runUnderLoad(scenario, setup, options);
  } finally {
    signal.removeEventListener("abort", stop);
    progress?.phase("stopping the cluster");
    await setup.cluster.halt();
    copyNodeFiles(setup.cluster.directory, join(directory, "nodes"), keepData);
    await setup.cluster.stop();
  }
}

/** Copies the logs of the nodes, or all of their files. */
function copyNodeFiles(from: string, to: string, everything: boolean): void {
  const filter = (path: string): boolean => everything || path === from || basename(path).endsWith(".log");
  cpSync(from, to, { recursive: true, filter });
}

async function runUnderLoad(
  scenario: Scenario,
  setup: PreparedScenario,
  options: RunOptions,
): Promise<ScenarioRun> {
  const { seed, directory, durationMs, log, signal, progress } = options;
  const { cluster } = setup;
  const recorder = HistoryRecorder.open(join(directory, "history.jsonl"));
  const faults = new FaultLog(recorder);
  const leaders = new LeaderWatch(cluster, recorder);
  const load = new Load(cluster, {
    readers: scenario.expectsNoFailures ? "any" : "one",
    responseLoss: scenario.expectsNoFailures ? 0 : RESPONSE_LOSS,
    thinkTimeMs: THINK_TIME_MS,
    mixed: true,
    recorder,
    seed,
  });
  recorder.onNote = (note) => progress?.note(note);
  progress?.phase("injecting faults", (elapsedMs) => {
    const left = formatTimeLeft(scenario, faults.spans, { elapsedMs, durationMs });
    return `${left}; ${formatCounts(recorder.counts)}`;
  });
  leaders.start();
  load.start(WRITERS);
  const began = performance.now();
  try {
    const run = catchFailure(setup.run({ load, faults, random: new Random(seed), log }));
    const failure = await Promise.race([run, rejectOnAbort(signal)]);
    const seconds = (performance.now() - began) / 1_000;
    progress?.phase("reading the final counts", () => formatCounts(recorder.counts));
    // If the cluster never recovered, the last outage is still open and must be counted too.
    const openStallMs = failure === undefined ? 0 : load.lap();
    const stopped = await load.stop();
    const result = { ...stopped, longestStallMs: Math.max(stopped.longestStallMs, openStallMs) };
    // If the run failed, the cluster may not be able to answer all reads.
    const wrongTotals = failure === undefined ? await load.verify() : [];
    const failedRequests = scenario.expectsNoFailures ? failures(result) : [];
    const violations = [
      ...(failure === undefined ? [] : [failure]),
      ...(cluster.crashes ?? []),
      ...result.problems,
      ...failedRequests,
      ...wrongTotals,
    ];
    const { samples } = load;
    const { leaderTerms } = leaders;
    return {
      scenario,
      seed,
      seconds,
      samples,
      result,
      faults,
      leaderTerms,
      violations,
      history: recorder.file,
    };
  } finally {
    await leaders.stop();
    recorder.close();
  }
}

/** @throws {Error} when the signal aborts. */
function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener("abort", () => reject(new Error("the scenario was interrupted")));
  });
}

/** The reason why the run did not finish; undefined if it did. */
async function catchFailure(run: Promise<void>): Promise<string | undefined> {
  try {
    await run;
    return undefined;
  } catch (error) {
    return `the scenario did not finish: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/** Reports failed requests, for a scenario with `expectsNoFailures`. */
function failures({ unknown, refused, failedReads }: LoadResult): readonly string[] {
  const failed = unknown + refused + failedReads;
  return failed === 0 ? [] : [`${failed} requests failed, but this scenario allows no failure`];
}
