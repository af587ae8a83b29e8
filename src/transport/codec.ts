/**
 * The wire format of packets. A payload is one MessagePack array whose first element is its kind:
 *
 *   [0, n]                                   ping, answered by [1, n] on the same connection
 *   [2, kind, from, to, term, …]             a Raft message; see MESSAGE_CODES
 *   [3, index, digest]                       the digest of the state at an index
 *   [4, meta, bytes, sha256, digest, token]  an offer of a snapshot to fetch
 *   [5, meta, ok]                            the result of fetching it
 *   [6]                                      the fetch is still making progress
 *   [7, member, wantsVote]                   the sender's desired entry in the configuration
 *   [8, clock]                               the sender's clock in ms since 1970
 *   [9, isLow, isFull]                       the room on the sender's disk
 *
 *   entry          [index, term, chain, 0] | [index, term, chain, 1, data, crc] | [index, term, chain, 2, configuration]
 *   entry id       [index, term]
 *   meta           [index, term, chain, configuration, configurationIndex]
 *   configuration  [voters, outgoing, learners, [member, …], [[id, incarnation], …], version?]
 *   member         [id, incarnation, peer, api]
 *
 * The format uses arrays instead of maps, because field names would make up most of a heartbeat.
 * Each frame can be decoded on its own: msgpackr's shared structures are off, because they would
 * make a frame depend on earlier ones.
 *
 * Compatibility. In the handshake both sides announce the versions that they support
 * (`src/base/versions.ts`), and they use the newest common one. A release supports every earlier
 * version, so that each released cluster can upgrade node by node. Once the cluster has moved to a version, its
 * members refuse links that use an older one.
 *
 * - Any version may add fields at the end of an array. A reader ignores unknown fields, and uses a
 *   default for a field that an older version does not send.
 * - Kind numbers and the meaning of a field never change. There are no optional fields in the
 *   middle.
 * - A packet or message of an unknown kind is ignored if the peer supports a newer version, with
 *   one notice per link. From any other peer it closes the link. An unknown kind of entry always
 *   closes the link, because skipping it would leave a gap in the log.
 * - Ignoring is safe only for data that no node has to pass on. A command's data is opaque bytes
 *   here, so it survives nodes of any version. A configuration, however, is decoded and re-encoded,
 *   and its hash covers all of it. A new kind of entry or a new configuration field therefore needs
 *   a new version, and is not sent on a link that uses an older one.
 * - Every version uses only arrays, numbers, strings, bytes and booleans, nested at most 8 deep.
 *   Nothing else is decoded (`plainFault`).
 */

import { Packr, RESERVE_START_SPACE, Unpackr } from "msgpackr";
import {
  assertNever,
  crc32c,
  HASH_MODULUS,
  type Hash52,
  HEALTH_LEVELS,
  HEALTH_PARTS,
  plainFault,
} from "../base/index.ts";
import {
  type Configuration,
  type Entry,
  type EntryId,
  type Index,
  index,
  isNodeId,
  type Member,
  type Message,
  type MessageKind,
  type NodeId,
  nodeId,
  type RemovedMember,
  type SnapshotMeta,
  type Term,
  term,
} from "../raft/index.ts";
import { FRAME_HEADER_BYTES, sealFrame } from "./frame.ts";
import type { Packet } from "./types.ts";

/** The content of a frame: a packet, or a keepalive ping or pong that the link handles itself. */
export type FrameContent =
  | Packet
  | { readonly kind: "ping"; readonly sequence: number }
  | { readonly kind: "pong"; readonly sequence: number };

/** A payload that could not be decoded, with the reason. */
interface Undecodable {
  readonly kind: "undecodable";
  readonly why: string;
  /** Set if the only problem is an unknown kind, which a newer version may have added. */
  readonly unknownKind?: true;
}

const PING = 0;
const PONG = 1;
const RAFT = 2;
const DIGEST = 3;
const SNAPSHOT_OFFER = 4;
const SNAPSHOT_RESULT = 5;
const SNAPSHOT_PROGRESS = 6;
const ANNOUNCE = 7;
const CLOCK = 8;
const DISK_LEVEL = 9;
const SLOW_DOWN = 10;
const HEALTH = 11;

