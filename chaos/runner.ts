/** Runs one scenario: starts its cluster, puts load on it, and injects the faults. checkers/evaluation.ts checks the result. */

import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { type Availability, judgeAvailability } from "./checkers/availability.ts";
import { type LeaderTerm, LeaderWatch } from "./history/leader-watch.ts";
import { HistoryRecorder } from "./history/recorder.ts";
import { FaultLog } from "./nemesis/fault-log.ts";
import { Timeline } from "./nemesis/timeline.ts";
import { Random } from "./random.ts";
import { formatCounts, formatTimeLeft, type Progress } from "./report/progress.ts";
import { type Harness, type PreparedScenario, type Scenario, waitForWrites } from "./scenarios/scenario.ts";
import { WaitTimeout } from "./wait.ts";
import { Load, type LoadOptions, type LoadResult } from "./workload/load.ts";
import { directCallers, PlainCallers } from "./workload/plain-callers.ts";
import type { PlainRequest } from "./workload/plain-requests.ts";
import type { Samples } from "./workload/samples.ts";

const DEFAULT_LOAD = { writers: 24, thinkTimeMs: 8 } as const;
/** High enough that some writes are always repeated, and low enough that failures remain visible. */
const RESPONSE_LOSS = 0.002;
const WARM_UP_WRITES = 25;

export interface RunOptions {
  /** The seed of all random choices. */
  readonly seed: number;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
  /** The folder for the history and the logs of the nodes. Created if necessary. */
  readonly directory: string;
  /** Whether to keep the data of the nodes too. */
  readonly keepData?: boolean;
  /** The sources to run instead of this clone's. */
  readonly checkout?: string | undefined;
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
  /** What the callers that never retry have seen, with `expectsNoFailures`. */
  readonly availability?: Availability | undefined;
  /** The observed leaders, in order. */
  readonly leaderTerms: readonly LeaderTerm[];
  /** Errors that the load found, unexpected exits, and the reason if the run did not finish. */
  readonly violations: readonly string[];
  /** Set if the run timed out before its first fault, so that a busy machine may be the cause. */
  readonly earlyTimeout?: string | undefined;
  /** The path of the history. */
  readonly history: string;
}

/** Runs a scenario to its end. The cluster has stopped when it resolves. */
export async function runScenario(scenario: Scenario, options: RunOptions): Promise<ScenarioRun> {
  const { seed, durationMs, directory, keepData = false, checkout, signal, progress } = options;
  mkdirSync(directory, { recursive: true });
  progress?.phase("starting the cluster");
  const setup = await scenario.setup({ random: new Random(seed), durationMs, checkout });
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
  const leaders = new LeaderWatch(cluster, recorder, scenario.load?.leaderPollMs);
  const timeline = new Timeline(() => recorder.elapsedNs / 1e6);
  const { writers, thinkTimeMs } = scenario.load ?? DEFAULT_LOAD;
  const load = new Load(cluster, { ...loadOptions(scenario), thinkTimeMs, recorder, seed });
  const callers = scenario.expectsNoFailures ? new PlainCallers(cluster, timeline) : undefined;
  recorder.onNote = (note) => progress?.note(note);
  progress?.phase("injecting faults", (elapsedMs) => {
    const left = formatTimeLeft(scenario, faults.spans, { elapsedMs, durationMs });
    return `${left}; ${formatCounts(recorder.counts)}`;
  });
  leaders.start();
  load.start(writers);
  const began = performance.now();
  try {
    const harness = { load, faults, timeline, random: new Random(seed), log };
    const run = catchFailure(runSteps(setup, harness, callers), harness);
    const failure = await Promise.race([run, rejectOnAbort(signal)]);
    const seconds = (performance.now() - began) / 1_000;
    progress?.phase("reading the final counts", () => formatCounts(recorder.counts));
    // If the cluster never recovered, the last outage is still open and must be counted too.
    const openStallMs = failure === undefined ? 0 : load.lap();
    const [stopped] = await Promise.all([load.stop(), callers?.stop()]);
    const result = { ...stopped, longestStallMs: Math.max(stopped.longestStallMs, openStallMs) };
    // If the run failed, the cluster may not be able to answer all reads.
    const wrongTotals = failure === undefined ? await load.verify() : [];
    const counters = failure === undefined ? await callers?.readCounters() : undefined;
    const availability = callers && judgeAvailability(callers.requests, timeline, leaders.losses, counters);
    if (callers !== undefined) writeFailures(directory, callers.requests, timeline);
    const failedRequests = scenario.expectsNoFailures ? failures(result) : [];
    const unavailability = [...failedRequests, ...(availability?.violations ?? [])];
    const earlyTimeout = failure?.isEarlyTimeout ? failure.reason : undefined;
    const violations = [
      ...(failure === undefined || failure.isEarlyTimeout ? [] : [failure.reason]),
      ...(cluster.crashes ?? []),
      ...(setup.violations ?? []),
      ...result.problems,
      ...(failure?.isEarlyTimeout ? [] : unavailability),
      ...wrongTotals,
    ];
    const observed = { samples: load.samples, leaderTerms: leaders.leaderTerms, history: recorder.file };
    return { scenario, seed, seconds, result, faults, availability, violations, earlyTimeout, ...observed };
  } finally {
    callers?.close();
    await leaders.stop();
    recorder.close();
  }
}

async function runSteps(
  setup: PreparedScenario,
  harness: Harness,
  callers: PlainCallers | undefined,
): Promise<void> {
  if (callers !== undefined) {
    // Scheduled arrivals would pile up while new processes still compile their code.
    await waitForWrites(harness.load, WARM_UP_WRITES);
    await callers.start(setup.callers ?? directCallers("redirect"));
    await waitForWrites(harness.load, WARM_UP_WRITES);
  }
  await setup.run(harness);
}

function loadOptions({ expectsNoFailures }: Scenario): LoadOptions {
  return expectsNoFailures
    ? { mixed: true, readers: "any" }
    : { mixed: true, readers: "one", responseLoss: RESPONSE_LOSS };
}

/** The history contains only the requests of the retrying load. */
function writeFailures(
  directory: string,
  requests: readonly PlainRequest[],
  { steps, states }: Timeline,
): void {
  const failed = requests.filter(({ failure }) => failure !== undefined);
  writeFileSync(join(directory, "failures.json"), JSON.stringify({ steps, states, failed }, undefined, 2));
}

/** @throws {Error} when the signal aborts. */
function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener("abort", () => reject(new Error("the scenario was interrupted")));
  });
}

interface Failure {
  readonly reason: string;
  readonly isEarlyTimeout: boolean;
}

/** Returns why the run did not finish, or undefined if it did. */
async function catchFailure(run: Promise<void>, { faults, timeline }: Harness): Promise<Failure | undefined> {
  try {
    await run;
    return undefined;
  } catch (error) {
    const reason = `the scenario did not finish: ${error instanceof Error ? error.message : String(error)}`;
    const isEarly = faults.spans.length === 0 && !timeline.hasBegun;
    return { reason, isEarlyTimeout: isEarly && error instanceof WaitTimeout };
  }
}

/** Reports failed requests, for a scenario with `expectsNoFailures`. */
function failures({ unknown, refused, failedReads }: LoadResult): readonly string[] {
  const failed = unknown + refused + failedReads;
  return failed === 0 ? [] : [`${failed} requests failed, but this scenario allows no failure`];
}
