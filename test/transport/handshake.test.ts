import { afterEach, describe, expect, it } from "vitest";
import { VERSIONS } from "../../src/transport/handshake.ts";
import type { HandshakeRefusal } from "../../src/transport/types.ts";
import { gateway, incarnationOf, isUp, type OpenOptions, until, World } from "./nodes.ts";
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
const NONCE = "0".repeat(32);

let world: World;
let acceptor: RawAcceptor | undefined;
afterEach(async () => {
  await acceptor?.close();
  acceptor = undefined;
  await world.close();
});

/** What n1 would say to n2. */
function hello(changes: Record<string, unknown> = {}): Record<string, unknown> {
  return {
    ...VERSIONS,
    clusterId: "cluster-a",
    from: "n1",
    fromIncarnation: incarnationOf("n1"),
    to: "n2",
    toIncarnation: null,
    nonce: NONCE,
    keepaliveMs: MUTE_KEEPALIVE_MS,
    ...changes,
  };
}

async function firstNotice(
  { heard }: Awaited<ReturnType<World["open"]>>,
  event: string,
): Promise<string | undefined> {
  const find = () => heard.notices.find((notice) => notice.event === event);
  await until(() => find() !== undefined);
  return find()?.detail;
}

describe("the peer handshake, on the accepting node", () => {
  it("answers a valid hello message with an authenticated welcome, and ignores the hello's unknown fields", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    const { answer, proved, challenge } = await introduce(
      b.transport.port,
      hello({ colour: "blue" }),
      SECRET,
    );
    expect(challenge).toEqual({ ...VERSIONS, nonce: expect.stringMatching(/^[0-9a-f]{32}$/) });
    expect(answer).toEqual({
      kind: "welcome",
      version: VERSIONS.max,
      from: "n2",
      incarnation: incarnationOf("n2"),
    });
    expect(proved).toBe(true);
    expect(b.heard.contacts).toEqual([{ peer: "n1", incarnation: incarnationOf("n1") }]);
  });

  it.each<
    [
      label: string,
      HandshakeRefusal,
      Record<string, unknown>,
      message: string,
      ...values: (string | number)[],
    ]
  >([
    [
      "offers only newer protocol versions",
      "version",
      { min: 98, max: 99 },
      "version",
      VERSIONS.min,
      VERSIONS.max,
      98,
      99,
    ],
    [
      "offers only an obsolete protocol version",
      "version",
      { min: 1, max: VERSIONS.min - 1 },
      "version of an older release",
      VERSIONS.min,
      VERSIONS.max,
      1,
      VERSIONS.min - 1,
    ],
    ["names another cluster", "cluster", { clusterId: "cluster-b" }, "cluster", "cluster-b"],
    ["comes from an unknown node", "unknownNode", { from: "n7" }, "unknown node", "n7"],
    ["is addressed to another node", "wrongNode", { to: "n3" }, "wrong node", "n2"],
    [
      "is meant for an earlier incarnation (data directory ID) of the recipient",
      "wrongNode",
      { toIncarnation: incarnationOf("before") },
      "acceptor's incarnation",
      incarnationOf("n2"),
      incarnationOf("before"),
    ],
    [
      "comes from a different incarnation (data directory) of a known peer",
      "incarnation",
      { fromIncarnation: incarnationOf("other") },
      "dialler's incarnation",
      incarnationOf("n1"),
      incarnationOf("other"),
    ],
    ["has an invalid sender ID", "malformed", { from: "N 1" }, "malformed"],
    ["has a number as its nonce", "malformed", { nonce: 5 }, "malformed"],
    ["has a truncated sender incarnation", "malformed", { fromIncarnation: "1234" }, "malformed"],
    ["has a keepalive interval of 0", "malformed", { keepaliveMs: 0 }, "malformed"],
    ["has a minimum version above its maximum", "malformed", { min: 2, max: 1 }, "malformed"],
  ])('refuses a hello that %s, with the reason "%s"', async (_, refusal, changes, message, ...values) => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", { pins: { n1: incarnationOf("n1") } });
    const { peer, answer, proved } = await introduce(b.transport.port, hello(changes), SECRET);
    expect(answer).toEqual({
      kind: "refused",
      refusal,
      detail: expect.toBeMessage(`hello: ${message}`, ...values),
    });
    expect(proved).toBe(true);
    await peer.end();
    expect(b.heard.contacts).toEqual([]);
    expect(b.heard.notices.map((notice) => notice.event)).toContain("handshakeRefused");
  });

  it("gives a client with a wrong secret the same bare refusal, whether or not its cluster ID, node ID and version are valid", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    for (const fields of [
      hello(),
      hello({ clusterId: "x" }),
      hello({ from: "n7" }),
      hello({ min: 9, max: 9 }),
    ]) {
      const { peer, answer, proved } = await introduce(b.transport.port, fields, "guess");
      expect(answer).toEqual({ kind: "refused", refusal: "secret", detail: "refused" });
      expect(proved).toBe(false);
      await peer.end();
      expect(peer.unread).toHaveLength(0);
    }
    expect(b.heard.contacts).toEqual([]);
    expect(b.heard.notices.filter((notice) => notice.event === "strangerRefused")).toHaveLength(4);
  });

  it("sends no MAC to an unauthenticated client, which could use it to guess the secret offline", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    const peer = await RawPeer.dial(b.transport.port);
    peer.socket.write(UPGRADE);
    await peer.head();
    await peer.payload();
    peer.socket.write(frame(Buffer.alloc(40, 1)));
    const answer = await peer.payload();
    expect(answer.subarray(0, 32).equals(Buffer.alloc(32))).toBe(true);
  });

  it('refuses a hello whose MAC was made for another connection or for a response, with the reason "secret"', async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    const json = Buffer.from(JSON.stringify(hello()));
    const one = await RawPeer.dial(b.transport.port);
    one.socket.write(UPGRADE);
    await one.head();
    const first = await one.payload();
    const replayed = Buffer.concat([macOf(SECRET, "hello", [first, json]), json]);
    const turned = Buffer.concat([macOf(SECRET, "answer", [first, json]), json]);
    one.socket.write(frame(turned));
    expect((await one.payload()).subarray(32).toString()).toContain('"secret"');
    const two = await RawPeer.dial(b.transport.port);
    two.socket.write(UPGRADE);
    await two.head();
    await two.payload();
    two.socket.write(frame(replayed));
    expect((await two.payload()).subarray(32).toString()).toContain('"secret"');
  });

  it("closes a connection that does not complete the handshake in time", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", { settings: { handshakeMsMax: 60 } });
    const silent = await RawPeer.dial(b.transport.port);
    silent.socket.write(UPGRADE);
    await silent.head();
    const mute = await RawPeer.dial(b.transport.port);
    await Promise.all([silent.end(), mute.end()]);
    expect(b.heard.notices.some((notice) => /longer than 60 ms/.test(notice.detail))).toBe(true);
  });

  it.each([1, 2])(
    "closes a connection on which the dialler sends %i packet(s) before it has received the welcome",
    async (count) => {
      world = await World.of("n1", "n2");
      const gate = gateway();
      const b = await world.open("n2", { onFirstContact: () => gate.passed });
      const peer = await RawPeer.dial(b.transport.port);
      peer.socket.write(UPGRADE);
      await peer.head();
      const challenge = await peer.payload();
      const json = Buffer.from(JSON.stringify(hello()));
      peer.socket.write(frame(Buffer.concat([macOf(SECRET, "hello", [challenge, json]), json])));
      await until(() => b.heard.contacts.length === 1);
      const ping = frame(Buffer.from([0x92, 0, 1]));
      peer.socket.write(Buffer.concat(Array.from({ length: count }, () => ping)));
      // A whole conversation on another connection: by then the node has read what came before on this one.
      await introduce(b.transport.port, hello(), "guess");
      gate.open();
      await peer.end();
      expect(await firstNotice(b, "handshakeFailed")).toBeMessage("data before the welcome");
    },
  );
});