const packr = new Packr({ useRecords: false });
// `copyBuffers` makes msgpackr copy binary data. A decoded log entry stays in memory for a long time, and would
// otherwise keep the whole received network buffer alive.
const unpackr = new Unpackr({ useRecords: false, copyBuffers: true });

export function encodeFrame(content: FrameContent): Buffer {
  return sealFrame(packr.pack(encodeContent(content), RESERVE_START_SPACE + FRAME_HEADER_BYTES));
}

/**
 * Decodes a payload and validates every field. The result shares no memory with `payload`. Never
 * throws, whatever the input.
 */
export function decodePacket(payload: Uint8Array): FrameContent | Undecodable {
  const fault = plainFault(payload);
  if (fault !== undefined) return { kind: "undecodable", why: fault };
  try {
    // Pass a plain Uint8Array. Given a Buffer, msgpackr would return entry data as Buffers too.
    const plain = new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength);
    return decodeContent(unpackr.unpack(plain));
  } catch (error) {
    // Errors other than `MalformedPacket` come from msgpackr, for example for invalid UTF-8.
    const why = error instanceof MalformedPacket ? error.message : `msgpackr: ${String(error)}`;
    return { kind: "undecodable", why, ...(error instanceof UnknownKind ? { unknownKind: true } : {}) };
  }
}

function encodeContent(content: FrameContent): unknown[] {
  switch (content.kind) {
    case "ping":
      return [PING, content.sequence];
    case "pong":
      return [PONG, content.sequence];
    case "raft":
      return encodeMessage(content.message);
    case "digest":
      return [DIGEST, content.index, content.digest];
    case "clock":
      return [CLOCK, content.clockMs];
    case "diskLevel":
      return [DISK_LEVEL, content.level !== "ok", content.level === "full"];
    case "slowDown":
      return [SLOW_DOWN];
    case "health":
      return [
        HEALTH,
        ...content.parts.flatMap(({ level, delayMs }) => [HEALTH_LEVELS.indexOf(level), delayMs]),
      ];
    case "snapshotOffer": {
      const { meta, bytes, sha256, digest, token } = content.offer;
      return [SNAPSHOT_OFFER, encodeMeta(meta), bytes, sha256, digest, token];
    }
    case "snapshotResult":
      return [SNAPSHOT_RESULT, encodeMeta(content.meta), content.ok];
    case "snapshotProgress":
      return [SNAPSHOT_PROGRESS];
    case "announce":
      return [ANNOUNCE, encodeMember(content.member), content.wantsVote];
    default:
      return assertNever(content);
  }
}

function decodeContent(value: unknown): FrameContent {
  const fields = new WireFields(value, "packet");
  const code = fields.integer("kind");
  switch (code) {
    case PING:
      return { kind: "ping", sequence: fields.integer("sequence") };
    case PONG:
      return { kind: "pong", sequence: fields.integer("sequence") };
    case RAFT:
      return { kind: "raft", message: decodeMessage(fields) };
    case DIGEST:
      return { kind: "digest", index: fields.integer("index"), digest: fields.hash("digest") };
    case CLOCK:
      return { kind: "clock", clockMs: fields.integer("clock") };
    case DISK_LEVEL: {
      const isLow = fields.flag("isLow");
      const isFull = fields.flag("isFull");
      return { kind: "diskLevel", level: isFull ? "full" : isLow ? "low" : "ok" };
    }
    case SLOW_DOWN:
      return { kind: "slowDown" };
    case HEALTH: {
      const parts = HEALTH_PARTS.map(() => ({
        level: HEALTH_LEVELS[fields.integer("level", HEALTH_LEVELS.length)] ?? "slow",
        delayMs: fields.integer("delay"),
      }));
      return { kind: "health", parts };
    }
    case SNAPSHOT_OFFER: {
      const offer = {
        meta: decodeMeta(fields.raw()),
        bytes: fields.integer("bytes"),
        sha256: fields.sha256("sha256"),
        digest: fields.hash("digest"),
        token: fields.token("token"),
      };
      return { kind: "snapshotOffer", offer };
    }
    case SNAPSHOT_RESULT:
      return { kind: "snapshotResult", meta: decodeMeta(fields.raw()), ok: fields.flag("ok") };
    case SNAPSHOT_PROGRESS:
      return { kind: "snapshotProgress" };
    case ANNOUNCE:
      return { kind: "announce", member: decodeMember(fields.raw()), wantsVote: fields.flag("wantsVote") };
    default:
      throw new UnknownKind(`packet: no kind has the number ${code}`);
  }
}

