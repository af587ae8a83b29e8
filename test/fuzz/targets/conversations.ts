/**
 * Complete conversations with the peer port: the handshake of a link with the messages after it, and that of
 * a joining node.
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, Socket } from "node:net";
import { type Duplex, duplexPair } from "node:stream";
import { isDeepStrictEqual } from "node:util";
import { crc32c, type Prng } from "../../../src/base/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { acceptLink } from "../../../src/transport/accept.ts";
import { decodePacket } from "../../../src/transport/codec.ts";
import type { Context } from "../../../src/transport/context.ts";
import { encrypt } from "../../../src/transport/encryption.ts";
import { FrameReader, toFrame } from "../../../src/transport/frame.ts";
import {
  deriveKey,
  encodeJson,
  parse,
  type SealPurpose,
  seal,
  VERSIONS,
} from "../../../src/transport/handshake.ts";
import type { Packet } from "../../../src/transport/index.ts";
import { JoinAcceptor } from "../../../src/transport/join.ts";
import { InboundLink } from "../../../src/transport/links.ts";
import { DEFAULT_SETTINGS } from "../../../src/transport/options.ts";
import { Roster } from "../../../src/transport/roster.ts";
import { encodePacket } from "../../transport/encode-packet.ts";
import { mutateBytes } from "../bytes.ts";
import { json, msgpack, Pool } from "../pool.ts";
import { accepted, demand, refused, type Subject, type Target, type Verdict } from "../target.ts";
import { HELLO, REQUEST } from "./handshake-messages.ts";
import { drawnPackets } from "./peer-packets.ts";

const SECRET = "a secret of the fuzzer";
const PINNED = String(HELLO["fromIncarnation"]);

/** How the first message is sent; given by the first byte of an input. */
const RAW = 0;
const SEALED = 1;
const FORGED = 2;
const OTHER_ROLE = 3;
const TWICE = 4;
const HALF = 5;
const OTHER_SECRET = 6;
/** How long an answer may take over a socket. In memory it is there in the same turn. */
const ANSWER_MS = 30;
/** Added to the first byte for the handshake of a joining node. */
const JOIN = 8;
/** Added to the first byte to send the rest as it is where it should be encrypted. */
const CLEAR = 16;

/**
 * The input has the way, the length of the first message (2 bytes), that message, and the data to send after the
 * answer.
 */
function inputOf(way: number, word: Buffer, rest: Buffer): Buffer {
  const head = Buffer.from([way, 0, 0]);
  head.writeUInt16BE(word.length, 1);
  return Buffer.concat([head, word, rest]);
}

