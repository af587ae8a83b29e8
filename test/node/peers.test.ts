import { describe, expect, it } from "vitest";
import { Peers } from "../../src/node/peers.ts";
import { type Configuration, type Member, NO_CONFIGURATION, nodeId } from "../../src/raft/index.ts";
import type { Packet, Peer } from "../../src/transport/index.ts";

function memberNamed(name: string): Member {
  return {
    id: nodeId(name),
    incarnation: name.slice(1).repeat(32),
    peer: `${name}:1`,
    api: `http://${name}`,
  };
}

function configuration(voters: readonly string[], learners: readonly string[] = []): Configuration {
  const members = [...voters, ...learners].sort().map(memberNamed);
  return { voters: voters.map(nodeId), outgoing: [], learners: learners.map(nodeId), members, removed: [] };
}

const OWN = memberNamed("n1");
const LEADER = nodeId("n2");

class World {
  readonly peers: (readonly Peer[])[] = [];
  readonly removed: (readonly string[])[] = [];
  readonly sent: { readonly to: string; readonly packet: Packet }[] = [];
  readonly own: Member[] = [];
  readonly subject: Peers;

  constructor(own: Member = OWN, wantsVote = false) {
    this.subject = new Peers({
      own,
      wantsVote,
      hints: new Map([
        [nodeId("n2"), "n2:1"],
        [nodeId("n3"), "moved:1"],
      ]),
      onLaterVersion: () => undefined,
      onOwnAnnouncement: (member) => this.own.push(member),
      transport: {
        setPeers: (peers, removed) => {
          this.peers.push(peers);
          this.removed.push(removed.map(({ id }) => id));
        },
        send: (to, packet) => void this.sent.push({ to, packet }),
      },
    });
  }
}

describe("the list of peers that a node connects to", () => {
  it("has the members of both the latest and the committed configuration, and is passed to the transport only when it changes", () => {
    const world = new World();
    const before = configuration(["n1", "n2", "n3"]);
    const after = configuration(["n1", "n2", "n4"]);
    world.subject.follow({ configuration: before, committedConfiguration: before });
    world.subject.follow({ configuration: before, committedConfiguration: before });
    world.subject.follow({ configuration: after, committedConfiguration: before });
    const removed = { ...after, removed: [memberNamed("n3")] };
    world.subject.follow({ configuration: removed, committedConfiguration: removed });
    expect(world.peers.map((peers) => peers.map(({ id }) => id))).toEqual([
      ["n2", "n3"],
      ["n2", "n3", "n4"],
      ["n2", "n4"],
    ]);
    expect(world.removed).toEqual([[], [], ["n3"]]);
    expect(world.peers[2]?.[0]).toEqual({ id: "n2", address: "n2:1", incarnation: "2".repeat(32) });
    expect(world.subject.isRemoved).toBe(false);
  });

  it("alternates between an unreachable peer's address in the log and a different configured address, until the peer is reached", () => {
    const world = new World();
    const three = configuration(["n1", "n2", "n3"]);
    world.subject.alternateAddresses(new Set());
    world.subject.follow({ configuration: three, committedConfiguration: three });
    world.subject.alternateAddresses(new Set([nodeId("n3")]));
    expect(world.peers).toHaveLength(1);
    for (let turn = 0; turn < 3; turn++) world.subject.alternateAddresses(new Set());
    world.subject.alternateAddresses(new Set([nodeId("n3")]));
    const four = configuration(["n1", "n2", "n3"], ["n4"]);
    world.subject.follow({ configuration: four, committedConfiguration: three });
    expect(world.peers.map((peers) => peers.map(({ address }) => address))).toEqual([
      ["n2:1", "n3:1"],
      ["n2:1", "moved:1"],
      ["n2:1", "n3:1"],
      ["n2:1", "moved:1"],
      ["n2:1", "moved:1", "n4:1"],
    ]);
  });

  it("is not passed to the transport while the log has no configuration", () => {
    const world = new World();
    world.subject.follow({ configuration: NO_CONFIGURATION, committedConfiguration: NO_CONFIGURATION });
    expect(world.peers).toEqual([]);
  });

  it("treats the node itself as removed only once its removal commits, and not if another data directory with its ID is removed", () => {
    const world = new World();
    const other = { id: OWN.id, incarnation: "f".repeat(32) };
    const without = configuration(["n2", "n3"]);
    world.subject.follow({
      configuration: { ...without, removed: [OWN] },
      committedConfiguration: { ...without, removed: [other] },
    });
    expect(world.subject.isRemoved).toBe(false);
    const committed = { ...without, removed: [OWN] };
    world.subject.follow({ configuration: committed, committedConfiguration: committed });
    expect(world.subject.isRemoved).toBe(true);
  });
});

describe("a node's announcement of its addresses", () => {
  const known = configuration(["n1", "n2"]);
  const moved = { ...OWN, peer: "elsewhere:1" };

  it("is sent to the leader only while the configuration has other addresses for the node", () => {
    const world = new World(moved);
    world.subject.announce(LEADER, false);
    world.subject.follow({ configuration: known, committedConfiguration: known });
    world.subject.announce(undefined, false);
    expect(world.sent).toEqual([]);
    world.subject.announce(LEADER, false);
    expect(world.sent).toEqual([
      { to: LEADER, packet: { kind: "announce", member: moved, wantsVote: false } },
    ]);
    const members = known.members.map((member) => (member.id === OWN.id ? moved : member));
    const told = { ...known, members };
    world.subject.follow({ configuration: told, committedConfiguration: known });
    world.subject.announce(LEADER, false);
    expect(world.sent).toHaveLength(1);
  });

  it("is handled locally if the node is the leader", () => {
    const world = new World(moved);
    world.subject.follow({ configuration: known, committedConfiguration: known });
    world.subject.announce(OWN.id, false);
    expect([world.sent, world.own]).toEqual([[], [moved]]);
  });

  it("requests a promotion only while the node is a learner that wants to become a voter", () => {
    const learner = configuration(["n2"], ["n1"]);
    const content = new World(OWN, false);
    content.subject.follow({ configuration: learner, committedConfiguration: learner });
    content.subject.announce(LEADER, false);
    expect(content.sent).toEqual([]);
    const world = new World(OWN, true);
    world.subject.follow({ configuration: learner, committedConfiguration: learner });
    world.subject.announce(LEADER, false);
    expect(world.sent).toMatchObject([{ packet: { kind: "announce", wantsVote: true } }]);
    world.subject.follow({ configuration: known, committedConfiguration: known });
    world.subject.announce(LEADER, false);
    expect(world.sent).toHaveLength(1);
  });

  it("announces a new address while the node restores a snapshot, and requests a promotion only afterwards", () => {
    const learner = configuration(["n2"], ["n1"]);
    const world = new World({ ...OWN, api: "http://127.0.0.1:9" }, true);
    world.subject.follow({ configuration: learner, committedConfiguration: learner });
    world.subject.announce(LEADER, true);
    world.subject.announce(LEADER, false);
    expect(world.sent).toMatchObject([{ packet: { wantsVote: false } }, { packet: { wantsVote: true } }]);
  });
});