/** n1 with a bare socket where n2 should be. */
async function dialAt(raw: RawAcceptor, options: OpenOptions = {}) {
  world = await World.of("n1", "n2");
  world.relay("n2").target = raw.port;
  return world.open("n1", options);
}

describe("the peer handshake, on the dialling node", () => {
  const welcome = { kind: "welcome", version: VERSIONS.max, from: "n2", incarnation: incarnationOf("n2") };

  it("sends its hello, and accepts a welcome with a valid MAC", async () => {
    acceptor = await RawAcceptor.open(sealedAnswer(SECRET, { ...welcome, more: true }));
    const a = await dialAt(acceptor);
    await until(() => a.heard.links.includes("+n2"));
    expect(acceptor.hellos[0]).toMatchObject(
      hello({
        ...VERSIONS,
        nonce: expect.anything(),
        keepaliveMs: expect.anything(),
        address: world.relay("n1").address,
      }),
    );
    expect(a.heard.contacts).toEqual([{ peer: "n2", incarnation: incarnationOf("n2") }]);
  });

  it.each<[string, Record<string, unknown>, string, ...values: (string | number)[]]>([
    ["without the secret", welcome, "guess"],
    ["of another node", { ...welcome, from: "n3" }, SECRET, "n3"],
    [
      "of another incarnation",
      { ...welcome, incarnation: incarnationOf("x") },
      SECRET,
      incarnationOf("n2"),
      incarnationOf("x"),
    ],
    ["in another version", { ...welcome, version: 4 }, SECRET, 4],
    ["that is malformed", { kind: "welcome" }, SECRET],
  ])(
    "logs a failed dial and establishes no link if the peer's reply is a welcome %s",
    async (title, fields, secret, ...values) => {
      acceptor = await RawAcceptor.open(sealedAnswer(secret, fields));
      const a = await dialAt(acceptor, { pins: { n2: incarnationOf("n2") } });
      expect(await firstNotice(a, "dialFailed")).toBeMessage(`welcome ${title}`, ...values);
      expect(a.heard.links).toEqual(["-n2"]);
      expect(a.heard.refusals).toEqual([]);
    },
  );

  it("emits a refusal event for a peer's refusal only if its MAC is valid, so that an outsider cannot stop a node", async () => {
    const refused = { kind: "refused", refusal: "incarnation", detail: "go away" };
    acceptor = await RawAcceptor.open(sealedAnswer("guess", refused));
    const a = await dialAt(acceptor);
    await until(() => a.heard.notices.some((notice) => notice.event === "dialRefused"));
    expect(a.heard.refusals).toEqual([]);
    await world.close();
    await acceptor.close();
    acceptor = await RawAcceptor.open(sealedAnswer(SECRET, refused));
    const b = await dialAt(acceptor);
    await until(() => (acceptor?.hellos.length ?? 0) >= 3);
    expect(b.heard.refusals).toEqual([{ peer: "n2", refusal: "incarnation", detail: "go away" }]);
  });

  it("offers protocol versions 1 to 5 to a peer that speaks 2 to 3, and establishes the link when the peer chooses 3", async () => {
    const chosen = sealedAnswer(SECRET, { ...welcome, version: 3 });
    acceptor = await RawAcceptor.open(chosen, { min: 2, max: 3 });
    const a = await dialAt(acceptor, { versions: { min: 1, max: 5 } });
    await until(() => a.heard.links.includes("+n2"));
    expect(acceptor.hellos[0]).toMatchObject({ min: 1, max: 5 });
  });

  it("logs a failed dial if the peer stays silent until the timeout or opens the handshake with a malformed challenge", async () => {
    acceptor = await RawAcceptor.open(() => undefined);
    const a = await dialAt(acceptor, { settings: { handshakeMsMax: 60 } });
    await until(() => a.heard.notices.some((notice) => /longer than/.test(notice.detail)));
    await world.close();
    await acceptor.close();
    acceptor = await RawAcceptor.open(() => undefined, { min: "one" });
    const b = await dialAt(acceptor);
    expect(await firstNotice(b, "dialFailed")).toBeMessage("malformed challenge");
  });
});

