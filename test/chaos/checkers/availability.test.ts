/** Which failures of callers that never retry are excused, and the audit of their counters. */

import { describe, expect, it } from "vitest";
import {
  type Availability,
  type Excuse,
  findExcuse,
  judgeAvailability,
} from "../../../chaos/checkers/availability.ts";
import type { StateSpan } from "../../../chaos/nemesis/timeline.ts";
import type { FinalCounter } from "../../../chaos/workload/plain-callers.ts";
import type { Failure, PlainRequest } from "../../../chaos/workload/plain-requests.ts";

const STATES: readonly StateSpan[] = [
  { node: "n1", state: "stopping", fromMs: 1_000, toMs: 2_000 },
  { node: "n1", state: "starting", fromMs: 2_000, toMs: 3_000 },
  { node: "n1", state: "disk-paused", fromMs: 4_000, toMs: 5_000 },
  { node: "n1", state: "cut-off", fromMs: 10_000, toMs: 14_000 },
  { node: "n1", state: "undetected", fromMs: 10_000, toMs: 12_000 },
  { node: "n3", state: "lossy", fromMs: 20_000, toMs: 30_000 },
];
const LOSSES = [
  { node: "n1", fromMs: 6_000, toMs: 6_200 },
  { node: "n3", fromMs: 25_000, toMs: 25_500 },
];

function failing(kind: Failure["kind"], code: string, isUnknown = false): Failure {
  return { kind, code, detail: "", isUnknown };
}

const CLOSED = failing("connection", "closed", true);
const REFUSED = failing("response", "503 NO_LEADER");
const CLUSTERDOWN = failing("response", "CLUSTERDOWN");
const BAD_GATEWAY = failing("response", "502", true);
const TIMEOUT = failing("timeout", "timeout", true);

function request(sentMs: number, failure?: Failure, changes: Partial<PlainRequest> = {}): PlainRequest {
  const key = "plain:increment:0";
  return {
    caller: "c",
    command: "increment",
    key,
    node: "n1",
    sentMs,
    endedMs: sentMs + 10,
    failure,
    ...changes,
  };
}

const BALANCED = { node: undefined };
const REDIRECTED = { node: "n2", redirectedTo: "n1" };
const OLD = { command: "INCR", connectedMs: 0 } as const;

describe("a failed request", () => {
  it.each<readonly [string, PlainRequest, Excuse]>([
    ["a stopping node closed its connection", request(1_500, CLOSED), "closedByStop"],
    ["a stopping node closed its redirected connection", request(1_500, CLOSED, REDIRECTED), "closedByStop"],
    ["a load balancer lost it while a node stopped", request(1_500, BAD_GATEWAY, BALANCED), "closedByStop"],
    ["it went straight to a stopping node", request(1_500, REFUSED), "startingOrStopping"],
    ["it went straight to a starting node", request(2_500, REFUSED), "startingOrStopping"],
    ["it read at a paused node", request(4_500, REFUSED, { command: "read" }), "pausedRead"],
    ["a former leader refused it on an old connection", request(7_000, CLUSTERDOWN, OLD), "formerLeader"],
    ["a former leader closed its old connection", request(7_000, CLOSED, OLD), "formerLeader"],
    ["it went straight to a cut-off follower", request(13_000, REFUSED), "cutOff"],
    ["a load balancer could still use a cut-off follower", request(12_000, REFUSED, BALANCED), "undetected"],
    ["packet loss caused an election while it waited", request(24_995, REFUSED), "election"],
    ["packet loss had just caused an election", request(26_500, REFUSED, BALANCED), "election"],
  ])("is excused if %s", (_, failed, excuse) => {
    expect(findExcuse(failed, STATES, LOSSES)).toBe(excuse);
  });

  it.each<readonly [string, PlainRequest]>([
    ["it ended before the node stopped", request(900, CLOSED)],
    ["it was sent after the node was ready", request(3_001, REFUSED)],
    ["another node was stopping", request(1_500, CLOSED, { node: "n2" })],
    ["a redirect led to a stopping node's error", request(1_500, REFUSED, REDIRECTED)],
    ["its redirect found the port closed", request(2_500, CLOSED, REDIRECTED)],
    ["a load balancer passed on a stopping node's 503", request(1_500, REFUSED, BALANCED)],
    ["a load balancer passed on a starting node's 503", request(2_500, REFUSED, BALANCED)],
    ["a load balancer lost it while no node stopped", request(2_500, BAD_GATEWAY, BALANCED)],
    ["a load balancer closed its connection", request(1_500, CLOSED, BALANCED)],
    ["it wrote at a paused node", request(4_500, REFUSED)],
    ["it read at another node than the paused one", request(4_500, REFUSED, { command: "read", node: "n2" })],
    ["it read through a load balancer", request(4_500, REFUSED, { command: "read", ...BALANCED })],
    ["it read after the pause", request(5_001, REFUSED, { command: "read" })],
    ["a former leader refused it over HTTP", request(7_000, REFUSED)],
    ["a former leader refused a new connection", request(7_000, CLUSTERDOWN, { ...OLD, connectedMs: 6_201 })],
    ["a former leader refused EXPIRE", request(7_000, CLUSTERDOWN, { ...OLD, command: "EXPIRE" })],
    ["a former leader did not respond", request(7_000, TIMEOUT, OLD)],
    ["its outcome at a former leader is unknown", request(7_000, failing("response", "UNKNOWNOUTCOME"), OLD)],
    ["the node still led", request(5_500, CLUSTERDOWN, OLD)],
    ["the node never led", request(7_000, CLUSTERDOWN, { ...OLD, node: "n2" })],
    ["another follower was cut off", request(11_000, REFUSED, { node: "n2" })],
    ["a redirect led to a cut-off follower", request(11_000, REFUSED, REDIRECTED)],
    ["a load balancer used a cut-off follower for too long", request(12_001, REFUSED, BALANCED)],
    ["the cut-off follower was ready again", request(14_001, REFUSED)],
    ["packet loss had not yet caused an election", request(24_000, REFUSED, { node: "n3" })],
    ["packet loss continued after an election", request(26_501, REFUSED)],
    ["an election happened without packet loss", request(6_100, REFUSED)],
  ])("is not excused if %s", (_, failed) => {
    expect(findExcuse(failed, STATES, LOSSES)).toBeUndefined();
  });
});