/*
 * Raft messages, encoded as `[kind, from, to, term, …]`. The remaining fields depend on the kind.
 */

/** The number that identifies each kind of Raft message on the wire. These numbers must never be changed or reused. */
export const MESSAGE_CODES: Readonly<Record<MessageKind, number>> = {
  requestPreVote: 1,
  preVoteResponse: 2,
  requestVote: 3,
  voteResponse: 4,
  append: 5,
  appendResponse: 6,
  heartbeat: 7,
  heartbeatResponse: 8,
  timeoutNow: 9,
  readIndex: 10,
  readIndexResponse: 11,
};

const KINDS = new Map<number, MessageKind>();
for (const [kind, code] of Object.entries(MESSAGE_CODES)) KINDS.set(code, kind as MessageKind);

function encodeMessage(message: Message): unknown[] {
  const { from, to, term } = message;
  const code = MESSAGE_CODES[message.kind];
  switch (message.kind) {
    case "requestPreVote":
      return [RAFT, code, from, to, term, encodeId(message.last)];
    case "requestVote":
      return [RAFT, code, from, to, term, encodeId(message.last), message.transfer];
    case "preVoteResponse":
    case "voteResponse":
      return [RAFT, code, from, to, term, message.granted];
    case "append": {
      const { previous, previousChain, commit, entries } = message;
      return [
        RAFT,
        code,
        from,
        to,
        term,
        encodeId(previous),
        previousChain,
        commit,
        entries.map(encodeEntry),
      ];
    }
    case "appendResponse":
      if (message.ok) return [RAFT, code, from, to, term, true, message.match];
      return [RAFT, code, from, to, term, false, message.rejected, encodeId(message.hint)];
    case "heartbeat":
      return [RAFT, code, from, to, term, message.commit, message.leaderCommit, message.round];
    case "heartbeatResponse":
      return [RAFT, code, from, to, term, message.round];
    case "timeoutNow":
      return [RAFT, code, from, to, term];
    case "readIndex":
      return [RAFT, code, from, to, term, message.id];
    case "readIndexResponse":
      if (!message.ok) return [RAFT, code, from, to, term, message.id, false];
      if (message.time === undefined) return [RAFT, code, from, to, term, message.id, true, message.index];
      return [RAFT, code, from, to, term, message.id, true, message.index, message.time];
    default:
      return assertNever(message);
  }
}

/**
 * Decodes a Raft message from the array elements that follow the packet's kind.
 * @throws {UnknownKind} if this version does not know the message kind.
 * @throws {MalformedPacket} if a field is invalid.
 */
function decodeMessage(fields: WireFields): Message {
  const code = fields.integer("kind");
  const kind = KINDS.get(code);
  if (kind === undefined) throw new UnknownKind(`message: no kind has the number ${code}`);
  // Spreading these three fields from an object would double the cost of decoding.
  const from = fields.node("from");
  const to = fields.node("to");
  const term = fields.term("term");
  switch (kind) {
    case "requestPreVote":
      return { from, to, term, kind, last: decodeId(fields.raw()) };
    case "requestVote":
      return { from, to, term, kind, last: decodeId(fields.raw()), transfer: fields.flag("transfer") };
    case "preVoteResponse":
    case "voteResponse":
      return { from, to, term, kind, granted: fields.flag("granted") };
    case "append":
      return {
        from,
        to,
        term,
        kind,
        previous: decodeId(fields.raw()),
        previousChain: fields.hash("previousChain"),
        commit: fields.index("commit"),
        entries: fields.list("entries", decodeEntry),
      };
    case "appendResponse":
      return fields.flag("ok")
        ? { from, to, term, kind, ok: true, match: fields.index("match") }
        : {
            from,
            to,
            term,
            kind,
            ok: false,
            rejected: fields.index("rejected"),
            hint: decodeId(fields.raw()),
          };
    case "heartbeat":
      return {
        from,
        to,
        term,
        kind,
        commit: fields.index("commit"),
        leaderCommit: fields.index("leaderCommit"),
        round: fields.integer("round"),
      };
    case "heartbeatResponse":
      return { from, to, term, kind, round: fields.integer("round") };
    case "timeoutNow":
      return { from, to, term, kind };
    case "readIndex":
      return { from, to, term, kind, id: fields.integer("id") };
    case "readIndexResponse": {
      const id = fields.integer("id");
      if (!fields.flag("ok")) return { from, to, term, kind, id, ok: false };
      const answer = { from, to, term, kind, id, ok: true, index: fields.index("index") } as const;
      return fields.isAtEnd ? answer : { ...answer, time: fields.integer("time") };
    }
    default:
      return assertNever(kind);
  }
}

