/** Ways to inspect a cluster that the tests of several sections of the paper share. */

import type { MessageKind, MessageOf } from "../../../src/raft/index.ts";
import { termsOf } from "../builders.ts";
import type { Filter, RaftCluster } from "../kit.ts";

/** The messages of one kind on the wire. */
export function onWire<K extends MessageKind>(
  cluster: RaftCluster,
  kind: K,
  filter: Filter = {},
): MessageOf<K>[] {
  return cluster.packets({ ...filter, kind }).map(({ message }) => message as MessageOf<K>);
}

/** The terms of the entries on a node's disk. */
export function logOf(cluster: RaftCluster, id: string): readonly number[] {
  return termsOf(cluster.node(id).disk.entries);
}

/** The commands that a node's state machine has applied. */
export function applied(cluster: RaftCluster, id: string): readonly string[] {
  return cluster.node(id).disk.machine.history.map((line) => line.split(" ")[1] ?? "");
}
