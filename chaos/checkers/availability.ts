/** Judges the requests of the callers that never retry. Every failure needs an excuse, and the final counters must match. */

import type { LeadershipLoss } from "../history/leader-watch.ts";
import type { NodeState, StateSpan, Step, Timeline } from "../nemesis/timeline.ts";
import { type FinalCounter, parsePattern } from "../workload/plain-callers.ts";
import type { PlainRequest } from "../workload/plain-requests.ts";

const EXCUSES = {
  closedByStop: "a stopping node closed or refused the connection",
  startingOrStopping: "sent straight to a node that was starting or stopping",
  pausedRead: "a read at a node whose disk was paused",
  formerLeader: "a Redis connection of a former leader",
  election: "an election during packet loss",
  cutOff: "sent straight to a follower that could not reach its leader",
  undetected: "sent to a load balancer just after a follower was cut off",
} as const;

/** The time that followers and load balancers have to find a new leader. */
const AFTER_ELECTION_MS = 1_000;

export type Excuse = keyof typeof EXCUSES;

export interface StepResult {
  readonly name: string;
  /** The requests that were sent during the step. */
  readonly requests: number;
  /** Failures without an excuse. */
  readonly failed: number;
  readonly excused: number;
  readonly longestWaitMs: number;
}

export interface Availability {
  readonly steps: readonly StepResult[];
  /** One line for each excuse that was used, and for the counters that excused failures left behind. */
  readonly excused: readonly string[];
  readonly violations: readonly string[];
}

interface JudgedRequest extends PlainRequest {
  readonly step: Step | undefined;
  readonly excuse: Excuse | undefined;
}

export function findExcuse(
  request: PlainRequest,
  states: readonly StateSpan[],
  losses: readonly LeadershipLoss[],
): Excuse | undefined {
  const { command, node, redirectedTo, sentMs, endedMs, failure } = request;
  if (failure === undefined) return undefined;
  const during = states.filter(({ fromMs, toMs }) => fromMs <= endedMs && sentMs <= toMs);
  if (isAroundLossyElection(request, states, losses)) return "election";
  if (node === undefined) {
    if (during.some(({ state }) => state === "undetected")) return "undetected";
    // A load balancer reports a closed connection as 502, and does not name the node.
    return failure.code === "502" && during.some(({ state }) => state === "stopping")
      ? "closedByStop"
      : undefined;
  }
  const wasIn = (state: NodeState): boolean =>
    during.some((span) => span.node === (redirectedTo ?? node) && span.state === state);
  if (failure.kind === "connection" && wasIn("stopping")) return "closedByStop";
  if (redirectedTo === undefined && (wasIn("starting") || wasIn("stopping"))) return "startingOrStopping";
  if (command === "read" && wasIn("disk-paused")) return "pausedRead";
  if (redirectedTo === undefined && wasIn("cut-off")) return "cutOff";
  return isEvacuated(request, losses) ? "formerLeader" : undefined;
}

function isAroundLossyElection(
  { sentMs, endedMs }: PlainRequest,
  states: readonly StateSpan[],
  losses: readonly LeadershipLoss[],
): boolean {
  return losses.some(
    ({ fromMs, toMs }) =>
      fromMs <= endedMs &&
      sentMs <= toMs + AFTER_ELECTION_MS &&
      states.some((span) => span.state === "lossy" && span.fromMs <= toMs && fromMs <= span.toMs),
  );
}

/** A node may refuse and close the connections that were open before it lost leadership, but must not refuse `EXPIRE`. */
function isEvacuated(
  { command, node, connectedMs, endedMs, failure }: PlainRequest,
  losses: readonly LeadershipLoss[],
): boolean {
  const isRefused = failure?.code === "CLUSTERDOWN" && command !== "EXPIRE";
  if (connectedMs === undefined || !(isRefused || failure?.code === "closed")) return false;
  return losses.some((loss) => loss.node === node && connectedMs <= loss.toMs && loss.fromMs <= endedMs);
}

