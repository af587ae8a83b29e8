import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { VERSIONS } from "../../src/transport/handshake.ts";
import { requires } from "../support/capability.ts";
import { cases, some } from "../support/cases.ts";
import { encodePacket } from "./encode-packet.ts";
import { incarnationOf, isUp, type TestNode, until, World } from "./nodes.ts";
import {
  frame,
  introduce,
  macOf,
  RawAcceptor,
  RawPeer,
  sealedAnswer,
  UPGRADE,
  UPGRADE_TO_JOIN,
} from "./raw-peer.ts";
import { onePacketOfEachKind } from "./samples.ts";

/**
 * n1 and n2 are real and talk to each other throughout; n3 is the test, on bare sockets against n2. After each
 * attack the connection must be closed, n2 must have noted it, n3's packets must not have arrived, and the link
 * from n1 must never have been down.
 */
const SECRET = "a secret for tests";
const FRAME_MAX = 100_000;
let world: World;
let a: TestNode;
let b: TestNode;
let reachableBefore: number;

beforeAll(async () => {
  world = await World.of("n1", "n2", "n3");
  const settings = { frameBytesMax: FRAME_MAX, keepaliveMs: 1000 };
  b = await world.open("n2", { settings });
  a = await world.open("n1", { settings, peers: ["n2"] });
  await until(() => isUp(a, "n2") && isUp(b, "n1"));
});
afterAll(() => world.close());

beforeEach(() => {
  reachableBefore = a.heard.links.length;
  b.heard.packets.length = 0;
  b.heard.notices.length = 0;
});

/** The other link is unhurt: a packet still passes, and it never broke. */
async function expectOthersUnaffected(): Promise<void> {
  const before = b.heard.packets.length;
  a.transport.send(b.id, { kind: "digest", index: 1024, digest: 1 });
  await until(() => b.heard.packets.length === before + 1);
  expect(b.heard.packets.at(-1)?.from).toBe("n1");
  expect(a.heard.links.slice(reachableBefore).filter((said) => said.endsWith("n2"))).toEqual([]);
}

function hello(): Record<string, unknown> {
  return {
    ...VERSIONS,
    clusterId: "cluster-a",
    from: "n3",
    fromIncarnation: incarnationOf("n3"),
    to: "n2",
    toIncarnation: null,
    nonce: "0".repeat(32),
    keepaliveMs: 30,
  };
}

/** A connection that n2 has welcomed as n3's. */
async function welcomed(): Promise<RawPeer> {
  const { peer, answer } = await introduce(b.transport.port, hello(), SECRET);
  expect(answer["kind"]).toBe("welcome");
  return peer;
}

