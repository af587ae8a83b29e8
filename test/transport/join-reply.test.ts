import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { VERSIONS } from "../../src/transport/handshake.ts";
import type { JoinReply } from "../../src/transport/index.ts";
import { ask, LATER, MEMBER, member, memberThat, REQUEST, rawRequest, SECRET, SETTINGS } from "./joining.ts";
import { gateway, incarnationOf, until, World } from "./nodes.ts";
import {
  frame,
  introduce,
  JOIN,
  LINK,
  macOf,
  RawAcceptor,
  RawPeer,
  sealedAnswer,
  UPGRADE_TO_JOIN,
} from "./raw-peer.ts";

let world: World;
const acceptors: RawAcceptor[] = [];
beforeEach(async () => {
  world = await World.of("n1", "n2", "n3");
});
afterEach(async () => {
  for (const acceptor of acceptors.splice(0)) await acceptor.close();
  await world.close();
});

/** Someone on a bare socket who answers a request to join so. */
async function someoneThat(
  answer: (challenge: Buffer, hello: Buffer) => Buffer | undefined,
): Promise<RawAcceptor> {
  const acceptor = await RawAcceptor.open(answer);
  acceptors.push(acceptor);
  return acceptor;
}

describe("a member that receives a join request", () => {
  it("responds once to a valid request, and closes the connection", async () => {
    const { node, asked } = await memberThat(world, MEMBER);
    const { peer, answer, proved, challenge } = await introduce(
      node.transport.port,
      rawRequest({ colour: "blue", clusterId: null }),
      SECRET,
      JOIN,
    );
    expect(challenge).toEqual({ ...VERSIONS, nonce: expect.stringMatching(/^[0-9a-f]{32}$/) });
    expect(answer).toEqual(MEMBER);
    expect(proved).toBe(true);
    await peer.end();
    expect(asked).toEqual([{ ...REQUEST, versions: VERSIONS }]);
  });

  it.each<
    [
      label: string,
      code: string,
      Record<string, unknown>,
      message: string,
      ...values: (string | number | RegExp)[],
    ]
  >([
    [
      "offers only newer protocol versions",
      "version",
      { min: 98, max: 99 },
      "version",
      VERSIONS.min,
      VERSIONS.max,
      "n9",
      98,
      99,
    ],
    [
      "names another cluster",
      "cluster",
      { clusterId: "cluster-b" },
      "cluster",
      "cluster-a",
      "n9",
      "cluster-b",
    ],
    ["has an invalid node ID", "malformed", { id: "N 9" }, "malformed"],
    ["has a number as its incarnation", "malformed", { incarnation: 5 }, "malformed"],
    ["has an unknown request type", "malformed", { ask: "voter" }, "malformed"],
    ["has no nonce", "malformed", { nonce: undefined }, "malformed"],
    ["has a number as its cluster ID", "malformed", { clusterId: 5 }, "malformed"],
    ["has a minimum version of 0", "malformed", { min: 0 }, "malformed"],
    ["has a peer address without a port", "malformed", { peer: "there" }, "peer address", "there"],
    ["has a number as its peer address", "malformed", { peer: 5 }, "malformed"],
    ["has a javascript: API URL", "malformed", { api: "javascript:alert(1)" }, "URL", "javascript:alert(1)"],
    [
      "has an API URL of over 2,100 characters",
      "malformed",
      { api: `http://${"x".repeat(2100)}` },
      "URL",
      /http:\/\/x+/,
    ],
  ])(
    'refuses a request that %s with the code "%s", without calling the join handler',
    async (_, code, changes, message, ...values) => {
      const { node, asked } = await memberThat(world, MEMBER);
      const { peer, answer, proved } = await introduce(
        node.transport.port,
        rawRequest(changes),
        SECRET,
        JOIN,
      );
      expect(answer).toEqual({
        kind: "refused",
        code,
        detail: expect.toBeMessage(`join request: ${message}`, ...values),
      });
      expect(proved).toBe(true);
      await peer.end();
      expect(asked).toEqual([]);
      expect(node.heard.notices.map(({ event }) => event)).toEqual(["joinRefused"]);
    },
  );

  it("reveals nothing to a client with a wrong secret, and rejects a MAC made for a link handshake", async () => {
    const { node, asked } = await memberThat(world, MEMBER);
    const guess = await introduce(node.transport.port, rawRequest(), "guess", JOIN);
    expect(guess.answer).toEqual({ kind: "refused", code: "secret", detail: "refused" });
    expect(guess.proved).toBe(false);
    const turned = { ...JOIN, says: LINK.says };
    expect((await introduce(node.transport.port, rawRequest(), SECRET, turned)).answer).toMatchObject({
      code: "secret",
    });
    const peer = await RawPeer.dial(node.transport.port);
    peer.socket.write(UPGRADE_TO_JOIN);
    await peer.head();
    await peer.payload();
    peer.socket.write(frame(Buffer.alloc(40, 1)));
    expect((await peer.payload()).subarray(0, 32).equals(Buffer.alloc(32))).toBe(true);
    expect(asked).toEqual([]);
    expect(node.heard.notices.map(({ event }) => event)).toEqual(Array(3).fill("strangerRefused"));
  });

  it("closes the connection and logs a failed join if the client sends garbage, an oversized frame or nothing", async () => {
    const { node, asked } = await memberThat(world, MEMBER, "n1", { settings: { handshakeMsMax: 60 } });
    for (const bytes of [
      Buffer.alloc(100),
      Buffer.from([0, 0, 16, 1]),
      Buffer.from("GET / HTTP/1.1\r\n\r\n"),
      undefined,
    ]) {
      node.heard.notices.length = 0;
      const peer = await RawPeer.dial(node.transport.port);
      peer.socket.write(UPGRADE_TO_JOIN);
      await peer.head();
      await peer.payload();
      if (bytes !== undefined) peer.socket.write(bytes);
      await peer.end();
      await until(() => node.heard.notices.length > 0);
      expect(node.heard.notices.map(({ event }) => event)).toEqual(["joinFailed"]);
    }
    expect(asked).toEqual([]);
  });

  it('responds "retry later" if the join handler is missing, fails or times out', async () => {
    const mute = await world.open("n2", { peers: [] });
    expect(await ask([world.relay("n2").address])).toMatchObject({
      kind: "later",
      detail: expect.toBeMessage("join: no handler"),
    });
    expect(mute.heard.notices).toEqual([]);
    const failing = await memberThat(world, () => Promise.reject(new Error("the disk is on fire")));
    expect(await ask([failing.address])).toMatchObject({ kind: "later" });
    expect(failing.node.heard.notices[0]?.detail).toMatch(/the disk is on fire/);
    const gate = gateway();
    const slow = await memberThat(
      world,
      async () => {
        await gate.passed;
        return MEMBER;
      },
      "n3",
      { settings: { joinMsMax: 30 } },
    );
    expect(await ask([slow.address])).toMatchObject({
      kind: "later",
      detail: expect.toBeMessage("join: slow handler"),
    });
    gate.open();
  });

  it('handles 16 requests at a time, and responds "retry later" to further requests', async () => {
    const gate = gateway();
    const { node, asked, address } = await memberThat(world, async () => {
      await gate.passed;
      return MEMBER;
    });
    const crowd = Array.from({ length: 16 }, () => ask([address]));
    await until(() => asked.length === 16);
    expect(await ask([address])).toMatchObject({
      kind: "later",
      detail: expect.toBeMessage("join: too many"),
    });
    gate.open();
    expect(await Promise.all(crowd)).toEqual(Array(16).fill(MEMBER));
    expect(await ask([address])).toEqual(MEMBER);
    expect(node.heard.notices).toEqual([]);
  });

  it('returns a list of 1,000 members in full, but responds "retry later" if a list of 5,000 exceeds the frame limit', async () => {
    const many = (count: number): JoinReply => ({
      ...MEMBER,
      members: [...Array.from({ length: count }, (_, at) => member(`m${at}`)), member("n9")],
    });
    const large = await memberThat(world, many(1000));
    expect(await ask([large.address])).toEqual(many(1000));
    const huge = await memberThat(world, many(5000), "n2");
    expect(await ask([huge.address])).toMatchObject({
      kind: "later",
      detail: expect.toBeMessage("join: long reply"),
    });
    expect(huge.node.heard.notices.map(({ event }) => event)).toEqual(["joinFailed"]);
  });

  it("can shut down while a request is pending, and the joining node sees it as unreachable", async () => {
    const gate = gateway();
    const { node, asked, address } = await memberThat(world, async () => {
      await gate.passed;
      return MEMBER;
    });
    const asking = ask([address]);
    await until(() => asked.length === 1);
    await node.close();
    expect(await asking).toMatchObject({ kind: "unreachable" });
    gate.open();
  });
});

