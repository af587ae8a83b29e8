/** Decides which nodes `raftally cluster` runs: those recorded in the data directory, or new ones. */

import { randomBytes } from "node:crypto";
import { accessSync, constants, existsSync } from "node:fs";
import { join } from "node:path";
import type { MemberAddress } from "../../node/index.ts";
import {
  CLUSTER_FILE,
  type CLUSTER_OPTIONS,
  type ClusterPlan,
  type ParsedBy,
  StartRefusal,
  shellWord,
  storedPlan,
  systemReason,
} from "../shared/index.ts";

/** A node's peer port is its client port plus this offset. */
const PEER_PORT_OFFSET = 100;

/**
 * Returns the settings of the local cluster in the data directory, or new settings if the directory holds no cluster.
 * Writes nothing.
 * @throws {StartRefusal} if the directory cannot be used, or holds a different cluster than the one requested.
 */
export function planCluster(parsed: ParsedBy<typeof CLUSTER_OPTIONS>): ClusterPlan {
  const { data, nodes, port } = parsed.values;
  const stored = storedPlan(data);
  if (stored === undefined) {
    refuseForeign(data);
    return { ...newPlan(nodes, port), existed: false, founding: true };
  }
  const count = stored.members.length;
  if (parsed.source("nodes") !== "default" && nodes !== count) {
    const sentence = `${data} holds a cluster of ${count} nodes, not ${nodes}`;
    throw new StartRefusal(`${sentence}: omit --nodes, or choose another --data.`);
  }
  const first = portOf(stored.members[0]);
  if (parsed.source("port") !== "default" && port !== first) {
    const sentence = `${data} holds a cluster whose ports begin at ${first}, not ${port}`;
    throw new StartRefusal(`${sentence}: omit --port, or choose another --data.`);
  }
  refuseUnwritable([data, ...stored.members.map((member) => join(data, member.id))]);
  return stored;
}

/** Checks up front that the directories are writable. Otherwise each node would fail and be restarted over and over. */
function refuseUnwritable(directories: readonly string[]): void {
  for (const directory of directories.filter((each) => existsSync(each))) {
    try {
      accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
    } catch (error) {
      throw new StartRefusal(`the data directory ${directory} cannot be written: ${systemReason(error)}.`);
    }
  }
}

export function portOf(member: MemberAddress | undefined): number {
  return member === undefined ? 0 : Number(new URL(member.api).port);
}

function newPlan(nodes: number, port: number): Omit<ClusterPlan, "existed" | "founding"> {
  const list = Array.from({ length: nodes }, (_, at) => ({
    id: `n${at + 1}`,
    peer: `127.0.0.1:${port + PEER_PORT_OFFSET + at}`,
    api: `http://127.0.0.1:${port + at}`,
  }));
  const clusterId = `local-${randomBytes(8).toString("hex")}`;
  return { clusterId, secret: randomBytes(24).toString("hex"), members: list, newcomers: [] };
}

/** Refuses a directory that has node data but no `cluster.json`, so that a new local cluster is not mixed into it. */
function refuseForeign(data: string): void {
  for (const name of ["identity.json", "n1"]) {
    if (!existsSync(join(data, name))) continue;
    const found = `${data} holds ${name} but no ${CLUSTER_FILE}`;
    const alone = name === "n1" ? "" : `, or start its node with raftally serve --data ${shellWord(data)}`;
    throw new StartRefusal(
      `${found}, so it does not belong to a local cluster: choose another --data${alone}.`,
    );
  }
}
