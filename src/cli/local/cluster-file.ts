/** `cluster.json`: what a local cluster was when it was first started, and so has to stay. */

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
import type { clusterCommand } from "../commands/nodes.ts";
import { makeDataDirectory } from "../data-directory.ts";
import { StartRefusal, systemReason } from "../output.ts";
import { formatMembers, id, members } from "../values.ts";

export interface ClusterPlan {
  readonly clusterId: string;
  /** Drawn at the first start: other users of the machine cannot speak for a node. */
  readonly secret: string;
  readonly members: readonly MemberAddress[];
  /** Nodes that took the place of another one, or are about to; in that order. */
  readonly newcomers: readonly JoiningNode[];
  /** True if the file exists. */
  readonly existed: boolean;
  /** True until all nodes have answered once: until then they may begin on empty directories. */
  readonly founding: boolean;
}

/** A node that joined the cluster instead of making it, at the addresses of the one that it replaces. */
export interface JoiningNode {
  readonly id: string;
  readonly replaces: string;
  /** True once the cluster has replaced the node. */
  readonly done: boolean;
}

const FORMAT = 1;
const FILE = "cluster.json";
/** Nodes talk to each other this far above the port at which they answer clients. */
const PEER_PORT_OFFSET = 100;

/**
 * The cluster that lies in the data directory, or the one to make there; nothing is written.
 * @throws {StartRefusal} if the directory cannot be used, or holds another cluster than the one asked for.
 */
export function planCluster(parsed: ParsedBy<typeof clusterCommand>): ClusterPlan {
  const { data, nodes, port } = parsed.values;
  const stored = storedPlan(data);
  if (stored === undefined) {
    refuseForeign(data);
    return { ...newPlan(nodes, port), existed: false, founding: true };
  }
  const count = stored.members.length;
  if (parsed.source("nodes") !== "default" && nodes !== count) {
    const sentence = `${data} holds a cluster of ${count} nodes, and ${nodes} were asked for`;
    throw new StartRefusal(`${sentence}: leave --nodes out, or choose another --data.`);
  }
  const first = portOf(stored.members[0]);
  if (parsed.source("port") !== "default" && port !== first) {
    const sentence = `${data} holds a cluster whose ports begin at ${first}, and ${port} was asked for`;
    throw new StartRefusal(`${sentence}: leave --port out, or choose another --data.`);
  }
  refuseUnwritable([data, ...stored.members.map((member) => join(data, member.id))]);
  return stored;
}

/**
 * The cluster that lies in the data directory, if there is one.
 * @throws {StartRefusal} if the file cannot be used.
 */
export function storedPlan(data: string): ClusterPlan | undefined {
  return readPlan(join(data, FILE));
}

/** Otherwise each node would fail and be restarted. */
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
 * Makes the data directory and the file, durably.
 * @throws {StartRefusal} if they cannot be written.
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

/** The port at which a member answers clients. */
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

/** A directory of something else must not be filled with nodes. */
function refuseForeign(data: string): void {
  for (const name of ["identity.json", "n1"]) {
    if (!existsSync(join(data, name))) continue;
    const found = `${data} holds ${name} but no ${FILE}`;
    throw new StartRefusal(`${found}, so it is not a local cluster's: choose another --data.`);
  }
}

function readPlan(path: string): ClusterPlan | undefined {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    // If a part of the path is missing or is a file, making the directory reports it.
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw new StartRefusal(`${path} cannot be read: ${systemReason(error)}.`);
  }
  // An editor may have saved the file in another encoding.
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
  const wrong = (name: string): StartRefusal => damaged(path, `its field ${name} is missing or wrong`);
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

/** Members as {@link newPlan} makes them; undefined for anything else. */
function checkMembers(list: readonly unknown[]): readonly MemberAddress[] | undefined {
  const rows: MemberAddress[] = [];
  for (const item of list) {
    const row: Partial<Record<keyof MemberAddress, unknown>> =
      typeof item === "object" && item !== null ? item : {};
    const { id: name, peer, api } = row;
    // Anything else must not be put into words: lists nested deeply would exhaust the stack.
    if (typeof name !== "string" || typeof peer !== "string" || typeof api !== "string") return undefined;
    rows.push({ id: name, peer, api });
  }
  const text = formatMembers(rows);
  const read = members(text);
  return read.ok && read.value.every((member) => id(member.id).ok) ? read.value : undefined;
}