describe("invalid input on the peer port", () => {
  it("random bytes before the HTTP upgrade close only that connection", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 300 }), async (bytes) => {
        b.heard.notices.length = 0;
        const peer = await RawPeer.dial(b.transport.port);
        // A request may be cut off anywhere and still be one in the making; the end of it decides.
        peer.socket.end(Buffer.concat([bytes, Buffer.from("\r\n\r\n")]));
        await peer.end();
        expect(peer.unread.toString("latin1")).not.toContain("101");
      }),
      { numRuns: cases(60) },
    );
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(Buffer.alloc(20_000, 0x41));
    await peer.end();
    expect(b.heard.notices.map((notice) => notice.event)).toContain("badRequest");
    await expectOthersUnaffected();
  });

  it.each(["end", "resetAndDestroy"] as const)(
    "a TCP health check that sends nothing and closes with %s() is not logged",
    async (close) => {
      const peer = await RawPeer.dial(b.transport.port);
      await expectOthersUnaffected();
      peer.socket[close]();
      await peer.end();
      await expectOthersUnaffected();
      expect(b.heard.notices).toEqual([]);
    },
  );

  it.each([
    ["in the middle of a request", "GET /raft", "badRequest"],
    ["after a request for a link", UPGRADE, "handshakeFailed"],
    ["after a request to join", UPGRADE_TO_JOIN, "joinFailed"],
  ])("a connection that is reset %s is logged with its address", async (_, request, event) => {
    const peer = await RawPeer.dial(b.transport.port);
    const remote = `127.0.0.1:${peer.socket.localPort}`;
    // The node accepts the connection, and reads the request, before the next packet of n1.
    await expectOthersUnaffected();
    peer.socket.write(request);
    await expectOthersUnaffected();
    peer.socket.resetAndDestroy();
    await until(() => b.heard.notices.length > 0);
    expect(b.heard.notices).toMatchObject([{ event, remote }]);
  });

  it("a bad request on a connection that was reset before the node accepted it is logged as from an unknown address", async (context) => {
    requires(context, "linux-tcp");
    // The node shares this process, so it accepts nothing until the child has ended.
    const script = `const socket = net.connect(${b.transport.port}, "127.0.0.1", () =>
      socket.write("nonsense\\r\\n", () => socket.resetAndDestroy()))`;
    execFileSync(process.execPath, ["-e", script]);
    await until(() => b.heard.notices.length > 0);
    expect(b.heard.notices[0]?.event).toBe("badRequest");
    expect(b.heard.notices[0]?.remote).toBeMessage("unknown remote address");
  });

  it.each([
    [
      "a WebSocket upgrade",
      "GET /raft/link HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
    ],
    [
      "a link upgrade sent as POST",
      "POST /raft/link HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: raftally/1\r\n\r\n",
    ],
    [
      "a link upgrade on the wrong path",
      "GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: raftally/1\r\n\r\n",
    ],
    [
      "a GET of the link path without an Upgrade header",
      "GET /raft/link HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    ],
    ["a GET with a path of 10,000 characters", `GET /${"x".repeat(10_000)} HTTP/1.1\r\nHost: x\r\n\r\n`],
  ])("an HTTP request is refused if it is %s", async (_, request) => {
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(request);
    await peer.end();
    expect(peer.unread.toString()).toMatch(/^(HTTP\/1.1 4\d\d |$)/);
    expect(peer.unread.toString()).not.toContain("101");
    await expectOthersUnaffected();
  });

  it("random bytes between the HTTP upgrade and the handshake close the connection, and one message is logged", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 300 }), fc.boolean(), async (bytes, framed) => {
        b.heard.notices.length = 0;
        const peer = await RawPeer.dial(b.transport.port);
        peer.socket.write(UPGRADE);
        await peer.head();
        peer.socket.end(framed ? frame(bytes) : bytes);
        await peer.end();
        await until(() => b.heard.notices.length > 0);
        expect(b.heard.notices).toHaveLength(1);
      }),
      { numRuns: cases(60) },
    );
    expect(b.heard.packets).toEqual([]);
    await expectOthersUnaffected();
  });

  it("an oversized frame length closes the connection at the header, before or after the handshake", async () => {
    for (const length of [4097, 0x7fffffff, 0xffffffff]) {
      const peer = await RawPeer.dial(b.transport.port);
      peer.socket.write(UPGRADE);
      await peer.head();
      await peer.payload();
      const header = Buffer.alloc(4);
      header.writeUInt32BE(length);
      peer.socket.write(header);
      await peer.end();
      expect(b.heard.notices.at(-1)?.detail).toBeMessage("long frame", length, 4096);
    }
    for (const length of [FRAME_MAX + 1, 0xffffffff]) {
      const peer = await welcomed();
      const header = Buffer.alloc(4);
      header.writeUInt32BE(length);
      peer.socket.write(header);
      await peer.end();
      expect(b.heard.notices.at(-1)?.detail).toBeMessage("long frame on a link", length, FRAME_MAX);
    }
    await expectOthersUnaffected();
  });

  it("random bytes on an established link close it, are logged as a bad frame, and deliver no packet", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 300 }), fc.boolean(), async (bytes, framed) => {
        b.heard.notices.length = 0;
        const peer = await welcomed();
        // Unframed, fewer than eight bytes are still a frame in the making: enough follow to end that.
        peer.socket.write(framed ? frame(bytes) : Buffer.concat([bytes, Buffer.alloc(FRAME_MAX + 8)]));
        await peer.end();
        await until(() => b.heard.notices.length > 0);
        expect(b.heard.notices[0]?.event).toBe("badFrame");
      }),
      { numRuns: cases(60) },
    );
    expect(b.heard.packets).toEqual([]);
    await expectOthersUnaffected();
  });

  it("a flipped bit in a frame closes the link, and only the frames before it are delivered", async () => {
    const packets = onePacketOfEachKind("n3", "n2");
    const frames = packets.map((packet) => frame(encodePacket(packet)));
    await fc.assert(
      fc.property(fc.nat(frames.length - 1), fc.nat(), async (which, at) => {
        b.heard.packets.length = 0;
        b.heard.notices.length = 0;
        const peer = await welcomed();
        const damaged = frames.map((one) => Buffer.from(one));
        const target = damaged[which] as Buffer;
        const bit = at % (target.length * 8);
        target[bit >>> 3] = (target[bit >>> 3] as number) ^ (1 << (bit & 7));
        // What a longer length waits for must come, or the link would only wait.
        peer.socket.write(Buffer.concat([...damaged, Buffer.alloc(FRAME_MAX)]));
        await peer.end();
        await until(() => b.heard.notices.length > 0);
        expect(b.heard.notices.map((notice) => notice.event)).toEqual(["badFrame"]);
        expect(b.heard.packets).toEqual(packets.slice(0, which).map((packet) => ({ from: "n3", packet })));
      }),
      { numRuns: cases(80) },
    );
    b.heard.packets.length = 0;
    await expectOthersUnaffected();
  });

  it("a frame that is cut off by a disconnect delivers no packet", async () => {
    for (const packet of some(onePacketOfEachKind("n3", "n2"))) {
      const whole = frame(encodePacket(packet));
      for (const length of [1, 7, 8, 9, whole.length - 1]) {
        const peer = await welcomed();
        peer.socket.end(whole.subarray(0, Math.min(length, whole.length - 1)));
        await peer.end();
      }
    }
    expect(b.heard.packets).toEqual([]);
    await expectOthersUnaffected();
  });

  it("a valid message with a wrong sender or recipient closes the link", async () => {
    for (const [from, to] of [
      ["n1", "n2"],
      ["n3", "n1"],
      ["n2", "n3"],
    ] as const) {
      b.heard.notices.length = 0;
      const peer = await welcomed();
      const [packet] = onePacketOfEachKind(from, to);
      if (packet === undefined) throw new Error("no packet was drawn");
      peer.socket.write(frame(encodePacket(packet)));
      await peer.end();
      expect(b.heard.notices[0]?.detail).toBeMessage(
        "misaddressed message",
        ...[from, to].map((id) => new RegExp(`(?<=: .*)${id}`)),
      );
    }
    expect(b.heard.packets).toEqual([]);
    await expectOthersUnaffected();
  });

  it("an unsolicited pong closes the link", async () => {
    const peer = await welcomed();
    peer.socket.write(frame(encodePacket({ kind: "pong", sequence: 1 })));
    await peer.end();
    expect(b.heard.notices.at(-1)?.detail).toContain("pong");
  });

  it("an established link is closed and logged as silent if the peer sends nothing", async () => {
    const peer = await welcomed();
    await peer.end();
    expect(b.heard.notices.at(-1)?.event).toBe("linkSilent");
    await expectOthersUnaffected();
  });

  it("a peer that replies with anything but a pong on a link that this node dialled is disconnected, and is dialled again", async () => {
    // n2 dials n3: here n3 listens, welcomes, and talks nonsense.
    const acceptor = await RawAcceptor.open(
      sealedAnswer(SECRET, {
        kind: "welcome",
        version: VERSIONS.max,
        from: "n3",
        incarnation: incarnationOf("n3"),
      }),
    );
    world.relay("n3").target = acceptor.port;
    try {
      await until(() => isUp(b, "n3") || b.heard.links.at(-1) === "+n3");
      const [packet] = onePacketOfEachKind("n3", "n2");
      if (packet === undefined) throw new Error("no packet was drawn");
      for (const nonsense of [Buffer.alloc(8), frame(encodePacket(packet)), frame(Buffer.from("nonsense"))]) {
        b.heard.notices.length = 0;
        const seen = acceptor.peers.length;
        await until(() => b.heard.links.at(-1) === "+n3");
        // The first ping shows that this side has finished its TLS handshake too.
        await acceptor.peers.at(-1)?.payload();
        acceptor.peers.at(-1)?.socket.write(nonsense);
        await until(() => acceptor.peers.length > seen);
        expect(b.heard.notices.map((notice) => notice.event)).toContain("badFrame");
      }
      expect(b.heard.packets).toEqual([]);
    } finally {
      world.relay("n3").target = undefined;
      await acceptor.close();
    }
    await expectOthersUnaffected();
  });

  it("connections beyond the limit are closed, and existing links keep working", async () => {
    const crowd = await Promise.all(Array.from({ length: 120 }, () => RawPeer.dial(b.transport.port)));
    await until(() => b.heard.notices.some((notice) => notice.event === "tooManyConnections"));
    // 64 to spare and 8 for each of two peers, of which n1's link is one.
    await until(() => crowd.filter((peer) => !peer.closed).length === 79);
    await expectOthersUnaffected();
    for (const peer of crowd) peer.socket.destroy();
    // Who comes when they are gone is let in again.
    await vi.waitFor(async () => (await welcomed()).socket.destroy(), { timeout: 60_000, interval: 2 });
  });

  it('a handshake message that was altered after its MAC was computed is refused with the reason "secret"', async () => {
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(UPGRADE);
    await peer.head();
    const challenge = await peer.payload();
    const json = Buffer.from(JSON.stringify(hello()));
    const mac = macOf(SECRET, "hello", [challenge, json]);
    json[20] = (json[20] as number) ^ 1;
    peer.socket.write(frame(Buffer.concat([mac, json])));
    expect((await peer.payload()).subarray(32).toString()).toContain('"secret"');
    await peer.end();
  });
});
