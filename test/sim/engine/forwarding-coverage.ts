/** Counts the paths that forwarded writes have taken, judging by the reducers' events and effects. */

import type { Effects, Forward } from "../../../src/node/index.ts";
import type { BundleResult } from "../../../src/node/service/index.ts";
import type { Bundle } from "../../../src/state-machine/index.ts";
import type { Observer } from "./observer.ts";
import type { SimNode } from "./sim-node.ts";

export const FORWARDING_EVENTS = [
  "bundles forwarded",
  "forwarded bundles lost",
  "responses to forwarded bundles lost",
  "forwarded bundles that arrived after a reconnect",
  "forwarded bundles resent in their term",
  "forwarded bundles ignored as duplicates",
  "forwarded bundles refused by an overloaded leader",
  "forwarded bundles refused and sent again",
  "forwarded bundles superseded and sent again",
  "forwarded bundles answered by the leader",
  "forwarded bundles answered from the follower's log",
  "forwarded bundles refused as overtaken",
  "forwarded bundles hidden by a snapshot",
  "followers elected with forwarded bundles",
  "followers that died with forwarded bundles",
] as const;

type Count = (event: (typeof FORWARDING_EVENTS)[number]) => void;

interface Tracked {
  readonly id: number;
  readonly bundle: Bundle;
  /** The latest copy that was sent. */
  sent?: Forward;
  /** The leader's latest response to `sent`. */
  result?: BundleResult | undefined;
}

interface Process {
  /** The pending bundles of the node's own clients. */
  own: Tracked[];
  /** The request ids of the bundles that followers have sent since the last turn. */
  readonly received: Set<number>;
  /** The request ids of all pending bundles from followers. */
  readonly foreign: Set<number>;
}

export function countingForwards(count: Count): Partial<Observer> {
  const processes = new Map<SimNode, Process>();
  const hasSent = (process: Process | undefined): boolean =>
    process?.own.some(({ sent }) => sent !== undefined) === true;
  return {
    crashing(node) {
      if (hasSent(processes.get(node))) count("followers that died with forwarded bundles");
      processes.delete(node);
    },
    forwarding(node, event) {
      const process: Process = processes.get(node) ?? { own: [], received: new Set(), foreign: new Set() };
      processes.set(node, process);
      if (event.kind === "forwardResult") {
        const tracked = process.own.find(({ sent }) => sent?.origin.seq === event.seq);
        if (tracked !== undefined) tracked.result = event.result;
      } else if (event.origin === undefined) process.own.push({ id: event.id, bundle: event.bundle });
      else for (const ids of [process.received, process.foreign]) ids.add(event.id);
    },
    acted(node, effects) {
      const process = processes.get(node);
      if (process === undefined) return;
      if (effects.trace.some((event) => event.kind === "role" && event.role === "leader") && hasSent(process))
        count("followers elected with forwarded bundles");
      for (const forward of effects.forward) countSend(count, process, forward);
      countResponses(count, process, effects);
      process.received.clear();
    },
  };
}

function countSend(count: Count, { own }: Process, forward: Forward): void {
  const tracked = own.find(({ bundle }) => bundle === forward.bundle);
  if (tracked === undefined) return;
  const { sent, result } = tracked;
  if (sent === undefined) count("bundles forwarded");
  else if (sent.origin.seq === forward.origin.seq) count("forwarded bundles resent in their term");
  else if (result === undefined) count("forwarded bundles superseded and sent again");
  else count("forwarded bundles refused and sent again");
  tracked.sent = forward;
  tracked.result = undefined;
}

function countResponses(count: Count, process: Process, { responses }: Effects): void {
  for (const response of responses) {
    if (response.kind !== "write") continue;
    const { id, result } = response;
    const code = result.kind === "failed" ? result.code : undefined;
    if (process.received.has(id) && code === "OUTCOME_UNKNOWN")
      count("forwarded bundles ignored as duplicates");
    if (process.foreign.delete(id) && code === "OVERLOADED")
      count("forwarded bundles refused by an overloaded leader");
    const tracked = process.own.find((one) => one.id === id);
    if (tracked === undefined) continue;
    process.own = process.own.filter((one) => one !== tracked);
    if (tracked.sent === undefined) continue;
    if (result === tracked.result) count("forwarded bundles answered by the leader");
    else if (result.kind === "applied" && result.term === tracked.sent.origin.term)
      count("forwarded bundles answered from the follower's log");
    else if (code === "OVERLOADED") count("forwarded bundles refused as overtaken");
    else if (result.kind === "failed" && result.detail.includes("snapshot"))
      count("forwarded bundles hidden by a snapshot");
  }
}