describe("the handshake, between two nodes", () => {
  it.each<[string, HandshakeRefusal, OpenOptions, OpenOptions]>([
    ["belongs to another cluster", "cluster", { clusterId: "cluster-b" }, {}],
    ["shares no protocol version with its peer", "version", { versions: { min: 99, max: 99 } }, {}],
    [
      "has a different incarnation (data directory ID) than its peer has stored",
      "incarnation",
      {},
      { pins: { n1: incarnationOf("earlier") } },
    ],
    [
      "expects an earlier incarnation (data directory) of its peer",
      "wrongNode",
      { pins: { n2: incarnationOf("earlier") } },
      {},
    ],
    ["is missing from its peer's member list", "unknownNode", {}, { peers: [] }],
  ])('a dialling node that %s is refused with the reason "%s"', async (_, refusal, first, second) => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", second);
    const a = await world.open("n1", first);
    await until(() => a.heard.refusals.length > 0);
    await until(() => b.heard.notices.some((notice) => notice.event === "handshakeRefused"));
    expect(a.heard.refusals).toEqual([{ peer: "n2", refusal, detail: expect.stringMatching(/\.$/) }]);
    expect(isUp(a, "n2")).toBe(false);
  });

  it("with different secrets establishes no link, and both log the failure but emit no refusal event, which needs a valid MAC", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2", { secret: "one" });
    const a = await world.open("n1", { secret: "two" });
    await until(() => a.heard.notices.some((notice) => /\(secret\)/.test(notice.detail)));
    await until(() => b.heard.notices.some((notice) => notice.event === "strangerRefused"));
    expect([...a.heard.refusals, ...b.heard.refusals]).toEqual([]);
    expect([...a.heard.contacts, ...b.heard.contacts]).toEqual([]);
  });

  it("establishes a link on loopback addresses if neither node has a secret", async () => {
    world = await World.of("n1", "n2");
    const a = await world.open("n1", { secret: "" });
    await world.open("n2", { secret: "" });
    await until(() => isUp(a, "n2"));
  });
});

