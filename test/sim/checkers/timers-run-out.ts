/**
 * I20: only the event that a timer waits for starts it again. The checker counts the ticks of each node itself:
 *
 *   - A voter asks for votes within two election timeouts, unless it hears its leader, grants a vote or changes its role
 *     (§5.2).
 *   - A leader steps down when it has not heard a quorum for two election timeouts (thesis §6.2).
 *   - A leader sends heartbeats to every member on time.
 *   - A leader gives up a snapshot transfer after `snapshotTicks`. The simulator reports no progress of transfers, which
 *     would extend that.
 */

import type { Configuration, NodeId, RaftSettings } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";
import { Violation } from "../engine/violation.ts";
import { hasQuorum, names } from "./configurations.ts";

interface Clocks {
  term: number;
  leads: boolean;
  /** When the current wait for an election began. */
  since: number;
  /** The configuration in use, and since when. */
  configuration: Configuration;
  changed: number;
  /** When the leader last received a message from each peer, and when it last sent one. */
  readonly heard: Map<NodeId, number>;
  readonly told: Map<NodeId, number>;
  /** When the transfer of a snapshot to each peer began. */
  readonly sending: Map<NodeId, number>;
}

/** Maximum number of ticks in one turn. */
const SLACK = 3;

export function timersRunOut(
  { electionTicks, heartbeatTicks, snapshotTicks }: RaftSettings,
  views: Views,
): Partial<Observer> {
  const clocks = new Map<SimNode, Clocks>();
  const patience = 2 * electionTicks + SLACK;

  function checkLeader(node: SimNode, { configuration, changed, heard, told, sending }: Clocks): void {
    const isRecent = (at: number | undefined, ticks: number): boolean =>
      node.ticks - Math.max(at ?? 0, changed) <= ticks;
    for (const { id } of configuration.members) {
      if (id === node.id || isRecent(told.get(id), heartbeatTicks + SLACK)) continue;
      fail(`${node.id} leads and has not said so to ${id} for ${heartbeatTicks + SLACK} ticks`);
    }
    for (const [peer, at] of sending) {
      if (node.ticks - at <= snapshotTicks + SLACK) continue;
      // Nothing more arrives from a removed member.
      if (!configuration.members.some(({ id }) => id === peer)) sending.delete(peer);
      else fail(`${node.id} has been sending a snapshot to ${peer} for ${node.ticks - at} ticks`);
    }
    if (hasQuorum(configuration, ({ id }) => id === node.id || isRecent(heard.get(id), patience))) return;
    fail(`${node.id} leads and has heard no majority for ${patience} ticks`);
  }

  function check(node: SimNode): void {
    const own = clocks.get(node);
    if (own === undefined) return;
    const { effective, committed } = views.of(node);
    if (own.configuration !== effective) {
      own.configuration = effective;
      own.changed = node.ticks;
    }
    if (own.leads) return checkLeader(node, own);
    const isVoter = [effective, committed].some(
      (one) => names(one, node) && [...one.voters, ...one.outgoing].includes(node.id),
    );
    // While its disk is busy, the node may neither campaign nor count its own vote.
    if (!isVoter || node.disk.isBusy) own.since = node.ticks;
    if (node.ticks - own.since <= patience) return;
    fail(`${node.id} has heard no leader for ${node.ticks - own.since} ticks, and does not campaign`);
  }

  return {
    started(node) {
      const { term } = node.disk.synced.hardState;
      const configuration = views.of(node).effective;
      const begun = {
        since: node.ticks,
        changed: node.ticks,
        heard: new Map(),
        told: new Map(),
        sending: new Map(),
      };
      clocks.set(node, { term, leads: false, configuration, ...begun });
    },
    crashing: (node) => clocks.delete(node),
    received(node, { kind, from, term }) {
      const own = clocks.get(node);
      if (own === undefined || term < own.term) return;
      if (kind === "append" || kind === "heartbeat") own.since = node.ticks;
      if (kind === "appendResponse" || kind === "heartbeatResponse") own.heard.set(from, node.ticks);
    },
    acted(node, { trace, send }) {
      const own = clocks.get(node);
      if (own === undefined) return;
      for (const event of trace) {
        if (event.kind === "progress") {
          if (event.state === "snapshot") own.sending.set(event.peer, node.ticks);
          else own.sending.delete(event.peer);
        }
        if (event.kind !== "role") continue;
        own.term = event.term;
        own.leads = event.role === "leader";
        own.since = node.ticks;
        own.changed = node.ticks;
        own.sending.clear();
      }
      for (const message of send) {
        if (message.kind === "requestVote") own.since = node.ticks;
        if (message.kind === "voteResponse" && message.granted) own.since = node.ticks;
        if (message.kind === "heartbeat") own.told.set(message.to, node.ticks);
      }
      check(node);
    },
    idled: check,
  };
}

function fail(text: string): never {
  throw new Violation("I20 timers run out", text);
}
