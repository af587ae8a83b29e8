/** The cluster diagram: its shapes, layout, animation and text descriptions. */

import { describe, expect, it } from "vitest";
import type { NodePicture } from "../../src/client/index.ts";
import type { ViewedNode } from "../../src/dashboard/model/view.ts";
import { DOTS_MAX, DotAnimation } from "../../src/dashboard/topology/dot-animation.ts";
import { edgeSegment, labelPosition, layOut } from "../../src/dashboard/topology/layout.ts";
import { MessageTraffic } from "../../src/dashboard/topology/message-dots.ts";
import { buildScene } from "../../src/dashboard/topology/scene.ts";
import type { Change } from "./recorded.ts";
import { seats, viewOf, viewWithout } from "./views.ts";

function cutFrom(...ids: readonly string[]): (picture: NodePicture) => Change {
  return ({ status }) => ({
    status: { peers: status.peers.map((peer) => ({ ...peer, reachable: !ids.includes(peer.id) })) },
  });
}

function missing(node: ViewedNode, id: string): ViewedNode {
  const { statusSnapshot: picture } = node;
  if (picture === undefined) return node;
  const peers = picture.status.peers.map((peer) => ({ ...peer, reachable: peer.id !== id }));
  return { ...node, statusSnapshot: { ...picture, status: { ...picture.status, peers } } };
}

describe("the cluster diagram", () => {
  it("labels each node by its role (leader, candidate, learner, joining), and draws a pre-candidate like a candidate", () => {
    const view = viewOf(5, {
      n2: { status: { role: "preCandidate" } },
      n3: { status: { role: "candidate" } },
      n4: { status: { role: "learner" } },
      n5: { status: { state: "joining" } },
    });
    expect(buildScene(view).nodes.map(({ appearance, role }) => `${appearance}: ${role}`)).toEqual([
      "leader: leader",
      "candidate: asks for votes",
      "candidate: candidate",
      "learner: learner",
      "joining: joining",
    ]);
  });

  it("draws a node with an unknown role from a newer release like a follower, labelled with that role's name", () => {
    const view = viewOf(3, { n2: { status: { role: "witness" as never } } });
    expect(buildScene(view).nodes[1]).toMatchObject({ appearance: "follower", role: "witness" });
  });

  it("draws the leader of an older term as a former leader", () => {
    const view = viewOf(3, { n2: { status: { role: "leader", term: 8 } } });
    const [old, leader] = buildScene(view).nodes;
    expect(old?.appearance).toBe("formerLeader");
    expect(old?.description).toBeMessage("figure of a former leader");
    expect(leader?.appearance).toBe("leader");
  });

  it("draws a node as down if it refuses connections, as silent if it stops responding, and as unheard if it never responded", () => {
    const [, down, silent] = buildScene(viewWithout(3, { refused: ["n2"], silent: ["n3"] })).nodes;
    expect(down).toMatchObject({
      appearance: "down",
      role: "no answer",
      secondLine: "for 9 s",
      timer: undefined,
    });
    expect(silent).toMatchObject({ appearance: "silent", secondLine: "for 9 s" });
    expect(buildScene(viewOf(3, { n3: "unheard" })).nodes[2]?.appearance).toBe("unheard");
  });

  it("shows the remaining fraction of a follower's election timeout, and no timer for the leader", () => {
    const timers = [40, 600, 1_190].map((elapsedMs) => {
      const view = viewOf(3, { n2: { picture: { election: { elapsedMs, timeoutMs: 1_200 } } } });
      return buildScene(view).nodes[1]?.timer ?? -1;
    });
    const [fresh = 0, half = 0, over = 1] = timers;
    expect(fresh).toBeCloseTo(1 - 40 / 1_200);
    expect(half).toBeCloseTo(1 - 850 / 1_200);
    expect(over).toBe(0);
    expect(buildScene(viewOf(3)).nodes[0]?.timer).toBeUndefined();
  });

  it("has one link for each pair of nodes, with the shorter of the two measured round trips", () => {
    const { edges } = buildScene(viewOf(4));
    expect(edges.map(({ key }) => key)).toEqual(["n1 n2", "n1 n3", "n1 n4", "n2 n3", "n2 n4", "n3 n4"]);
    expect(edges[0]).toMatchObject({ state: "open", roundTripMs: 0.3, touchesLeader: true });
  });

  it("draws a link as cut if neither node reaches the other, as half cut if one direction fails, and as gone if a node never responded", () => {
    const both = buildScene(viewOf(3, { n1: cutFrom("n2"), n2: cutFrom("n1") }));
    expect(both.edges.map(({ state }) => state)).toEqual(["cut", "open", "open"]);
    expect(both.nodes[0]?.description).toBeMessage("figure with a cut link");
    const half = buildScene(viewOf(3, { n1: cutFrom("n2") }));
    expect(half.edges[0]).toMatchObject({ state: "halfCut", blockedSender: "n1" });
    expect(half.nodes[0]?.description).toBeMessage("figure that cannot send", "n3", "n2");
    expect(half.nodes[1]?.description).toBeMessage("figure that cannot receive");
    expect(buildScene(viewOf(3, { n1: cutFrom("n3"), n3: "unheard" })).edges[1]?.state).toBe("gone");
  });

  it("describes how many entries a node is behind, and the reason for a node's alarm", () => {
    const late = buildScene(viewOf(3, { n3: { status: { last: 900, commit: 900, applied: 900 } } })).nodes[2];
    expect(late?.description).toMatch(/340 entries behind/);
    const wrong = buildScene(viewOf(3, { n3: { status: { alarm: "its digest differs." } } })).nodes[2];
    expect(wrong).toMatchObject({ alarm: true });
    expect(wrong?.description).toBeMessage("figure with an alarm", "its digest differs");
  });
});