describe("storing (pinning) a peer's incarnation, the ID of its data directory, at first contact", () => {
  it("happens once on each side, and the link waits until the pin is durable", async () => {
    world = await World.of("n1", "n2");
    const durable = gateway();
    const b = await world.open("n2", { onFirstContact: () => durable.passed });
    const a = await world.open("n1");
    await until(() => b.heard.contacts.length === 1);
    // n2 has also been dialled by n1, and dials n1 itself; neither may come to an end before the pin is durable.
    await until(() => world.relay("n1").recorded.length > 0 && world.relay("n2").recorded.length > 0);
    expect(a.heard.links).not.toContain("+n2");
    expect(b.heard.links).not.toContain("+n1");
    durable.open();
    await until(() => isUp(a, "n2") && isUp(b, "n1"));
    expect(a.heard.contacts).toEqual([{ peer: "n2", incarnation: incarnationOf("n2") }]);
    expect(b.heard.contacts).toEqual([{ peer: "n1", incarnation: incarnationOf("n1") }]);
  });

  it("is skipped for a peer whose incarnation is already pinned", async () => {
    world = await World.of("n1", "n2");
    const a = await world.open("n1", { pins: { n2: incarnationOf("n2") } });
    const b = await world.open("n2", { pins: { n1: incarnationOf("n1") } });
    await until(() => isUp(a, "n2") && isUp(b, "n1"));
    expect([...a.heard.contacts, ...b.heard.contacts]).toEqual([]);
  });

  it("refuses a second incarnation with the same node ID, and still accepts the first", async () => {
    world = await World.of("n1", "n2");
    const b = await world.open("n2");
    const first = await world.open("n1");
    await until(() => isUp(first, "n2") && isUp(b, "n1"));
    await first.close();
    const wiped = await world.open("n1", { incarnation: incarnationOf("wiped") });
    await until(() => wiped.heard.refusals.length > 0);
    expect(wiped.heard.refusals[0]).toMatchObject({ peer: "n2", refusal: "incarnation" });
    // What the wiped node accepts from n2 is n2's link to the old incarnation, which it refuses too.
    await until(() => b.heard.refusals.some(({ refusal }) => refusal === "wrongNode"));
    expect(wiped.heard.packets).toEqual([]);
    await wiped.close();
    const again = await world.open("n1");
    await until(() => isUp(again, "n2") && isUp(b, "n1"));
    expect(b.heard.contacts).toHaveLength(1);
  });

  it("refuses the link while storing fails, and establishes it on a later dial once storing succeeds", async () => {
    world = await World.of("n1", "n2");
    let refuse = true;
    const b = await world.open("n2", {
      onFirstContact: () => (refuse ? Promise.reject(new Error("another was first")) : Promise.resolve()),
    });
    const a = await world.open("n1");
    await until(() => a.heard.refusals.some(({ detail }) => /another was first/.test(detail)));
    expect(a.heard.links).not.toContain("+n2");
    refuse = false;
    await until(() => isUp(a, "n2") && isUp(b, "n1"));
  });

  it("accepts only the first of two incarnations that connect at the same time", async () => {
    world = await World.of("n1", "n2");
    const gate = gateway();
    const b = await world.open("n2", { onFirstContact: () => gate.passed });
    const one = introduce(b.transport.port, hello(), SECRET);
    await until(() => b.heard.contacts.length === 1);
    const two = introduce(b.transport.port, hello({ fromIncarnation: incarnationOf("twin") }), SECRET);
    const before = b.heard.contacts.length;
    gate.open();
    expect((await one).answer["kind"]).toBe("welcome");
    expect((await two).answer).toMatchObject({ kind: "refused", refusal: "incarnation" });
    expect(b.heard.contacts).toHaveLength(before);
  });
});