/* Encoding entries, configurations and snapshot positions as arrays. */

const NOOP = 0;
const COMMAND = 1;
const CONFIGURATION = 2;

function encodeId(id: EntryId): unknown[] {
  return [id.index, id.term];
}

/** @throws {MalformedPacket} if a field is invalid, as do the other `decode` functions below. */
function decodeId(value: unknown): EntryId {
  const fields = new WireFields(value, "entry id");
  return { index: fields.index("index"), term: fields.term("term") };
}

function encodeEntry(entry: Entry): unknown[] {
  const { index, term, chain } = entry;
  switch (entry.kind) {
    case "noop":
      return [index, term, chain, NOOP];
    case "command":
      return [index, term, chain, COMMAND, entry.data, entry.crc];
    case "configuration":
      return [index, term, chain, CONFIGURATION, encodeConfiguration(entry.configuration)];
    default:
      return assertNever(entry);
  }
}

/**
 * Decodes a log entry. A command's data is checked against its checksum, so that corrupt data never reaches the log.
 */
function decodeEntry(value: unknown): Entry {
  const fields = new WireFields(value, "entry");
  const index = fields.index("index");
  const term = fields.term("term");
  const chain = fields.hash("chain");
  const code = fields.integer("kind");
  switch (code) {
    case NOOP:
      return { kind: "noop", index, term, chain };
    case COMMAND: {
      const data = fields.bytes("data");
      const crc = fields.crc("crc");
      demand(crc32c(data) === crc, "entry: the data does not have its checksum");
      return { kind: "command", data, crc, index, term, chain };
    }
    case CONFIGURATION:
      return { index, term, chain, kind: "configuration", configuration: decodeConfiguration(fields.raw()) };
    default:
      throw new MalformedPacket(`entry: no kind has the number ${code}`);
  }
}

function encodeMeta(meta: SnapshotMeta): unknown[] {
  const { index, term, chain, configuration, configurationIndex } = meta;
  return [index, term, chain, encodeConfiguration(configuration), configurationIndex];
}

function decodeMeta(value: unknown): SnapshotMeta {
  const fields = new WireFields(value, "snapshot");
  return {
    index: fields.index("index"),
    term: fields.term("term"),
    chain: fields.hash("chain"),
    configuration: decodeConfiguration(fields.raw()),
    configurationIndex: fields.index("configurationIndex"),
  };
}

function encodeConfiguration(configuration: Configuration): unknown[] {
  const { voters, outgoing, learners, members, removed, version } = configuration;
  const gone = removed.map(({ id, incarnation }) => [id, incarnation]);
  const lists = [voters, outgoing, learners, members.map(encodeMember), gone];
  if (configuration.databases === true) return [...lists, version, true];
  return version === undefined ? lists : [...lists, version];
}

function encodeMember({ id, incarnation, peer, api }: Member): unknown[] {
  return [id, incarnation, peer, api];
}

function decodeConfiguration(value: unknown): Configuration {
  const fields = new WireFields(value, "configuration");
  return {
    voters: fields.list("voters", decodeNode),
    outgoing: fields.list("outgoing", decodeNode),
    learners: fields.list("learners", decodeNode),
    members: fields.list("members", decodeMember),
    removed: fields.list("removed", decodeRemoved),
    ...(fields.isAtEnd ? {} : { version: fields.integer("version") }),
    ...(fields.isAtEnd || fields.raw() !== true ? {} : { databases: true }),
  };
}

function decodeNode(value: unknown): NodeId {
  return new WireFields([value], "configuration").node("node");
}

function decodeRemoved(value: unknown): RemovedMember {
  const fields = new WireFields(value, "removed");
  return { id: fields.node("id"), incarnation: fields.incarnation("incarnation") };
}

