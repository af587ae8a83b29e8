/**
 * Compares the round-trip times between voters with their election timeouts, and recommends suitable timeouts. Does no
 * I/O.
 */

import { ELECTION_TIMEOUT_MS, HEARTBEAT_INTERVAL_MS } from "../../base/index.ts";
import { type Finding, listed } from "./finding.ts";
import type { PolledStatus } from "./poll.ts";

/**
 * The election timeout should be at least this many times the round-trip time, because an election takes two round
 * trips and two fsyncs.
 */
const ROUND_TRIPS_MIN = 3;
const ROUND_TRIPS_RECOMMENDED = 4;
const HEARTBEATS_PER_TIMEOUT = 10;
const STEP_MS = 100;

/** A node's status at two polls: `status` is from the later poll, and `before` from the earlier one. */
interface Sampled {
  readonly status: PolledStatus;
  readonly before: PolledStatus | undefined;
}

interface Link {
  readonly pair: readonly string[];
  readonly roundTripMs: number;
}

export function roundTrips(nodes: readonly Sampled[], voters: readonly string[]): readonly Finding[] {
  const link = slowestLink(nodes, voters);
  if (link === undefined) return [];
  const tooShort = nodes.flatMap(({ status: { id, electionTimeoutMs: ms } }) =>
    voters.includes(id) && ms !== undefined && ms < ROUND_TRIPS_MIN * link.roundTripMs ? { id, ms } : [],
  );
  if (tooShort.length === 0) return [];
  const shortestMs = Math.min(...tooShort.map(({ ms }) => ms));
  return [
    {
      code: "short-timeout",
      severity: "warning",
      about: "the cluster",
      what:
        `A round trip between ${listed(link.pair)} takes ${Math.round(link.roundTripMs)} ms, which is too long for an ` +
        `election timeout of ${shortestMs} ms (${listed(tooShort.map(({ id }) => id).toSorted())}). Healthy leaders may ` +
        "be replaced, and leadership transfers may time out.",
      todo: `Restart the nodes one at a time with ${recommendedOptions(link.roundTripMs)}.`,
      section: "Run the doctor",
    },
  ];
}

function recommendedOptions(roundTripMs: number): string {
  const roundedMs = Math.round((ROUND_TRIPS_RECOMMENDED * roundTripMs) / STEP_MS) * STEP_MS;
  const electionMs = Math.max(roundedMs, ELECTION_TIMEOUT_MS);
  const heartbeatMs = Math.max(electionMs / HEARTBEATS_PER_TIMEOUT, HEARTBEAT_INTERVAL_MS);
  return `--election-timeout ${electionMs}ms --heartbeat-interval ${heartbeatMs}ms`;
}

/**
 * Returns the slowest link between two voters. Each link is rated by its fastest ping in either direction, so that one
 * delayed ping is not mistaken for a slow link.
 */
function slowestLink(nodes: readonly Sampled[], voters: readonly string[]): Link | undefined {
  const links = new Map<string, Link>();
  for (const { status, before } of nodes) {
    for (const { id, roundTripMs } of [...status.peers, ...(before?.peers ?? [])]) {
      const pair = [status.id, id].toSorted();
      if (roundTripMs === undefined || !pair.every((member) => voters.includes(member))) continue;
      const known = links.get(pair.join());
      if (known === undefined || roundTripMs < known.roundTripMs)
        links.set(pair.join(), { pair, roundTripMs });
    }
  }
  return [...links.values()].toSorted((a, b) => b.roundTripMs - a.roundTripMs)[0];
}
