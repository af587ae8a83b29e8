/** The result of a scenario in words, which the terminal and the HTML report share. */

import type { StepResult } from "../checkers/availability.ts";
import { type Evaluation, median } from "../checkers/evaluation.ts";
import type { FaultSpan } from "../nemesis/fault-log.ts";
import { duration, grouped } from "./markup.ts";

export const FIGURE_NAMES = [
  "acknowledged",
  "lost",
  "counted twice",
  "linearizable",
  "longest outage",
] as const;

export interface Figure {
  readonly name: (typeof FIGURE_NAMES)[number];
  readonly value: string;
  /** Explains the value. */
  readonly note?: string;
}

export const OUTCOME_TEXTS: Readonly<Record<Evaluation["outcome"], string>> = {
  kept: "every guarantee held",
  broken: "a check failed",
  inconclusive: "the run proves nothing",
};

/** In the order of {@link FIGURE_NAMES}. */
export function listFigures(evaluation: Evaluation): readonly Figure[] {
  const { acknowledged, miscounts, failovers, run } = evaluation;
  const failoverMs = median(failovers);
  const failover = failoverMs === undefined ? "" : `; median failover: ${duration(failoverMs)}`;
  return [
    { name: "acknowledged", value: `${grouped(acknowledged)} ${acknowledged === 1 ? "write" : "writes"}` },
    { name: "lost", ...describeMiscount(miscounts.lost, evaluation) },
    { name: "counted twice", ...describeMiscount(miscounts.doubled, evaluation) },
    { name: "linearizable", ...describeLinearizability(evaluation) },
    {
      name: "longest outage",
      value: duration(run.result.longestStallMs),
      note: `no write was acknowledged${failover}`,
    },
  ];
}

/** Correct sums do not prove a 0, because errors can cancel out. Only a history that passes every checker does. */
function describeMiscount(proven: number, { verdicts, outcome }: Evaluation): Omit<Figure, "name"> {
  if (proven > 0) return { value: `at least ${grouped(proven)}` };
  if (verdicts.some(({ valid }) => valid !== true))
    return { value: "unknown", note: "the checkers can neither prove nor rule it out" };
  // Some scenarios also verify counters that the history does not contain.
  return outcome === "broken" ? { value: "0", note: "in the recorded history only" } : { value: "0" };
}

/** The other checkers verify more than linearizability, or less. */
const EXACT_CHECKERS = ["counting", "linearizable"];

function describeLinearizability({ verdicts }: Evaluation): Omit<Figure, "name"> {
  const results = verdicts
    .filter(({ checker }) => EXACT_CHECKERS.includes(checker))
    .map(({ valid }) => valid);
  if (results.includes(false))
    return { value: "no", note: "no order of the requests explains the responses" };
  if (results.includes("unknown")) return { value: "unknown", note: "a checker gave up" };
  return { value: "yes", note: "one order of the requests explains all responses" };
}

export const STEP_COLUMNS: readonly string[] = ["step", "requests", "failed", "excused", "longest wait"];

/** In the order of {@link STEP_COLUMNS}. */
export function formatStep({
  name,
  requests,
  failed,
  excused,
  longestWaitMs,
}: StepResult): readonly string[] {
  return [name, grouped(requests), grouped(failed), grouped(excused), duration(longestWaitMs)];
}

const FAULT_TEXTS: Readonly<Record<string, string>> = {
  kill: "killed a node",
  "kill-all": "killed all nodes",
  "kill-point": "killed a node at a chosen point",
  pause: "paused nodes",
  restart: "restarted a node",
  "rolling-restart": "restarted all nodes in turn",
  "replace-node": "replaced a node",
  "change-members": "changed the members",
  "back-up": "took and restored a backup",
  disaster: "destroyed all nodes and their disks",
  transfer: "transferred leadership",
  download: "downloaded a backup",
  browse: "opened the dashboard and the manual",
  partition: "partitioned the network",
  "one-way": "cut links in one direction",
  "isolate-leader": "isolated the leader",
  "slow-link": "slowed links",
  "lossy-link": "made links unreliable",
  firewall: "blocked outgoing connections",
  "small-mtu": "dropped large packets",
  "damaged-link": "corrupted messages",
  reset: "reset connections",
  leak: "leaked connections",
  overload: "overloaded the cluster",
  "clock-jump": "shifted clocks",
  midnight: "interrupted a mass expiry",
  "power-loss": "cut the power",
  "slow-disk": "slowed disks",
  "failing-disk": "made a sync fail",
  "disk-full": "filled disks",
  strace: "killed a node or failed its system call",
  "slow-syncs": "slowed syncs",
  "hung-disk": "blocked a disk",
  "hung-sqlite": "blocked the writes to state.db",
  "slow-applies": "slowed a state machine",
  "stuck-front-end": "blocked an HTTP thread",
};

/** One phrase for each kind of fault, such as "killed the leader 5 times". */
export function describeFaults(spans: readonly FaultSpan[]): readonly string[] {
  if (spans.length === 0) return ["none"];
  return [...new Set(spans.map(({ kind }) => kind))].map((kind) => {
    const all = spans.filter((span) => span.kind === kind);
    const killsLeader = kind === "kill" && all.every(({ hitsLeader }) => hitsLeader);
    const action = killsLeader ? "killed the leader" : (FAULT_TEXTS[kind] ?? `injected ${kind}`);
    const unproven = all.filter(({ effective }) => !effective).length;
    const times = all.length === 1 ? "once" : `${all.length} times`;
    return `${action} ${times}${unproven === 0 ? "" : ` (${unproven} without a proven effect)`}`;
  });
}
