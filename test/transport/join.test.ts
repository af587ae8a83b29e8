import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { VERSIONS } from "../../src/transport/handshake.ts";
import type { JoinReply } from "../../src/transport/index.ts";
import { type AskToJoinOptions, TransportError } from "../../src/transport/types.ts";
import { ask, LATER, MEMBER, memberThat, REQUEST, rawRequest } from "./joining.ts";
import { gateway, until, World } from "./nodes.ts";
import { introduce, JOIN } from "./raw-peer.ts";

let world: World;
beforeEach(async () => {
  world = await World.of("n1", "n2", "n3");
});
afterEach(() => world.close());

describe("asking a cluster's members to let a new node join", () => {
  it("delivers the request to the member's handler, and returns its response", async () => {
    const { node, asked, address } = await memberThat(world, MEMBER);
    expect(await ask([address])).toEqual(MEMBER);
    const wait = { ...REQUEST, ask: "wait", clusterId: "cluster-a" } as const;
    expect(await ask([address], { request: wait })).toEqual(MEMBER);
    expect(asked).toEqual([
      { ...REQUEST, versions: VERSIONS },
      { ...wait, versions: VERSIONS },
    ]);
    expect(node.heard.notices).toEqual([]);
    await until(() => world.relay("n1").connections === 0);
  });

  it.each<[string, JoinReply]>([
    ["request to retry later", LATER],
    ["refusal of an ID that is in use", { kind: "refused", code: "idUsed", detail: "n9 is another node." }],
    ["refusal of a removed node", { kind: "refused", code: "removed", detail: "n9 was removed." }],
  ])("returns the member's %s unchanged", async (_, answer) => {
    const { address } = await memberThat(world, answer);
    expect(await ask([address])).toEqual(answer);
  });

  it('follows a redirect to the leader, and returns the leader\'s "retry later" without trying the next address', async () => {
    const leader = await memberThat(world, LATER, "n2");
    const follower = await memberThat(world, { kind: "redirect", peer: leader.address });
    const third = await memberThat(world, MEMBER, "n3");
    expect(await ask([follower.address, third.address])).toEqual(LATER);
    expect([follower.asked.length, leader.asked.length, third.asked.length]).toEqual([1, 1, 0]);
  });

  it('tries the next address after a dead address, a dead redirect or a "retry later" response', async () => {
    const nowhere = await memberThat(world, { kind: "redirect", peer: "127.0.0.1:1" });
    const unsure = await memberThat(world, LATER, "n2");
    const good = await memberThat(world, MEMBER, "n3");
    const dead = "127.0.0.1:1";
    expect(await ask([dead, nowhere.address, unsure.address, good.address])).toEqual(MEMBER);
    expect(await ask([dead, nowhere.address, unsure.address])).toEqual(LATER);
  });

  it('returns "unreachable" if two members redirect to each other, after asking each of them once', async () => {
    const one = await memberThat(world, { kind: "redirect", peer: world.relay("n2").address });
    const two = await memberThat(world, { kind: "redirect", peer: one.address }, "n2");
    expect(await ask([one.address])).toEqual({
      kind: "unreachable",
      detail: expect.toBeMessage("join: redirect loop"),
    });
    expect([one.asked.length, two.asked.length]).toEqual([1, 1]);
  });

  it("reports why each address failed if none works", async () => {
    const stranger = await memberThat(world, MEMBER, "n1", { secret: "another" });
    const outcome = await ask(["127.0.0.1:1", stranger.address]);
    expect(outcome).toEqual({
      kind: "unreachable",
      detail: expect.toBeMessage("join: all addresses fail", "127.0.0.1:1", "ECONNREFUSED", stranger.address),
    });
    expect(stranger.asked).toEqual([]);
    expect(stranger.node.heard.notices.map(({ event }) => event)).toEqual(["strangerRefused"]);
  });

  it('returns "unreachable" and sends no further request if its signal is aborted before or during a request', async () => {
    const gate = gateway();
    const { asked, address } = await memberThat(world, async () => {
      await gate.passed;
      return MEMBER;
    });
    const stop = new AbortController();
    const asking = ask([address, world.relay("n2").address], { signal: stop.signal });
    await until(() => asked.length === 1);
    stop.abort();
    expect(await asking).toMatchObject({
      kind: "unreachable",
      detail: expect.toBeMessage("join: canceled", address),
    });
    expect(await ask([address], { signal: stop.signal })).toMatchObject({ kind: "unreachable" });
    expect(asked).toHaveLength(1);
    gate.open();
  });

  it.each<[string, Partial<AskToJoinOptions>, code: string, ...values: (string | RegExp)[]]>([
    ["no address", { addresses: [] }, "invalidOptions"],
    ["a malformed member address", { addresses: ["there"] }, "invalidOptions", "there"],
    [
      "a non-loopback member without a secret",
      { secret: "", addresses: ["10.0.0.7:4100"] },
      "secretRequired",
      "10.0.0.7",
    ],
    [
      "a non-loopback peer address without a secret",
      { secret: "", request: { ...REQUEST, peer: "10.0.0.9:4100" } },
      "secretRequired",
      "10.0.0.9",
    ],
    ["a malformed peer address", { request: { ...REQUEST, peer: "x" } }, "invalidOptions", "n9", "x"],
    ["an API URL that is not HTTP", { request: { ...REQUEST, api: "ftp://x" } }, "invalidOptions", "ftp://x"],
    ["a malformed incarnation", { request: { ...REQUEST, incarnation: "1" } }, "invalidOptions"],
    [
      "a request above the frame limit",
      { request: { ...REQUEST, api: `http://x/${"y".repeat(2000)}`, clusterId: "z".repeat(2000) } },
      "invalidOptions",
      /\d{4}/,
    ],
    ["a setting out of range", { settings: { joinMsMax: 0 } }, "invalidOptions", "joinMsMax"],
  ])(
    "throws an error that explains the problem if it is given %s",
    async (title, changes, code, ...values) => {
      const refusal = await ask(["127.0.0.1:1"], changes).catch((error: unknown) => error);
      expect(refusal).toBeInstanceOf(TransportError);
      expect(refusal).toMatchObject({ code, message: expect.toBeMessage(`join with ${title}`, ...values) });
    },
  );

  it("succeeds without a secret on loopback, but then refuses a redirect to a non-loopback address, or a joining node that has one", async () => {
    const open = { secret: "" };
    const { address, asked } = await memberThat(world, MEMBER, "n1", open);
    expect(await ask([address], open)).toEqual(MEMBER);
    const away = await memberThat(world, { kind: "redirect", peer: "10.0.0.7:4100" }, "n2", open);
    expect(await ask([away.address], open)).toEqual({
      kind: "unreachable",
      detail: expect.toBeMessage("join: redirect off loopback", away.address, "10.0.0.7:4100"),
    });
    const outside = rawRequest({ peer: "10.0.0.9:4100" });
    const { answer } = await introduce(world.relay("n1").port, outside, "", JOIN);
    expect(answer).toMatchObject({
      kind: "refused",
      code: "secret",
      detail: expect.stringMatching(/10\.0\.0\.9/),
    });
    expect(asked).toHaveLength(1);
  });
});