export const conversations: Target = {
  name: "conversations",
  about:
    "a stranger, or a peer that lost its mind, on the peer port: only what a proved peer says right is heard",
  inputs: 12_000,
  sample: 150,
  msMax: 4_000,
  open: async (seed): Promise<Subject> => {
    const packets = drawnPackets(seed, 4, "n2", "n1").map((packet) => Buffer.from(encodePacket(packet)));
    const others = drawnPackets(seed, 1).map((packet) => Buffer.from(encodePacket(packet)));
    const hellos = new Pool(
      [HELLO, { ...HELLO, ...VERSIONS }, { ...HELLO, ...VERSIONS, toIncarnation: null, from: "n3" }].map(
        encodeJson,
      ),
      json,
    );
    const server = createServer({ allowHalfOpen: true, noDelay: true }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const requests = new Pool(
      [REQUEST, { ...REQUEST, ...VERSIONS, ask: "encryption" }].map(encodeJson),
      json,
    );
    return {
      draw: (prng) => draw(prng, { packets, others, hellos, requests }),
      feed: (input) => feed(input, server),
      close: async () => void server.close(),
    };
  },
};

interface Sources {
  readonly packets: readonly Buffer[];
  readonly others: readonly Buffer[];
  readonly hellos: Pool;
  readonly requests: Pool;
}

function draw(prng: Prng, { packets, others, hellos, requests }: Sources): Buffer {
  const isJoin = prng.chance(0.25);
  const pool = isJoin ? requests : hellos;
  const way = prng.chance(0.6) ? SEALED : prng.pick([RAW, FORGED, OTHER_ROLE, TWICE, HALF, OTHER_SECRET]);
  const word = prng.chance(0.6) ? pool.pick(prng) : pool.draw(prng);
  const frames = Array.from({ length: prng.between(0, 4) }, () => {
    const packet = prng.pick(prng.chance(0.9) ? packets : others);
    return toFrame(prng.chance(0.6) ? packet : msgpack(packet, prng, prng.pick(others)));
  });
  const stream = Buffer.concat(frames);
  const rest = prng.chance(0.6) ? stream : mutateBytes(stream, prng, prng.pick(packets));
  const clear = prng.chance(0.2) ? CLEAR : 0;
  return inputOf(way + (isJoin ? JOIN : 0) + clear, word.subarray(0, 3_000), rest);
}

/** The node under test, n1. It knows n2 and has not met n3 yet. */
interface Host {
  readonly context: Context;
  readonly heard: { packets: Packet[]; contacts: string[]; joins: number; notices: number };
}

function makeHost(): Host {
  const heard: Host["heard"] = { packets: [], contacts: [], joins: 0, notices: 0 };
  const address = "127.0.0.1:9";
  const peers = [
    { id: nodeId("n2"), address, incarnation: PINNED },
    { id: nodeId("n3"), address, incarnation: undefined },
  ];
  const handlers: Context["handlers"] = {
    onPacket: (_, packet) => void heard.packets.push(packet),
    onUnreachable: () => undefined,
    onReachable: () => undefined,
    onFirstContact: async (peer) => void heard.contacts.push(peer),
    onRefused: () => undefined,
    onJoin: async () => {
      heard.joins += 1;
      return { kind: "later", detail: "Not yet.", retryMs: 1 };
    },
    onNotice: () => {
      heard.notices += 1;
    },
  };
  const roster = new Roster(peers, (peer) => handlers.onFirstContact(peer, ""), true);
  const self = { id: nodeId("n1"), incarnation: "b".repeat(32) };
  const settings = { ...DEFAULT_SETTINGS, frameBytesMax: 100_000 };
  return {
    context: { clusterId: "c1", self, secret: SECRET, settings, versions: VERSIONS, roster, handlers },
    heard,
  };
}

/** The first message, which answers the challenge. */
function opening(way: number, role: SealPurpose, challenge: Buffer, word: Buffer): Buffer {
  const other: SealPurpose = role === "hello" ? "join" : "hello";
  const sealed = seal(SECRET, role, [challenge, word]);
  switch (way) {
    case RAW:
      return word;
    case SEALED:
      return toFrame(sealed);
    case FORGED:
      return toFrame(Buffer.concat([Buffer.alloc(32, 1), word]));
    case OTHER_ROLE:
      return toFrame(seal(SECRET, other, [challenge, word]));
    case TWICE:
      return Buffer.concat([toFrame(sealed), toFrame(sealed)]);
    case HALF:
      return toFrame(sealed).subarray(0, 20);
    default:
      return toFrame(seal("another secret", role, [challenge, word]));
  }
}

interface Attack {
  readonly first: (challenge: Buffer) => Buffer;
  readonly rest: (challenge: Buffer) => Buffer;
  readonly isClear: boolean;
}

/** Plays the other side of the connection, and closes it. */
function attack(end: Duplex, { first, rest, isClear }: Attack): void {
  const reader = new FrameReader(300_000);
  let frames = 0;
  let challenge = Buffer.alloc(0);
  let said = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    reader.push(chunk, (payload) => {
      frames += 1;
      if (frames === 1) {
        challenge = Buffer.from(payload);
        said = Buffer.from(first(challenge));
        end.write(said);
      } else if (frames === 2) {
        if (isClear || !isEncryptedAfter(payload)) {
          end.end(rest(challenge));
          return true;
        }
        end.off("data", onData);
        const key = deriveKey(SECRET, [challenge, said.subarray(8), Buffer.from(payload)]);
        const onSecure = (secured: Socket): void => void secured.resume().end(rest(challenge));
        encrypt(end, "dialler", key, { onSecure, onFailure: () => end.destroy() });
      }
      return true;
    });
    // An incomplete message gets no answer, so close the connection.
    const giveUp = (): void => void (frames === 1 && end.end());
    if (frames === 1 && end instanceof Socket) setTimeout(giveUp, ANSWER_MS);
    else if (frames === 1) setImmediate(giveUp);
  };
  end.on("error", () => undefined);
  end.on("data", onData);
}

/** Whether the node continues in TLS after this answer. */
function isEncryptedAfter(answer: Uint8Array): boolean {
  const { kind } = parse(answer.subarray(32));
  return kind === "encryption" || kind === "welcome";
}