/** @param counters undefined if the final counters could not be read. */
export function judgeAvailability(
  requests: readonly PlainRequest[],
  { steps, states }: Pick<Timeline, "steps" | "states">,
  losses: readonly LeadershipLoss[],
  counters: ReadonlyMap<string, FinalCounter> | undefined,
): Availability {
  const all = requests.map((request) => ({
    ...request,
    step: steps.findLast(({ fromMs }) => fromMs <= request.sentMs),
    excuse: findExcuse(request, states, losses),
  }));
  const audit = counters === undefined ? { excused: [], violations: [] } : auditCounters(all, counters);
  const judged = all.filter(({ hasGivenUp }) => hasGivenUp !== true);
  const excuses = Map.groupBy(
    judged.flatMap(({ excuse }) => (excuse === undefined ? [] : [EXCUSES[excuse]])),
    (text) => text,
  );
  const idle = [...Map.groupBy(judged, ({ caller }) => caller)].filter(([, own]) =>
    own.every(({ failure }) => failure !== undefined),
  );
  return {
    steps: steps
      .map((step) =>
        summarize(
          step,
          judged.filter((request) => request.step === step),
        ),
      )
      .filter(({ requests }) => requests > 0),
    excused: [...[...excuses].map(([text, { length }]) => `${length} failed: ${text}`), ...audit.excused],
    violations: [
      ...audit.violations,
      ...idle.map(([caller]) => `${caller}: no request succeeded`),
      ...describeFailures(judged.filter(isUnexcused)),
    ],
  };
}

function isUnexcused({ failure, excuse }: JudgedRequest): boolean {
  return failure !== undefined && excuse === undefined;
}

function summarize({ name }: Step, requests: readonly JudgedRequest[]): StepResult {
  return {
    name,
    requests: requests.length,
    failed: requests.filter(isUnexcused).length,
    excused: requests.filter(({ excuse }) => excuse !== undefined).length,
    longestWaitMs: requests.reduce((longest, { sentMs, endedMs }) => Math.max(longest, endedMs - sentMs), 0),
  };
}

function describeFailures(failed: readonly JudgedRequest[]): readonly string[] {
  const groups = Map.groupBy(
    failed,
    ({ step, caller, node, failure }) =>
      `${step?.name}: ${caller}${node === undefined ? "" : ` at ${node}`}: ${failure?.code}`,
  );
  return [...groups].map(([what, alike]) => `${what}, ${alike.length} times (${alike[0]?.failure?.detail})`);
}

/** A missing TTL or a taken slot is excused only if an excused failure of the same counter explains it. */
function auditCounters(
  requests: readonly JudgedRequest[],
  counters: ReadonlyMap<string, FinalCounter>,
): Pick<Availability, "excused" | "violations"> {
  const findings: { readonly text: string; readonly key: string; readonly isExcused: boolean }[] = [];
  for (const [key, own] of Map.groupBy(
    requests.filter(({ command }) => command !== "read"),
    ({ key }) => key,
  )) {
    const counter = counters.get(key);
    const value = counter?.value ?? 0;
    const isExcused = own.some(({ excuse }) => excuse !== undefined);
    if (!listPossibleValues(own).includes(value))
      findings.push({ text: "counters do not match their responses", key, isExcused: false });
    else if (parsePattern(key) === "ttl" && counter?.hasTtl === false)
      findings.push({ text: "counters have no TTL", key, isExcused });
    else if (parsePattern(key) === "slot" && value !== 0)
      findings.push({ text: "slots are still taken", key, isExcused });
  }
  const describe = (isExcused: boolean): readonly string[] =>
    [
      ...Map.groupBy(
        findings.filter((finding) => finding.isExcused === isExcused),
        ({ text }) => text,
      ),
    ].map(
      ([text, alike]) =>
        `${alike.length} ${text}${isExcused ? " after these failures" : `, such as ${alike[0]?.key}`}`,
    );
  return { excused: describe(true), violations: describe(false) };
}

const AMOUNTS: Readonly<Record<PlainRequest["command"], number>> = {
  increment: 1,
  read: 0,
  INCR: 1,
  EXPIRE: 0,
  DECR: -1,
};

function listPossibleValues(requests: readonly PlainRequest[]): readonly number[] {
  let values = [0];
  for (const { command, failure } of requests) {
    const applied = values.map((value) => value + AMOUNTS[command]);
    if (failure === undefined) values = applied;
    else if (failure.isUnknown) values = [...values, ...applied];
  }
  return values;
}
