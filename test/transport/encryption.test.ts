import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer, getCACertificates, setDefaultCACertificates } from "node:tls";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { crc32c, NEWEST_VERSION } from "../../src/base/index.ts";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { VERSIONS } from "../../src/transport/handshake.ts";
import type { Packet, SnapshotOffer } from "../../src/transport/index.ts";
import { Authority } from "../support/certificates.ts";
import { ask, MEMBER, memberThat, REQUEST } from "./joining.ts";
import { incarnationOf, isUp, type OpenOptions, type TestNode, until, World } from "./nodes.ts";
import {
  frame,
  introduce,
  MUTE_KEEPALIVE_MS,
  macOf,
  RawAcceptor,
  RawPeer,
  sealedAnswer,
  UPGRADE,
} from "./raw-peer.ts";

const SECRET = "a secret for tests";
/** The key of a counter, as it goes from node to node. */
const COUNTER = "the-counter-that-nobody-may-read";

let world: World;
let acceptor: RawAcceptor | undefined;
afterEach(async () => {
  await acceptor?.close();
  acceptor = undefined;
  await world.close();
});

async function pair(first: OpenOptions = {}, second: OpenOptions = {}): Promise<[TestNode, TestNode]> {
  world = await World.of("n1", "n2");
  const a = await world.open("n1", first);
  const b = await world.open("n2", second);
  await until(() => isUp(a, "n2") && isUp(b, "n1"));
  return [a, b];
}

/** A packet with {@link COUNTER} in it. */
function telling(from: string): Packet {
  const member = { id: nodeId(from), incarnation: incarnationOf(from), peer: "127.0.0.1:1", api: "http://x" };
  return { kind: "announce", member: { ...member, api: `http://${COUNTER}` }, wantsVote: false };
}

/** Sends {@link telling} from n1 to n2, and returns everything that n1 has ever sent there. */
async function overheard(a: TestNode, b: TestNode): Promise<string> {
  a.transport.send(b.id, telling("n1"));
  await until(() => b.heard.packets.length > 0);
  return Buffer.concat(world.relay("n2").recorded.flat()).toString("latin1");
}

function hello(changes: Record<string, unknown> = {}): Record<string, unknown> {
  const ids = { from: "n1", fromIncarnation: incarnationOf("n1"), to: "n2", toIncarnation: null };
  return {
    ...VERSIONS,
    clusterId: "cluster-a",
    ...ids,
    nonce: "0".repeat(32),
    keepaliveMs: MUTE_KEEPALIVE_MS,
    ...changes,
  };
}

describe("a peer link", () => {
  it("hides its packets from an eavesdropper, who can read only the handshake", async () => {
    const [a, b] = await pair();
    const text = await overheard(a, b);
    expect(text).toContain("cluster-a");
    expect(text).not.toContain(COUNTER);
  });

  it("uses an ephemeral key exchange, so that a leaked secret does not decrypt recorded traffic", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    const { secured } = await introduce(b.transport.port, hello(), SECRET);
    expect(secured?.getEphemeralKeyInfo()).toMatchObject({ name: expect.stringMatching(/X25519/) });
    expect(secured?.getCipher().name).toBe("TLS_AES_128_GCM_SHA256");
  });

  it("is closed if a bit is flipped in transit, and then reconnects", async () => {
    const [a, b] = await pair({ settings: { keepaliveMs: 1000 } });
    const links = a.heard.links.length;
    world.relay("n2").tamper = (chunk) => {
      const changed = Buffer.from(chunk);
      changed[chunk.length - 1] = (chunk.at(-1) ?? 0) ^ 1;
      world.relay("n2").tamper = undefined;
      return changed;
    };
    a.transport.send(b.id, telling("n1"));
    await until(() => a.heard.links.length === links + 2 && isUp(a, "n2"));
    expect(a.heard.links.slice(links)).toEqual(["-n2", "+n2"]);
    expect(b.heard.packets).toEqual([]);
  });
});