describe("the layout of the cluster diagram", () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 9])(
    "keeps %i nodes inside the diagram without overlap, at every width",
    (count) => {
      for (const available of [280, 320, 520, 730, 1_200]) {
        const { positions: places, radius, width, height } = layOut(count, available);
        expect(width).toBeLessThanOrEqual(available);
        for (const [at, place] of places.entries()) {
          expect(place.x - radius).toBeGreaterThanOrEqual(0);
          expect(place.x + radius).toBeLessThanOrEqual(width);
          expect(place.y - radius).toBeGreaterThanOrEqual(0);
          expect(place.y + radius).toBeLessThanOrEqual(height);
          for (const other of places.slice(at + 1)) {
            expect(Math.hypot(place.x - other.x, place.y - other.y)).toBeGreaterThan(2 * radius);
          }
        }
      }
    },
  );

  it("keeps the labels of the two crossing links of four nodes apart", () => {
    const { positions: places, radius } = layOut(4, 730);
    const labels = [0, 1].map((at) => {
      const [from, to] = [places[at], places[at + 2]];
      if (from === undefined || to === undefined) throw new Error("four places");
      const [start, end] = edgeSegment(from, to, radius);
      const along = labelPosition(at, at + 2, 4);
      return { x: start.x + (end.x - start.x) * along, y: start.y + (end.y - start.y) * along };
    });
    const [one, two] = labels;
    expect(Math.hypot((one?.x ?? 0) - (two?.x ?? 0), (one?.y ?? 0) - (two?.y ?? 0))).toBeGreaterThan(60);
  });

  it("offsets the two directions of a link to opposite sides, and does not shorten a link between touching nodes", () => {
    const [there] = edgeSegment({ x: 0, y: 0 }, { x: 100, y: 0 }, 10, 5);
    const [back] = edgeSegment({ x: 100, y: 0 }, { x: 0, y: 0 }, 10, 5);
    expect([there, back]).toEqual([
      { x: 10, y: 5 },
      { x: 90, y: -5 },
    ]);
    expect(edgeSegment({ x: 0, y: 0 }, { x: 5, y: 0 }, 10)).toEqual([
      { x: 0, y: 0 },
      { x: 5, y: 0 },
    ]);
  });
});

