/** Evaluates a run: every guarantee held, one was violated, or the run is inconclusive. */

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { type Call, readHistory } from "../history/reader.ts";
import type { FaultSpan } from "../nemesis/fault-log.ts";
import type { ScenarioRun } from "../runner.ts";
import type { Gap } from "../workload/samples.ts";
import { runCheckers } from "./all.ts";
import { countMiscounts, type Miscounts } from "./arithmetic.ts";
import { isAnswered, mergeRepeats } from "./calls.ts";
import type { Verdict } from "./verdict.ts";

/** `kept`: every guarantee held. `broken`: one did not. `inconclusive`: there were too few operations or faults to tell. */
type Outcome = "kept" | "broken" | "inconclusive";

export interface Evaluation {
  readonly run: ScenarioRun;
  readonly outcome: Outcome;
  /** The verdict of every checker. */
  readonly verdicts: readonly Verdict[];
  /** One sentence for each violated guarantee. */
  readonly violations: readonly string[];
  /** Reasons why the run proves nothing. */
  readonly inconclusiveReasons: readonly string[];
  /** Operations that succeeded. */
  readonly operations: number;
  /** Writes that succeeded. A write that was sent again counts once. */
  readonly acknowledged: number;
  readonly miscounts: Miscounts;
  readonly info: number;
  /** Bounded increments that were refused at their bound. */
  readonly bounded: number;
  /** All other failures, including reads without an answer. */
  readonly fail: number;
  /** For each fault that removed the leader and overlapped no other fault: the time without acknowledged writes, ms, in order. */
  readonly failovers: readonly number[];
}

/** Minimum number of answers per second, on average. */
const OPERATIONS_PER_SECOND_MIN = 50;
/** Minimum share of operations that must succeed. */
const SHARE_DONE_MIN = 0.5;
/** A gap that begins within this time after a fault belongs to it, ms. */
const MISSED_WITHIN_MS = 5_000;
/**
 * A fault may affect the cluster for this long after its end, ms, because a restarted process needs time to recover.
 */
const RECOVERED_MS = 2_000;

interface CheckedHistory
  extends Omit<Evaluation, "run" | "outcome" | "violations" | "inconclusiveReasons" | "failovers"> {
  /** The number of operations, whatever their outcome. */
  readonly all: number;
}

export function checkHistory(file: string): CheckedHistory {
  const history = readHistory(file);
  const verdicts = runCheckers(history);
  const count = (type: string): number => history.calls.filter(({ outcome }) => outcome.type === type).length;
  const isBounded = ({ outcome }: Call): boolean =>
    outcome.type === "fail" && outcome.error === "LIMIT_REACHED";
  const bounded = history.calls.filter(isBounded).length;
  const operations = count("ok");
  const info = count("info");
  const fail = count("fail") - bounded;
  const writes = mergeRepeats(history.calls).filter(({ op }) => op.f !== "read");
  const acknowledged = writes.filter(isAnswered).length;
  const miscounts = countMiscounts(history.calls);
  return { verdicts, operations, acknowledged, miscounts, info, bounded, fail, all: history.calls.length };
}

/** Like {@link evaluate}, but leaves this thread free for progress and Ctrl-C, because the check can take minutes. */
export async function evaluateInThread(run: ScenarioRun, signal: AbortSignal): Promise<Evaluation> {
  const worker = new Worker(new URL("./evaluation-worker.ts", import.meta.url), { workerData: run.history });
  try {
    const [checked] = await once(worker, "message", { signal });
    return evaluate(run, checked);
  } finally {
    await worker.terminate();
  }
}

/** Checks the recorded history, and whether the run had enough operations and faults. */
export function evaluate(run: ScenarioRun, checked: CheckedHistory = checkHistory(run.history)): Evaluation {
  const { all, ...figures } = checked;
  const { verdicts, operations } = figures;
  // A run that timed out has no final reads, without which a checker cannot tell.
  const isFailed = ({ valid }: Verdict): boolean =>
    run.earlyTimeout === undefined ? valid !== true : valid === false;
  const violations = [...run.violations, ...verdicts.filter(isFailed).map(formatVerdict)];
  const failovers = measureFailovers(run.faults.spans, run.samples.gaps);
  const inconclusiveReasons = findInconclusiveReasons(run, { operations, all });
  const outcome = violations.length > 0 ? "broken" : inconclusiveReasons.length > 0 ? "inconclusive" : "kept";
  return { run, outcome, violations, inconclusiveReasons, failovers, ...figures };
}

function formatVerdict({ checker, valid, detail }: Verdict): string {
  return `${checker}${valid === "unknown" ? " could not tell" : ""}: ${detail}`;
}

function findInconclusiveReasons(
  { scenario, seconds, faults, leaderTerms, result, availability, earlyTimeout }: ScenarioRun,
  traffic: { operations: number; all: number },
): string[] {
  if (earlyTimeout !== undefined) return [earlyTimeout];
  const found: string[] = [...faults.inconclusiveReasons];
  const { operations, all } = traffic;
  const unrecorded = (availability?.steps ?? []).map(
    ({ requests, failed, excused }) => requests - failed - excused,
  );
  const rate = unrecorded.reduce((sum, served) => sum + served, operations) / seconds;
  if (rate < OPERATIONS_PER_SECOND_MIN)
    found.push(
      `${rate.toFixed(0)} requests succeeded per second, but ${OPERATIONS_PER_SECOND_MIN} are required`,
    );
  if (operations < all * SHARE_DONE_MIN) found.push(`only ${operations} of ${all} requests succeeded`);
  if (result.scripts === 0) found.push("no Lua script succeeded");
  for (const [kind, needed] of Object.entries(scenario.requiredFaults)) {
    const { effective = 0 } = faults.counts.get(kind) ?? {};
    if (effective < needed)
      found.push(`${effective} faults of kind ${kind} had an effect, but the minimum is ${needed}`);
  }
  if (faults.spans.every(({ effective }) => !effective)) found.push("no fault had an effect");
  const tookLeader = faults.spans.some(({ effective, hitsLeader }) => effective && hitsLeader);
  if (tookLeader && leaderTerms.length < 2)
    found.push("a fault hit the leader, but no new leader was observed");
  return found;
}

/**
 * For each fault that removed the leader: the longest gap between acknowledgements after it. Faults that overlap with
 * others are left out, because together they may leave no majority.
 */
export function measureFailovers(spans: readonly FaultSpan[], gaps: readonly Gap[]): readonly number[] {
  return spans.flatMap((span) => {
    if (!span.effective || !span.hitsLeader) return [];
    const { fromMs } = span;
    const missed = gaps.filter((gap) => gap.toMs > fromMs && gap.fromMs < fromMs + MISSED_WITHIN_MS);
    const [longest] = [...missed].sort((a, b) => b.toMs - b.fromMs - (a.toMs - a.fromMs));
    const untilMs = longest?.toMs ?? fromMs;
    const isAlone = spans.every(
      (other) => other === span || other.fromMs > untilMs || (other.toMs ?? Infinity) + RECOVERED_MS < fromMs,
    );
    if (!isAlone) return [];
    return [longest === undefined ? 0 : longest.toMs - longest.fromMs];
  });
}

/** The median; undefined for an empty list. */
export function median(values: readonly number[]): number | undefined {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)];
}