/** Adds a successful read at time 0, so that the caller has been served. */
function judge(
  requests: readonly PlainRequest[],
  counters: Readonly<Record<string, FinalCounter>> = {},
): Availability {
  const steps = [
    { name: "first", fromMs: 0 },
    { name: "second", fromMs: 1_000 },
  ];
  const all = [request(0, undefined, { command: "read" }), ...requests];
  return judgeAvailability(all, { steps, states: STATES }, LOSSES, new Map(Object.entries(counters)));
}

describe("the availability of a run", () => {
  it("gives each step the requests that were sent during it", () => {
    const { steps, violations, excused } = judge([
      request(900, TIMEOUT, { node: "n2", endedMs: 10_900 }),
      request(1_500, CLOSED),
    ]);
    expect(steps).toEqual([
      { name: "first", requests: 2, failed: 1, excused: 0, longestWaitMs: 10_000 },
      { name: "second", requests: 1, failed: 0, excused: 1, longestWaitMs: 10 },
    ]);
    expect([violations.length, excused.length]).toEqual([1, 1]);
  });

  it("does not count a caller that gave up early as a failure, but still compares its counter", () => {
    const gaveUp = request(900, TIMEOUT, { node: "n2", hasGivenUp: true });
    const countViolations = (value: number): number =>
      judge([gaveUp], { "plain:increment:0": { value, hasTtl: false } }).violations.length;
    expect([0, 1, 2].map(countViolations)).toEqual([0, 0, 1]);
  });

  it("is violated by a caller whose every request failed with an excuse", () => {
    expect(judge([request(1_500, CLOSED, { caller: "other" })]).violations).toHaveLength(1);
  });

  it.each<readonly [string, Failure | undefined, number, number]>([
    ["acknowledged", undefined, 1, 0],
    ["acknowledged", undefined, 0, 1],
    ["acknowledged", undefined, 2, 1],
    ["refused", REFUSED, 0, 0],
    ["refused", REFUSED, 1, 1],
    ["unknown", CLOSED, 0, 0],
    ["unknown", CLOSED, 1, 0],
    ["unknown", CLOSED, 2, 1],
  ])("compares an increment that was %s with its counter (%#)", (_, failure, value, violations) => {
    const counters = { "plain:increment:0": { value, hasTtl: false } };
    expect(judge([request(1_500, failure)], counters).violations).toHaveLength(violations);
  });

  it.each<readonly [string, "EXPIRE" | "DECR", number, Failure | undefined, FinalCounter, number, number]>([
    ["accepts a TTL", "EXPIRE", 500, undefined, { value: 1, hasTtl: true }, 0, 0],
    ["misses an acknowledged TTL", "EXPIRE", 500, undefined, { value: 1, hasTtl: false }, 1, 0],
    ["misses a refused TTL", "EXPIRE", 500, CLUSTERDOWN, { value: 1, hasTtl: false }, 2, 0],
    ["excuses a TTL at a stopping node", "EXPIRE", 1_500, CLOSED, { value: 1, hasTtl: false }, 0, 2],
    ["accepts a free slot", "DECR", 500, undefined, { value: 0, hasTtl: false }, 0, 0],
    ["finds a lost DECR", "DECR", 500, undefined, { value: 1, hasTtl: false }, 1, 0],
    ["finds a taken slot", "DECR", 500, CLUSTERDOWN, { value: 1, hasTtl: false }, 2, 0],
    ["excuses a slot at a stopping node", "DECR", 1_500, CLOSED, { value: 1, hasTtl: false }, 0, 2],
  ])("%s", (_, command, sentMs, failure, counter, violations, excused) => {
    const key = command === "EXPIRE" ? "plain:ttl:0" : "plain:slot:0";
    const requests = [
      request(100, undefined, { command: "INCR", key }),
      request(sentMs, failure, { command, key }),
    ];
    const result = judge(requests, { [key]: counter });
    expect([result.violations.length, result.excused.length]).toEqual([violations, excused]);
  });
});