/** The node's end of a connection, and the other one. In memory that is quicker, but encryption needs sockets. */
async function connection(server: Server, isReal: boolean): Promise<readonly [Duplex, Duplex]> {
  if (!isReal) return duplexPair();
  const accepted = once(server, "connection");
  const { port } = server.address() as AddressInfo;
  const theirs = connect({ port, host: "127.0.0.1", noDelay: true });
  const [ours] = await accepted;
  return [ours, theirs];
}

async function feed(input: Buffer, server: Server): Promise<Verdict> {
  const way = (input[0] ?? 0) % JOIN;
  const isClear = ((input[0] ?? 0) & CLEAR) !== 0;
  const isJoin = ((input[0] ?? 0) & JOIN) !== 0;
  const length = input.length < 3 ? 0 : input.readUInt16BE(1);
  const word = input.subarray(3, 3 + length);
  const rest = input.subarray(3 + length);
  const host = makeHost();
  const [ours, theirs] = await connection(server, /"max":\d\d|"encryption"/.test(word.toString("latin1")));
  ours.on("error", () => undefined);
  const closed = new Promise<void>((resolve) => theirs.once("close", () => resolve()));
  attack(theirs, {
    first: (challenge) => opening(way, isJoin ? "join" : "hello", challenge, word),
    // A node that joins sends its request only now.
    rest: (challenge) =>
      isJoin
        ? Buffer.concat([opening(way, "join", challenge, encodeJson({ ...REQUEST, ...VERSIONS })), rest])
        : rest,
    isClear,
  });
  try {
    const socket = ours as unknown as Socket;
    return isJoin ? await feedJoin(host, socket, way) : await feedLink(host, { socket, way, rest, isClear });
  } finally {
    ours.destroy();
    theirs.destroy();
    await closed;
  }
}

async function feedJoin({ context, heard }: Host, socket: Socket, way: number): Promise<Verdict> {
  await new JoinAcceptor(context).accept(socket, Buffer.alloc(0));
  demand(
    way === SEALED || way === TWICE || heard.joins === 0,
    "join: somebody without the secret was listened to",
  );
  return heard.joins > 0 ? accepted("join") : refused("join");
}

interface Said {
  readonly socket: Socket;
  readonly way: number;
  readonly rest: Buffer;
  readonly isClear: boolean;
}

async function feedLink({ context, heard }: Host, { socket, way, rest, isClear }: Said): Promise<Verdict> {
  const proof = await acceptLink(socket, Buffer.alloc(0), context);
  demand(
    way === SEALED || way === TWICE || proof === undefined,
    "link: somebody without the secret is welcome",
  );
  demand(
    context.roster.pins.of(nodeId("n2")) === PINNED,
    "link: the incarnation that was known of a peer has changed",
  );
  if (proof === undefined) {
    demand(heard.packets.length === 0, "link: somebody who was refused is heard");
    demand(
      heard.contacts.length === 0 || way === SEALED || way === TWICE,
      "link: a stranger was met for the first time",
    );
    return refused(`way ${way}`);
  }
  demand(!isClear, "link: somebody is welcome without encryption");
  demand(context.roster.admit(proof.peer, proof.incarnation), "link: one that is welcome is not let in");
  await new Promise<void>((resolve) => new InboundLink(proof, context, () => resolve()));
  const expected = heardOf(rest, proof);
  demand(isDeepStrictEqual(heard.packets, expected), "link: other packets are heard than were said");
  return accepted(`link with ${Math.min(expected.length, 3)} packets`);
}

/** The packets that the node must accept from this peer: everything before the first invalid one. */
function heardOf(
  stream: Buffer,
  { peer, incarnation, newer }: { peer: string; incarnation: string; newer: boolean },
): Packet[] {
  const packets: Packet[] = [];
  for (let at = 0; at + 8 <= stream.length;) {
    const length = stream.readUInt32BE(at);
    const payload = stream.subarray(at + 8, at + 8 + length);
    const isWhole = length > 0 && length <= 100_000 && payload.length === length;
    if (!isWhole || crc32c(payload) !== stream.readUInt32BE(at + 4)) break;
    at += 8 + length;
    const content = decodePacket(payload);
    if (content.kind === "ping") continue;
    if (content.kind === "undecodable" && content.unknownKind === true && newer) continue;
    if (content.kind === "undecodable" || content.kind === "pong") break;
    if (content.kind === "raft" && (content.message.from !== peer || content.message.to !== "n1")) break;
    const isOther =
      content.kind === "announce" &&
      (content.member.id !== peer || content.member.incarnation !== incarnation);
    if (isOther) break;
    packets.push(content);
  }
  return packets;
}