describe("a joining node that gets a response to its join request", () => {
  it.each<[string, Record<string, unknown>, message: string]>([
    ["of no known kind", { kind: "welcome" }, "malformed"],
    ["without its members", { kind: "member", clusterId: "cluster-a" }, "malformed"],
    ["with an invalid member", { ...MEMBER, members: [{ ...member("n9"), id: "?" }] }, "malformed"],
    ["whose member list omits the joining node", { ...MEMBER, members: [member("n1")] }, "omits the node"],
    [
      "that lists the joining node with another incarnation (data directory ID)",
      { ...MEMBER, members: [{ ...member("n9"), incarnation: incarnationOf("x") }] },
      "omits the node",
    ],
    ["for another cluster", { ...MEMBER, clusterId: "cluster-b" }, "other cluster"],
    ["that redirects to an invalid address", { kind: "redirect", peer: "nowhere" }, "malformed"],
    ["with a non-numeric retry delay", { kind: "later", detail: "x", retryMs: "soon" }, "malformed"],
  ])("%s discards it, and reports the responding member as unreachable", async (_title, fields, message) => {
    const raw = await someoneThat(sealedAnswer(SECRET, fields, JOIN));
    const request = { ...REQUEST, clusterId: "cluster-a" };
    const outcome = await ask([`127.0.0.1:${raw.port}`], { request });
    expect(outcome).toEqual({ kind: "unreachable", detail: expect.toBeMessage(`join reply: ${message}`) });
  });

  it("without a valid MAC reports the responding member as unreachable, even if the response is a refusal", async () => {
    for (const [secret, fields] of [
      ["guess", MEMBER],
      ["guess", { kind: "refused", code: "removed", detail: "go away" }],
    ] as const) {
      const raw = await someoneThat(sealedAnswer(secret, { ...fields }, JOIN));
      const outcome = await ask([`127.0.0.1:${raw.port}`]);
      expect(outcome).toEqual({ kind: "unreachable", detail: expect.toBeMessage("join reply: no proof") });
    }
    // Right for a link is wrong here.
    const link = await someoneThat(sealedAnswer(SECRET, { ...MEMBER }, LINK));
    expect(await ask([`127.0.0.1:${link.port}`])).toMatchObject({ kind: "unreachable" });
  });

  it('from a newer version reads an unknown refusal code as "malformed", and caps a huge retry delay at 60 s', async () => {
    const raw = await someoneThat(
      sealedAnswer(SECRET, { kind: "refused", code: "tuesday", detail: "Not on Tuesdays.", more: [1] }, JOIN),
    );
    expect(await ask([`127.0.0.1:${raw.port}`])).toEqual({
      kind: "refused",
      code: "malformed",
      detail: "Not on Tuesdays.",
    });
    const patient = await someoneThat(sealedAnswer(SECRET, { ...LATER, retryMs: 1e9 }, JOIN));
    expect(await ask([`127.0.0.1:${patient.port}`])).toEqual({ ...LATER, retryMs: 60_000 });
  });

  it("too late or in an oversized frame gives up, and reports the timeout or the frame's size", async () => {
    const short = { settings: { ...SETTINGS, handshakeMsMax: 500, joinMsMax: 1 } };
    const silent = await someoneThat(() => undefined);
    expect(await ask([`127.0.0.1:${silent.port}`], short)).toMatchObject({
      kind: "unreachable",
      detail: expect.toBeMessage("join reply: late", 501),
    });
    const endless = await someoneThat(() => undefined);
    const asking = ask([`127.0.0.1:${endless.port}`]);
    await until(() => endless.hellos.length === 1);
    endless.peers[0]?.socket.write(Buffer.from([0, 4, 0, 1]));
    expect(await asking).toMatchObject({
      detail: expect.toBeMessage("join reply: long frame", 262_145, 262_144),
    });
  });

  it("whose MAC was made for another connection reports the responding member as unreachable", async () => {
    const stale = Buffer.from("x");
    const raw = await someoneThat((_challenge, hello) => {
      const json = Buffer.from(JSON.stringify(MEMBER));
      return Buffer.concat([macOf(SECRET, "joinAnswer", [stale, hello, json]), json]);
    });
    expect(await ask([`127.0.0.1:${raw.port}`])).toMatchObject({ kind: "unreachable" });
  });
});
