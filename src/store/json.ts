/** Converts configurations and log positions to and from JSON. Parsing validates every field. */

import {
  type Configuration,
  index,
  isNodeId,
  type Member,
  type NodeId,
  nodeId,
  type RemovedMember,
  type SnapshotMeta,
  term,
} from "../raft/index.ts";

/** The JSON is invalid or has the wrong shape. Callers add the file name to the message. */
export class MalformedJson extends Error {
  override readonly name: string = "MalformedJson";
}

/** Serializes a configuration as JSON. Equal configurations produce identical text. */
export function configurationText(configuration: Configuration): string {
  const { voters, outgoing, learners, members, removed, version, databases } = configuration;
  const plain = members.map(({ id, incarnation, peer, api }) => ({ id, incarnation, peer, api }));
  const gone = removed.map(({ id, incarnation }) => ({ id, incarnation }));
  return JSON.stringify({ voters, outgoing, learners, members: plain, removed: gone, version, databases });
}

/** @throws {MalformedJson} */
export function parseConfiguration(value: unknown): Configuration {
  const fields = parseObject(value, "configuration");
  const version = fields.has("version") ? { version: countField(fields, "version") } : {};
  return {
    voters: nodeIdsField(fields, "voters"),
    outgoing: nodeIdsField(fields, "outgoing"),
    learners: nodeIdsField(fields, "learners"),
    members: listField(fields, "members").map(parseMember),
    removed: listField(fields, "removed").map(parseRemovedMember),
    ...version,
    ...(fields.get("databases") === true ? { databases: true } : {}),
  };
}

/** @throws {MalformedJson} */
export function parsePosition(value: unknown): SnapshotMeta {
  const fields = parseObject(value, "meta");
  return {
    index: index(countField(fields, "index")),
    term: term(countField(fields, "term")),
    chain: countField(fields, "chain"),
    configuration: parseConfiguration(fields.get("configuration")),
    configurationIndex: index(countField(fields, "configurationIndex")),
  };
}

export function samePosition(a: SnapshotMeta, b: SnapshotMeta): boolean {
  return (
    a.index === b.index &&
    a.term === b.term &&
    a.chain === b.chain &&
    a.configurationIndex === b.configurationIndex &&
    configurationText(a.configuration) === configurationText(b.configuration)
  );
}

/** @throws {MalformedJson} */
export function parseJsonText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new MalformedJson("it is not JSON", { cause: error });
  }
}

/** Returns the fields of a JSON object. @throws {MalformedJson} */
export function parseObject(value: unknown, name: string): ReadonlyMap<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new MalformedJson(`${name} is not an object`);
  }
  return new Map(Object.entries(value));
}

/** @throws {MalformedJson} unless the field is a non-negative safe integer. */
export function countField(fields: ReadonlyMap<string, unknown>, name: string): number {
  const value = fields.get(name);
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new MalformedJson(`${name} is not a whole number of at least 0`);
  }
  return value;
}

/** @throws {MalformedJson} unless the field is a string. */
export function stringField(fields: ReadonlyMap<string, unknown>, name: string): string {
  const value = fields.get(name);
  if (typeof value !== "string") throw new MalformedJson(`${name} is not a string`);
  return value;
}

function listField(fields: ReadonlyMap<string, unknown>, name: string): readonly unknown[] {
  const value = fields.get(name);
  if (!Array.isArray(value)) throw new MalformedJson(`${name} is not a list`);
  return value;
}

function parseNodeId(value: unknown): NodeId {
  if (typeof value !== "string" || !isNodeId(value)) throw new MalformedJson("a node id is not valid");
  return nodeId(value);
}

function nodeIdsField(fields: ReadonlyMap<string, unknown>, name: string): NodeId[] {
  return listField(fields, name).map(parseNodeId);
}

function parseRemovedMember(value: unknown): RemovedMember {
  const fields = parseObject(value, "removed");
  return { id: parseNodeId(fields.get("id")), incarnation: stringField(fields, "incarnation") };
}

function parseMember(value: unknown): Member {
  const fields = parseObject(value, "member");
  return {
    id: parseNodeId(fields.get("id")),
    incarnation: stringField(fields, "incarnation"),
    peer: stringField(fields, "peer"),
    api: stringField(fields, "api"),
  };
}