describe("a peer that authenticates with the cluster secret but does not complete TLS with the derived pre-shared key", () => {
  it("fails the TLS handshake if it uses a wrong key, and the existing link of the real node stays up", async () => {
    const [a, b] = await pair();
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(UPGRADE);
    await peer.head();
    const challenge = await peer.payload();
    const json = Buffer.from(JSON.stringify(hello()));
    peer.socket.write(frame(Buffer.concat([macOf(SECRET, "hello", [challenge, json]), json])));
    await peer.payload();
    await expect(peer.encrypt("dialler", Buffer.alloc(32))).rejects.toThrow();
    await until(() => b.heard.notices.some(({ detail }) => /could not be encrypted/.test(detail)));
    a.transport.send(b.id, telling("n1"));
    await until(() => b.heard.packets.length === 1);
    expect(a.heard.links).toEqual(["+n2"]);
  });

  it("is disconnected if it sends plaintext or stays silent", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", { settings: { handshakeMsMax: 100 } });
    for (const rest of [frame(Buffer.from([0x92, 0, 1])), Buffer.alloc(0)]) {
      b.heard.notices.length = 0;
      const peer = await RawPeer.dial(b.transport.port);
      peer.socket.write(UPGRADE);
      await peer.head();
      const challenge = await peer.payload();
      const json = Buffer.from(JSON.stringify(hello()));
      peer.socket.write(frame(Buffer.concat([macOf(SECRET, "hello", [challenge, json]), json])));
      await peer.payload();
      peer.socket.write(rest);
      await peer.end();
      await until(() => b.heard.notices.some(({ event }) => event === "handshakeFailed"));
    }
    expect(b.heard.packets).toEqual([]);
  });

  it("is logged as a failed handshake as soon as it disconnects, without waiting for the handshake timeout", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", { settings: { handshakeMsMax: 60_000 } });
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(UPGRADE);
    await peer.head();
    const challenge = await peer.payload();
    const json = Buffer.from(JSON.stringify(hello()));
    peer.socket.write(frame(Buffer.concat([macOf(SECRET, "hello", [challenge, json]), json])));
    await peer.payload();
    peer.socket.end();
    await until(() => b.heard.notices.some(({ detail }) => /closed during the handshake/.test(detail)));
  });

  it("gets no link by presenting a certificate from a trusted certificate authority", async () => {
    const trusted = getCACertificates("default");
    const authority = new Authority();
    setDefaultCACertificates([...trusted, authority.cert]);
    try {
      const welcome = {
        kind: "welcome",
        version: VERSIONS.max,
        from: "n2",
        incarnation: incarnationOf("n2"),
      };
      const server = createServer(authority.issue());
      let secured = 0;
      server.on("secureConnection", () => secured++).on("tlsClientError", () => undefined);
      acceptor = await RawAcceptor.open(sealedAnswer(SECRET, welcome), { ...VERSIONS }, (peer) => {
        server.emit("connection", peer.socket);
      });
      world = await World.of("n1", "n2");
      world.relay("n2").target = acceptor.port;
      const a = await world.open("n1");
      await until(() => a.heard.notices.length > 0);
      expect(a.heard.notices[0]?.detail).toMatch(/could not be encrypted/);
      expect(a.heard.links).not.toContain("+n2");
      expect(secured).toBe(0);
    } finally {
      setDefaultCACertificates(trusted);
    }
  });
});

/** Everything that comes back from the relay of `id` from here on. */
function answersOf(id: string): Buffer[] {
  const chunks: Buffer[] = [];
  world.relay(id).tamperBack = (chunk) => {
    chunks.push(chunk);
    return chunk;
  };
  return chunks;
}

describe("a snapshot transfer between nodes", () => {
  const configuration = { voters: [], outgoing: [], learners: [], members: [], removed: [] };
  const meta = { index: index(1), term: term(1), chain: 1, configuration, configurationIndex: index(0) };
  const content = Buffer.from(COUNTER.repeat(1000));
  let directory: string;
  let path: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "raftally-transport-"));
    path = join(directory, "snapshot");
    await writeFile(path, content);
  });
  afterAll(() => rm(directory, { recursive: true }));

  /** n2 fetches it from n1. Returns what came, and everything that n1 answered on the way. */
  async function fetched(a: TestNode, b: TestNode): Promise<{ bytes: Buffer; overheard: string }> {
    const chunks: Buffer[] = [];
    const overheard = answersOf("n1");
    const sink = { offset: 0, write: async (chunk: Uint8Array) => void chunks.push(Buffer.from(chunk)) };
    const token = a.transport.offer(path, content.length);
    const offer: SnapshotOffer = { meta, bytes: content.length, sha256: "", digest: 1, token };
    await b.transport.fetchSnapshot(a.id, offer, sink, new AbortController().signal);
    return { bytes: Buffer.concat(chunks), overheard: Buffer.concat(overheard).toString("latin1") };
  }

  it("is encrypted", async () => {
    const [a, b] = await pair();
    const { bytes, overheard } = await fetched(a, b);
    expect(bytes.equals(content)).toBe(true);
    expect(overheard.length).toBeGreaterThan(content.length);
    expect(overheard).not.toContain(COUNTER);
  });

  it("over plain HTTP gets 404", async () => {
    const [a] = await pair();
    const url = `http://127.0.0.1:${a.transport.port}/raft/snapshots/${a.transport.offer(path, 10)}`;
    expect((await fetch(url)).status).toBe(404);
  });
});

describe("a request to join", () => {
  it("is encrypted, and so is its answer", async () => {
    world = await World.of("n1");
    const { address, asked } = await memberThat(world, MEMBER);
    const answers = answersOf("n1");
    expect(await ask([address])).toEqual(MEMBER);
    expect(asked).toMatchObject([REQUEST]);
    const requests = Buffer.concat(world.relay("n1").recorded.flat());
    expect(requests.includes(REQUEST.api)).toBe(false);
    expect(Buffer.concat(answers).includes(REQUEST.api)).toBe(false);
  });
});

describe("an attempt to downgrade a link to an older protocol version", () => {
  it("by altering the version range in the handshake's first message fails authentication, so no link is established", async () => {
    world = await World.of("n1", "n2");
    const versions = { ...VERSIONS, max: NEWEST_VERSION + 1 };
    world.relay("n2").tamperBack = (chunk) => {
      const at = chunk.indexOf(`"max":${versions.max}`);
      if (at === -1) return chunk;
      const changed = Buffer.from(chunk);
      changed.write(`"max":${NEWEST_VERSION}`, at);
      // The frame begins 8 bytes before its JSON.
      const json = changed.subarray(changed.indexOf('{"min"'));
      changed.writeUInt32BE(crc32c(json), json.byteOffset - changed.byteOffset - 4);
      return changed;
    };
    const b = await world.open("n2", { peers: ["n1"], versions });
    const a = await world.open("n1", { versions });
    await until(() => b.heard.notices.some(({ event }) => event === "strangerRefused"));
    await until(() => a.heard.notices.some(({ event }) => event === "dialRefused"));
    expect(a.heard.links).not.toContain("+n2");
  });
});
