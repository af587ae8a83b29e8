/**
 * I17: messages in flight to a peer, the applied entries in memory, and everything that waits in a node stay within the settings. The number of
 * messages is bounded by the time and the number of requests and entries, so no answer can cause an endless exchange.
 */

import { entryBytes, type NodeId, type RaftSettings } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { Profile } from "../engine/profile.ts";
import { BUNDLE_COMMANDS_MAX, type SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import type { CommittedLog } from "./committed-log.ts";

/** The maximum size of a command. */
const COMMAND_BYTES = 4_000;
/** A full queue still accepts one more bundle. */
const BUNDLE_BYTES = BUNDLE_COMMANDS_MAX * COMMAND_BYTES;
/** A check costs more than a turn, so check only sometimes. */
const LOOK_EVERY = 32;

/**
 * Maximum number of messages for each node and each tick, request and written entry. This is about four times the
 * observed maximum.
 */
const MESSAGES = { each: 6, allowance: 2_000 } as const;

export function queuesAreBounded(
  { raft, node: settings, tickMs, cachedEntries }: Profile,
  { log, now }: { readonly log: CommittedLog; readonly now: (node: SimNode) => number },
): Partial<Observer> {
  let turns = 0;
  let sent = 0;
  let causes = 0;
  /** The time on the fastest clock, because some clocks may stand still. */
  let passedMs = 0;
  const nodes = new Set<NodeId>();

  function checkQueues(node: SimNode): void {
    const { id, reducer } = node;
    if (reducer === undefined) return;
    if (reducer.pendingBytes > settings.pendingBytesMax + BUNDLE_BYTES)
      fail(`${id} holds ${reducer.pendingBytes} bytes`);
    const { progress, role, term } = reducer.status();
    for (const [peer, one] of progress) {
      if (one.state !== "replicate") continue;
      if (one.inflight.length > raft.inflightMessagesMax)
        fail(`${id} has ${one.inflight.length} appends on their way to ${peer}`);
      // The window accepts another append until it is full, so the last one may exceed it.
      const bytes = one.inflight.slice(0, -1).reduce((sum, append) => sum + append.bytes, 0);
      if (bytes > raft.inflightBytesMax) fail(`${id} has ${bytes} bytes and more on their way to ${peer}`);
    }
    if (role === "leader") checkUncommitted(node, term, raft);
  }

  function checkApplied({ id, reducer }: SimNode): void {
    const applied = reducer?.status().applied ?? 0;
    let bytes = 0;
    for (let entry = reducer?.entry(applied); entry !== undefined; entry = reducer?.entry(entry.index - 1)) {
      bytes += entryBytes(entry);
      if (bytes > raft.cachedBytesMax || applied - entry.index >= raft.cachedEntriesMax)
        fail(`${id} holds the applied entries ${entry.index} to ${applied} in memory`);
    }
  }

  function checkUncommitted(
    { id, disk }: SimNode,
    term: number,
    { uncommittedBytesMax }: RaftSettings,
  ): void {
    const { entries } = disk.latest;
    const open: number[] = [];
    for (let at = entries.length - 1; at >= 0; at--) {
      const entry = entries[at];
      if (entry === undefined || entry.index <= log.last || entry.term !== term) break;
      if (entry.kind === "command") open.push(entry.data.length);
    }
    const bytes = open.reduce((sum, one) => sum + one, 0);
    if (open.length > 1 && bytes > uncommittedBytesMax)
      fail(`${id} has taken in ${bytes} bytes that are not committed`);
  }

  function look(node: SimNode): void {
    passedMs = Math.max(passedMs, now(node));
    if (++turns % LOOK_EVERY !== 0) return;
    checkQueues(node);
    if (cachedEntries > 0) checkApplied(node);
    const most = MESSAGES.each * nodes.size * (passedMs / tickMs + causes) + MESSAGES.allowance;
    if (sent > most) fail(`${sent} messages were sent, and ${Math.round(most)} would be too many`);
  }

  return {
    started: ({ id }) => nodes.add(id),
    sent() {
      sent++;
    },
    asked() {
      causes++;
    },
    acted(node, { write }) {
      causes += write?.append.length ?? 0;
      look(node);
    },
    idled: look,
  };
}

function fail(text: string): never {
  throw new Violation("I17 queues are bounded", text);
}
