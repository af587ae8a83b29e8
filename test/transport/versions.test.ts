import { Packr, Unpackr } from "msgpackr";
import { afterEach, describe, expect, it } from "vitest";
import { FIRST_VERSION, NEWEST_VERSION, OLDEST_PEER_VERSION } from "../../src/base/index.ts";
import { decodePacket, MESSAGE_CODES } from "../../src/transport/codec.ts";
import { VERSIONS } from "../../src/transport/handshake.ts";
import { incarnationOf, isUp, type OpenOptions, type TestNode, until, World } from "./nodes.ts";
import { frame, introduce, RawAcceptor, type RawPeer, sealedAnswer } from "./raw-peer.ts";
import { onePacketOfEachKind } from "./samples.ts";

/** The rules are at the top of codec.ts. The peers here speak one version more than this program. */
const NEWER = { min: VERSIONS.max, max: VERSIONS.max + 1 };
const CURRENT = { min: VERSIONS.max, max: VERSIONS.max };
const SECRET = "a secret for tests";
const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false });

let world: World;
let acceptor: RawAcceptor | undefined;
afterEach(async () => {
  await acceptor?.close();
  acceptor = undefined;
  await world.close();
});

function raw(value: unknown): Buffer {
  return frame(packr.pack(value));
}

const HEARTBEAT = [2, MESSAGE_CODES.heartbeat, "n3", "n2", 3, 4, 4, 5];
const NEWER_KIND = [99, "tuesday", [1, 2]];
const NEWER_MESSAGE = [2, 77, "n3", "n2", 3, true];

/** n2, and on a bare socket n3, which speaks these versions and says more than anybody asked for. */
async function dialledBy(versions: {
  min: number;
  max: number;
}): Promise<{ b: TestNode; peer: RawPeer; version: unknown }> {
  world = await World.of("n2", "n3");
  const b = await world.open("n2", { peers: ["n3"], pins: { n3: incarnationOf("n3") } });
  const hello = {
    ...versions,
    clusterId: "cluster-a",
    from: "n3",
    fromIncarnation: incarnationOf("n3"),
    to: "n2",
    toIncarnation: null,
    nonce: "0".repeat(32),
    keepaliveMs: 10_000,
    favourites: { colour: "blue" },
  };
  const { peer, answer } = await introduce(b.transport.port, hello, SECRET);
  expect(answer["kind"]).toBe("welcome");
  return { b, peer, version: answer["version"] };
}

/** n1, whose link leads to a bare socket that speaks these versions. */
async function dialling(
  versions: { min: number; max: number },
  version: number,
  options: OpenOptions = {},
): Promise<{ a: TestNode; peer: RawPeer }> {
  const welcome = { kind: "welcome", version, from: "n2", incarnation: incarnationOf("n2"), mood: "good" };
  acceptor = await RawAcceptor.open(sealedAnswer(SECRET, welcome), { ...versions, weather: "fine" });
  world = await World.of("n1", "n2");
  world.relay("n2").target = acceptor.port;
  const a = await world.open("n1", { settings: { keepaliveMs: 10_000 }, ...options });
  await until(() => a.heard.links.includes("+n2"));
  const [peer] = acceptor.peers;
  if (peer === undefined) throw new Error("nobody dialled");
  return { a, peer };
}

describe("a peer whose newest protocol version is one above this node's", () => {
  it("negotiates this node's newest version, and its packets of unknown kinds are skipped and logged once", async () => {
    const { b, peer, version } = await dialledBy(NEWER);
    expect(version).toBe(VERSIONS.max);
    peer.socket.write(Buffer.concat([NEWER_KIND, HEARTBEAT, NEWER_MESSAGE, NEWER_KIND].map(raw)));
    peer.socket.write(raw([...HEARTBEAT, "more", [5]]));
    await until(() => b.heard.packets.length === 2);
    const known = decodePacket(packr.pack(HEARTBEAT));
    expect(b.heard.packets.map(({ packet }) => packet)).toEqual([known, known]);
    expect(b.heard.notices.filter(({ event }) => event !== "dialFailed")).toEqual([
      {
        event: "unknownPacket",
        remote: expect.anything(),
        detail: expect.toBeMessage("unknown packet", "n3", 99),
      },
    ]);
    expect(peer.closed).toBe(false);
  });

  it("keeps the link that this node dialled even if it replies with packets of unknown kinds and pongs with extra fields", async () => {
    const { a, peer } = await dialling(NEWER, VERSIONS.max);
    const [, sequence] = unpackr.unpack(await peer.payload()) as number[];
    peer.socket.write(Buffer.concat([NEWER_KIND, NEWER_KIND, [1, sequence, "more"]].map(raw)));
    await until(() => isUp(a, "n2"));
    expect(a.heard.notices.map(({ event }) => event)).toEqual(["versionsDiffer"]);
    expect(a.heard.links).toEqual(["+n2"]);
  });

  it.each([
    ["an entry of an unknown kind", [[1, 1, 5, 9, "x"]]],
    ["an invalid field", [[1, 1, -5, 0]]],
  ])("loses its link if a known message contains %s", async (_title, entries) => {
    const { b, peer } = await dialledBy(NEWER);
    peer.socket.write(raw([2, MESSAGE_CODES.append, "n3", "n2", 1, [0, 0], 0, 0, entries]));
    await peer.end();
    await until(() => b.heard.notices.some(({ event }) => event === "badFrame"));
    expect(b.heard.packets).toEqual([]);
  });

  it("is the only peer that may send packets of unknown kinds: from a peer of this node's own version they close the link", async () => {
    for (const garbage of [NEWER_KIND, NEWER_MESSAGE]) {
      const { b, peer } = await dialledBy(VERSIONS);
      peer.socket.write(raw(garbage));
      await peer.end();
      await until(() => b.heard.notices.some(({ event }) => event === "badFrame"));
      await world.close();
    }
  });
});