function decodeMember(value: unknown): Member {
  const fields = new WireFields(value, "member");
  return {
    id: fields.node("id"),
    incarnation: fields.incarnation("incarnation"),
    peer: fields.text("peer"),
    api: fields.text("api"),
  };
}

/* Validating a decoded array, field by field. */

/** A field is invalid. This error is always caught within this file. */
class MalformedPacket extends Error {
  override readonly name: string = "MalformedPacket";
}

/** A packet or message has a kind that this version does not know, but a newer one may. */
class UnknownKind extends MalformedPacket {
  override readonly name: string = "UnknownKind";
}

function demand(condition: boolean, what: string): asserts condition {
  if (!condition) throw new MalformedPacket(what);
}

const INCARNATION = /^[0-9a-f]{32}$/;
const SHA256 = /^[0-9a-f]{64}$/;
const TOKEN = /^[A-Za-z0-9_-]{16,64}$/;
const TEXT_MAX = 2048;

export function isIncarnation(value: unknown): value is string {
  return typeof value === "string" && INCARNATION.test(value);
}

/**
 * Reads the elements of an array in order. Extra elements are ignored, so that a newer node can add
 * a field without a new protocol version.
 */
class WireFields {
  readonly #values: readonly unknown[];
  readonly #what: string;
  #at = 0;

  /**
   * @param what - names the array in error messages.
   * @throws {MalformedPacket} unless `value` is an array. The methods throw the same error for an invalid field.
   */
  constructor(value: unknown, what: string) {
    if (!Array.isArray(value)) throw new MalformedPacket(`${what}: not a list`);
    this.#values = value;
    this.#what = what;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#values.length;
  }

  raw(): unknown {
    return this.#values[this.#at++];
  }

  /** A whole number in [0, limit). */
  integer(name: string, limit: number = Number.MAX_SAFE_INTEGER + 1): number {
    const value = this.raw();
    // Reject -0, the only number in this range that would change if it were encoded and decoded again.
    const isInteger = typeof value === "number" && Number.isSafeInteger(value) && !Object.is(value, -0);
    return isInteger && value >= 0 && value < limit
      ? value
      : this.#refuse(name, "is not a whole number in its range");
  }

  index(name: string): Index {
    return index(this.integer(name));
  }

  term(name: string): Term {
    return term(this.integer(name));
  }

  hash(name: string): Hash52 {
    return this.integer(name, HASH_MODULUS);
  }

  crc(name: string): number {
    return this.integer(name, 4_294_967_296);
  }

  flag(name: string): boolean {
    const value = this.raw();
    return typeof value === "boolean" ? value : this.#refuse(name, "is not a boolean");
  }

  node(name: string): NodeId {
    const value = this.raw();
    return isNodeId(value) ? nodeId(value) : this.#refuse(name, "is not a node id");
  }

  /** Reads a string of 1 to 2,048 UTF-16 code units. */
  text(name: string): string {
    const value = this.raw();
    demand(
      typeof value === "string" && value.length > 0 && value.length <= TEXT_MAX,
      `${this.#what}: ${name} is not a text of 1 to ${TEXT_MAX} characters`,
    );
    return value;
  }

  incarnation(name: string): string {
    const value = this.raw();
    demand(isIncarnation(value), `${this.#what}: ${name} is not 32 hex digits`);
    return value;
  }

  sha256(name: string): string {
    return this.#matching(name, SHA256);
  }

  token(name: string): string {
    return this.#matching(name, TOKEN);
  }

  bytes(name: string): Uint8Array {
    const value = this.raw();
    return value instanceof Uint8Array ? value : this.#refuse(name, "is not bytes");
  }

  list<T>(name: string, read: (value: unknown) => T): T[] {
    const value = this.raw();
    return Array.isArray(value) ? value.map(read) : this.#refuse(name, "is not a list");
  }

  #refuse(name: string, problem: string): never {
    throw new MalformedPacket(`${this.#what}: ${name} ${problem}`);
  }

  #matching(name: string, pattern: RegExp): string {
    const value = this.raw();
    demand(typeof value === "string" && pattern.test(value), `${this.#what}: ${name} has the wrong form`);
    return value;
  }
}
