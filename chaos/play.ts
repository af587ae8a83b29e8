/** Runs one scenario: starts its cluster, puts load on it, and injects the faults. verdict.ts judges the result. */

import { cpSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { FaultLog } from "./faults.ts";
import { HistoryRecorder } from "./history-recorder.ts";
import { LeaderWatch, type Reign } from "./leader-watch.ts";
import { Load, type LoadResult } from "./load.ts";
import { formatTally, formatTimeLeft, type Progress } from "./progress.ts";
import { Random } from "./random.ts";
import type { Samples } from "./samples.ts";
import type { Scenario, Stage } from "./scenario.ts";

const WRITERS = 24;
const REST_MS = 8;
/** High enough that some writes are always repeated, and low enough that failures remain visible. */
const LOSS_OF_ANSWERS = 0.002;

export interface PlayOptions {
  /** The seed of all random choices. */
  readonly seed: number;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
  /** The folder for the history and the logs of the nodes. Created if necessary. */
  readonly directory: string;
  /** Whether to keep the data of the nodes too. */
  readonly keepData?: boolean;
  readonly say: (line: string) => void;
  readonly progress?: Progress;
  /** Aborts the run early. The cluster is then stopped, and the run fails. */
  readonly signal: AbortSignal;
}

/** The result of a run, before it is judged. */
export interface Played {
  readonly scenario: Scenario;
  readonly seed: number;
  readonly seconds: number;
  readonly samples: Samples;
  readonly result: LoadResult;
  readonly faults: FaultLog;
  /** The observed leaders, in order. */
  readonly reigns: readonly Reign[];
  /** Errors that the load found, unexpected exits, and the reason if the run did not finish. */
  readonly wrong: readonly string[];
  /** The path of the history. */
  readonly history: string;
}

/** Runs a scenario to its end. The cluster has stopped when it resolves. */
export async function play(scenario: Scenario, options: PlayOptions): Promise<Played> {
  const { seed, durationMs, directory, keepData = false, signal, progress } = options;
  mkdirSync(directory, { recursive: true });
  progress?.phase("starting the cluster");
  const stage = await scenario.stage({ random: new Random(seed), durationMs });
  const stop = (): void => void stage.cluster.halt();
  signal.addEventListener("abort", stop);
  try {
    return await perform(scenario, stage, options);
  } finally {
    signal.removeEventListener("abort", stop);
    progress?.phase("stopping the cluster");
    await stage.cluster.halt();
    keep(stage.cluster.directory, join(directory, "nodes"), keepData);
    await stage.cluster.stop();
  }
}

/** Copies the logs of the nodes, or all of their files. */
function keep(from: string, to: string, everything: boolean): void {
  const filter = (path: string): boolean => everything || path === from || basename(path).endsWith(".log");
  cpSync(from, to, { recursive: true, filter });
}

async function perform(scenario: Scenario, stage: Stage, options: PlayOptions): Promise<Played> {
  const { seed, directory, durationMs, say, signal, progress } = options;
  const { cluster } = stage;
  const recorder = HistoryRecorder.open(join(directory, "history.jsonl"));
  const faults = new FaultLog(recorder);
  const leaders = new LeaderWatch(cluster, recorder);
  const load = new Load(cluster, {
    readers: scenario.harmless ? "any" : "one",
    lossOfAnswers: scenario.harmless ? 0 : LOSS_OF_ANSWERS,
    restMs: REST_MS,
    mixed: true,
    recorder,
    seed,
  });
  recorder.onNote = (note) => progress?.note(note);
  progress?.phase("injecting faults", (elapsedMs) => {
    const left = formatTimeLeft(scenario, faults.spans, { elapsedMs, durationMs });
    return `${left}; ${formatTally(recorder.tally)}`;
  });
  leaders.start();
  load.start(WRITERS);
  const began = performance.now();
  try {
    const run = failureOf(stage.run({ load, faults, random: new Random(seed), say }));
    const failure = await Promise.race([run, abortOf(signal)]);
    const seconds = (performance.now() - began) / 1_000;
    progress?.phase("reading the final counts", () => formatTally(recorder.tally));
    // A cluster that never recovers has an outage that no acknowledgement ends.
    const openStallMs = failure === undefined ? 0 : load.lap();
    const stopped = await load.stop();
    const result = { ...stopped, longestStallMs: Math.max(stopped.longestStallMs, openStallMs) };
    // If the run failed, the cluster may not be able to answer all reads.
    const unread = failure === undefined ? await load.verify() : [];
    const broken = scenario.harmless ? failures(result) : [];
    const wrong = [
      ...(failure === undefined ? [] : [failure]),
      ...(cluster.crashes ?? []),
      ...result.problems,
      ...broken,
      ...unread,
    ];
    const { samples } = load;
    const { reigns } = leaders;
    return { scenario, seed, seconds, samples, result, faults, reigns, wrong, history: recorder.file };
  } finally {
    await leaders.stop();
    recorder.close();
  }
}

/** @throws {Error} when the signal aborts. */
function abortOf(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener("abort", () => reject(new Error("the scenario was interrupted")));
  });
}

/** The reason why the run did not finish; undefined if it did. */
async function failureOf(run: Promise<void>): Promise<string | undefined> {
  try {
    await run;
    return undefined;
  } catch (error) {
    return `the scenario did not finish: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/** In a harmless scenario no request may fail. */
function failures({ unknown, refused, failedReads }: LoadResult): readonly string[] {
  const failed = unknown + refused + failedReads;
  return failed === 0 ? [] : [`${failed} requests failed, but this scenario allows no failure`];
}