describe("the Raft message traffic in the diagram", () => {
  const later = (messages: NodePicture["messages"], pictures: number): ReturnType<typeof viewOf> => {
    const view = viewOf(3, {
      n1: () => ({ picture: { messages, atMs: pictures * 1_000 } }),
    });
    return {
      ...view,
      nodes: view.nodes.map((node) => (node.id === "n1" ? { ...node, snapshotCount: pictures } : node)),
    };
  };

  it("animates no messages from the first status snapshot, which may be old", () => {
    expect(new MessageTraffic().dots(viewOf(3))).toEqual([]);
  });

  it("animates only 3 dots for a status that reports 500 append messages, but counts all 500 in the link's message rate", () => {
    const traffic = new MessageTraffic();
    traffic.dots(later([], 1));
    const next = later([{ to: "n2", kind: "append", count: 500 }], 2);
    const dots = traffic.dots(next);
    expect(dots.map(({ from, to, category }) => `${from} ${to} ${category}`)).toEqual(
      Array.from({ length: 3 }, () => "n1 n2 append"),
    );
    expect(traffic.dots(next)).toEqual([]);
    expect(traffic.rates().get("n1 n2")).toBeCloseTo(500, -1);
  });

  it("marks a message to an unreachable peer as lost", () => {
    const traffic = new MessageTraffic();
    const view = (messages: NodePicture["messages"], pictures: number): ReturnType<typeof viewOf> => {
      const all = later(messages, pictures);
      return { ...all, nodes: all.nodes.map((node) => (node.id === "n1" ? missing(node, "n2") : node)) };
    };
    traffic.dots(view([], 1));
    const dots = traffic.dots(
      view(
        [
          { to: "n2", kind: "requestVote", count: 1 },
          { to: "n3", kind: "requestVote", count: 1 },
        ],
        2,
      ),
    );
    expect(dots.map(({ to, lost }) => [to, lost])).toEqual([
      ["n2", true],
      ["n3", false],
    ]);
  });

  it("leaves out messages to nodes that are not in the diagram", () => {
    const traffic = new MessageTraffic();
    traffic.dots(later([], 1));
    expect(seats(3).map(({ id }) => id)).not.toContain("n9");
    expect(traffic.dots(later([{ to: "n9", kind: "append", count: 1 }], 2))).toEqual([]);
  });
});

describe("the dots that animate Raft messages in the cluster diagram", () => {
  const dot = {
    from: { x: 0, y: 0 },
    to: { x: 650, y: 65 },
    category: "append",
    lost: false,
    delayMs: 0,
  } as const;

  it("move from the sender to the receiver, and fade in and out", () => {
    const flight = new DotAnimation();
    flight.add([{ ...dot, delayMs: 100 }], 1_000);
    expect(flight.advanceTo(1_050)).toEqual([]);
    expect(flight.advanceTo(1_425)).toEqual([{ category: "append", x: 325, y: 32.5, opacity: 1 }]);
    expect(flight.advanceTo(1_110)[0]?.opacity).toBeLessThan(0.2);
    expect(flight.advanceTo(1_740)[0]?.opacity).toBeLessThan(0.2);
    expect(flight.isOver).toBe(false);
    expect(flight.advanceTo(1_750)).toEqual([]);
    expect(flight.isOver).toBe(true);
  });

  it("disappear halfway if they are lost", () => {
    const flight = new DotAnimation();
    flight.add([{ ...dot, lost: true }], 0);
    expect(flight.advanceTo(320)[0]?.opacity).toBeLessThan(0.2);
    expect(flight.advanceTo(325)).toEqual([]);
  });

  it("are limited to 64 when 200 are added, and those that start first are kept", () => {
    const flight = new DotAnimation();
    const many = Array.from({ length: 100 }, (_, at) => ({ ...dot, delayMs: 100 - at }));
    flight.add(many, 0);
    flight.add(many, 0);
    expect(flight.advanceTo(101)).toHaveLength(DOTS_MAX);
    expect(flight.advanceTo(65 + 650)).toEqual([]);
  });
});
