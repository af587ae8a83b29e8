/**
 * Reads and writes `cluster.json`, which records the settings of a local cluster that must not change after its first
 * start.
 */

import { randomBytes } from "node:crypto";
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  renameSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { encodingOf, parseJson } from "../../base/index.ts";
import type { MemberAddress } from "../../node/index.ts";
import type { ParsedBy } from "../command.ts";
import type { CLUSTER_OPTIONS } from "../commands/lazy-options.ts";
import { makeDataDirectory } from "../data-directory.ts";
import { StartRefusal, systemReason } from "../output.ts";
import { formatMembers, id, members } from "../values.ts";

export interface ClusterPlan {
  readonly clusterId: string;
  /**
   * The cluster secret. It is generated at the first start, so that other users of the machine cannot impersonate a
   * node.
   */
  readonly secret: string;
  readonly members: readonly MemberAddress[];
  /** The nodes that have replaced another node or are about to, oldest first. */
  readonly newcomers: readonly JoiningNode[];
  /** True if `cluster.json` already existed when this plan was loaded. */
  readonly existed: boolean;
  /** True until every node has responded once. Nodes may start with empty data directories only while this is true. */
  readonly founding: boolean;
}

/** A node that joined the cluster later, at the addresses of the node that it replaces. */
export interface JoiningNode {
  readonly id: string;
  readonly replaces: string;
  /** True once the cluster has completed the replacement. */
  readonly done: boolean;
}

const FORMAT = 1;
const FILE = "cluster.json";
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

/**
 * Reads the settings of a local cluster from `cluster.json` in `data`. Returns undefined if there is no such file.
 * @throws {StartRefusal} if the file cannot be used.
 */
export function storedPlan(data: string): ClusterPlan | undefined {
  return readPlan(join(data, FILE));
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

/**
 * Creates the data directory and writes `cluster.json` durably.
 * @throws {StartRefusal} if the directory or the file cannot be written.
 */
export function savePlan(data: string, plan: ClusterPlan): void {
  const { clusterId, secret, members: list, newcomers, founding } = plan;
  const mark = founding ? { founding } : {};
  const came = newcomers.length === 0 ? {} : { newcomers };
  const content = { format: FORMAT, clusterId, secret, members: list, ...came, ...mark };
  const path = join(data, FILE);
  makeDataDirectory(data);
  try {
    const file = openSync(`${path}.new`, "w", 0o600);
    writeSync(file, `${JSON.stringify(content, undefined, 2)}\n`);
    fsyncSync(file);
    closeSync(file);
    renameSync(`${path}.new`, path);
  } catch (error) {
    throw new StartRefusal(`the data directory ${data} cannot be written: ${systemReason(error)}.`);
  }
}

/** The port on which a member serves clients. */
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
    const found = `${data} holds ${name} but no ${FILE}`;
    throw new StartRefusal(`${found}, so it does not belong to a local cluster: choose another --data.`);
  }
}

function readPlan(path: string): ClusterPlan | undefined {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    // Treat a missing path (ENOENT), or a path through a regular file (ENOTDIR), as "no cluster yet". An unusable path
    // is reported later, when the data directory is created.
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw new StartRefusal(`${path} cannot be read: ${systemReason(error)}.`);
  }
  // Detect the encoding, because an editor may have saved the file as UTF-16.
  const read = parseJson(new TextDecoder(encodingOf(bytes)).decode(bytes));
  if (!read.ok) throw damaged(path, read.fault);
  return checkPlan(path, read.value);
}

function damaged(path: string, found: string): StartRefusal {
  return new StartRefusal(`${path} is damaged (${found}): restore it, or choose another --data.`);
}

function checkPlan(path: string, content: unknown): ClusterPlan {
  const fields: Readonly<Record<string, unknown>> =
    typeof content === "object" && content !== null ? { ...content } : {};
  const { format, clusterId, secret, members: list, newcomers = [], founding } = fields;
  if (typeof format === "number" && format > FORMAT) {
    const found = `${path} has format ${format}, and this version reads ${FORMAT}`;
    throw new StartRefusal(`${found}: it was written by a newer version of raftally, so start that one.`);
  }
  const wrong = (name: string): StartRefusal => damaged(path, `its field ${name} is missing or invalid`);
  if (format !== FORMAT) throw wrong("format");
  if (typeof clusterId !== "string") throw wrong("clusterId");
  if (typeof secret !== "string") throw wrong("secret");
  const checked = Array.isArray(list) ? checkMembers(list) : undefined;
  if (checked === undefined) throw wrong("members");
  const came = Array.isArray(newcomers) ? checkNewcomers(newcomers) : undefined;
  if (came === undefined) throw wrong("newcomers");
  const rest = { newcomers: came, existed: true, founding: founding === true };
  return { clusterId, secret, members: checked, ...rest };
}

function checkNewcomers(list: readonly unknown[]): readonly JoiningNode[] | undefined {
  const rows: JoiningNode[] = [];
  for (const item of list) {
    const row: Partial<Record<keyof JoiningNode, unknown>> =
      typeof item === "object" && item !== null ? item : {};
    const { id: name, replaces, done } = row;
    if (typeof name !== "string" || typeof replaces !== "string" || typeof done !== "boolean")
      return undefined;
    if (!id(name).ok || !id(replaces).ok) return undefined;
    rows.push({ id: name, replaces, done });
  }
  return rows;
}

/** Returns the members if they have the form that {@link newPlan} writes, and otherwise undefined. */
function checkMembers(list: readonly unknown[]): readonly MemberAddress[] | undefined {
  const rows: MemberAddress[] = [];
  for (const item of list) {
    const row: Partial<Record<keyof MemberAddress, unknown>> =
      typeof item === "object" && item !== null ? item : {};
    const { id: name, peer, api } = row;
    // Check the types before `formatMembers` converts the fields to text: converting a deeply nested array would
    // exhaust the stack.
    if (typeof name !== "string" || typeof peer !== "string" || typeof api !== "string") return undefined;
    rows.push({ id: name, peer, api });
  }
  const text = formatMembers(rows);
  const read = members(text);
  return read.ok && read.value.every((member) => id(member.id).ok) ? read.value : undefined;
}
