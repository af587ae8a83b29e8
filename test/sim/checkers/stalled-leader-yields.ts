/**
 * I20: a leader whose disk hangs steps down. By its own clock, it does so after a few election timeouts if it knows of
 * a voter with a much faster disk, and otherwise after about ten. Each recent step-down for its disk doubles the first limit.
 */

import type { Message } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { Timing } from "../engine/profile.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

interface Moment {
  readonly atMs: number;
  readonly pausedMs: number;
}

interface Writing extends Moment {
  readonly seq: number;
}

/**
 * In election timeouts. The leader should step down after one, or after ten if no disk is faster; the rest is slack.
 */
const TIMEOUTS = { alone: 12, slack: 2 } as const;
/** The share of the time for which a voter must have been ahead of the leader's disk. */
const AHEAD = 2 / 3;
/** The backoff ends after this many election timeouts without a step-down. */
const QUIET_TIMEOUTS = 100;

export function stalledLeaderYields(
  { raft, tickMs }: Timing,
  now: (node: SimNode) => number,
): Partial<Observer> {
  const timeoutMs = raft.electionTicks * tickMs;
  const writing = new Map<SimNode, Writing[]>();
  /** The last entry that a voter has acknowledged in a term. */
  const told = new Map<SimNode, { readonly term: number; readonly match: number }>();
  /** Since when each leader knows that a voter's disk is ahead of its own. */
  const behind = new Map<SimNode, Moment>();
  /** When each node last stepped down for its disk, and how often in a row. */
  const yielded = new Map<SimNode, Moment & { readonly times: number }>();

  const momentOf = (node: SimNode): Moment => ({ atMs: now(node), pausedMs: node.pausedMs });
  const since = (node: SimNode, { atMs, pausedMs }: Moment): number =>
    now(node) - atMs - (node.pausedMs - pausedMs);

  function recentYields(node: SimNode): number {
    const last = yielded.get(node);
    return last === undefined || since(node, last) > (QUIET_TIMEOUTS + TIMEOUTS.slack) * timeoutMs
      ? 0
      : last.times;
  }

  function compare(node: SimNode): void {
    if ((told.get(node)?.match ?? 0) <= node.disk.synced.last.index) behind.delete(node);
    else if (!behind.has(node)) behind.set(node, momentOf(node));
  }

  function hear(node: SimNode, message: Message): void {
    if (message.kind !== "appendResponse" || !message.ok) return;
    const { term, match, from } = message;
    const status = node.reducer?.status();
    if (status?.term !== term || !status.configuration.voters.includes(from)) return;
    const before = told.get(node);
    if (before?.term === term && before.match >= match) return;
    told.set(node, { term, match });
    compare(node);
  }

  function check(node: SimNode): void {
    const oldest = writing.get(node)?.[0];
    if (oldest === undefined) return;
    const waited = since(node, oldest);
    const outpaced = 2 ** Math.min(recentYields(node), 3) + TIMEOUTS.slack;
    if (waited < outpaced * timeoutMs) return;
    const moment = behind.get(node);
    const slackMs = TIMEOUTS.slack * timeoutMs;
    // The voter has been ahead for most of the time, and the leader's disk has not answered since.
    const isOutpaced = moment !== undefined && since(node, moment) - slackMs >= AHEAD * (waited - slackMs);
    if (!isOutpaced && waited < TIMEOUTS.alone * timeoutMs) return;
    if (node.reducer?.status().role !== "leader") return;
    throw new Violation(
      "a stalled leader yields",
      `${node.id} leads though its disk is silent for ${Math.round(waited)} ms`,
    );
  }

  return {
    crashing(node) {
      for (const map of [writing, told, behind, yielded]) map.delete(node);
    },
    acted(node, { write, trace }) {
      if (trace.some((event) => event.kind === "role" && event.why === "its own disk has stalled"))
        yielded.set(node, { ...momentOf(node), times: recentYields(node) + 1 });
      const open = writing.get(node) ?? [];
      writing.set(node, open);
      if (write !== undefined) open.push({ seq: write.seq, ...momentOf(node) });
      check(node);
    },
    idled: check,
    received: hear,
    synced(node) {
      const open = writing.get(node);
      if (open !== undefined) while (open[0] !== undefined && !node.disk.isPending(open[0].seq)) open.shift();
      behind.delete(node);
      compare(node);
    },
  };
}