describe("nodes of neighbouring versions", () => {
  it.each([
    [VERSIONS, { min: FIRST_VERSION, max: OLDEST_PEER_VERSION }, OLDEST_PEER_VERSION],
    [NEWER, VERSIONS, NEWEST_VERSION],
  ])(
    "with the protocol ranges %o and %o negotiate the newest common version and exchange every kind of packet",
    async (first, second, common) => {
      world = await World.of("n1", "n2");
      const a = await world.open("n1", { versions: first });
      const b = await world.open("n2", { versions: second });
      await until(() => isUp(a, "n2") && isUp(b, "n1"));
      expect([a.heard.versions.get(b.id), b.heard.versions.get(a.id)]).toEqual([common, common]);
      const packets = onePacketOfEachKind("n1", "n2");
      for (const packet of packets) a.transport.send(b.id, packet);
      await until(() => b.heard.packets.length === packets.length);
      expect(b.heard.packets.map(({ packet }) => packet)).toEqual(packets);
      const events = [...a.heard.notices, ...b.heard.notices].map(({ event }) => event);
      expect(events.filter((event) => event !== "dialFailed")).toEqual([]);
    },
  );
});

describe("a node whose stored cluster version is below the oldest that a peer may speak", () => {
  it("has no link in either direction with a node of that version, and each side learns both ranges", async () => {
    world = await World.of("n1", "n2");
    const a = await world.open("n2");
    a.transport.setPeers([world.peer("n1")], [], FIRST_VERSION);
    const tooOld = { min: FIRST_VERSION, max: OLDEST_PEER_VERSION - 1 };
    const old = await world.open("n1", { versions: tooOld });
    await until(() => a.heard.refusals.length > 0 && old.heard.refusals.length > 0);
    const [own, theirs] = [
      [OLDEST_PEER_VERSION, NEWEST_VERSION],
      [tooOld.min, tooOld.max],
    ];
    expect([a.heard.refusals[0], old.heard.refusals[0]]).toMatchObject([
      { refusal: "version", detail: expect.toBeMessage("hello: version of the cluster", ...theirs, ...own) },
      {
        refusal: "version",
        detail: expect.toBeMessage("hello: version of an older release", ...own, ...theirs),
      },
    ]);
    expect([isUp(a, "n1"), isUp(old, "n2")]).toEqual([false, false]);
  });
});

describe("raising the cluster version", () => {
  it('closes the links to nodes of an older version, and refuses them with the reason "version"', async () => {
    world = await World.of("n1", "n2", "n3");
    const a = await world.open("n1", { versions: NEWER });
    const old = await world.open("n2", { versions: CURRENT });
    const current = await world.open("n3", { versions: NEWER });
    await until(() => isUp(a, "n2") && isUp(old, "n1") && isUp(a, "n3") && isUp(current, "n1"));
    const peers = ["n2", "n3"].map((id) => world.peer(id, incarnationOf(id)));
    a.transport.setPeers(peers, [], NEWER.max);
    // Nobody is told before that call returns.
    await Promise.resolve();
    expect([isUp(a, "n2"), isUp(a, "n3")]).toEqual([false, true]);
    await until(() => old.heard.refusals.length > 0);
    expect(old.heard.refusals[0]).toEqual({
      peer: "n1",
      refusal: "version",
      detail: expect.toBeMessage(
        "hello: version of the cluster",
        NEWER.max,
        NEWER.max,
        CURRENT.min,
        CURRENT.max,
      ),
    });
    expect([isUp(a, "n2"), isUp(a, "n3"), isUp(current, "n1")]).toEqual([false, true, true]);
  });
});
