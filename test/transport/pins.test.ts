import { describe, expect, it } from "vitest";
import { type NodeId, nodeId } from "../../src/raft/index.ts";
import type { Peer } from "../../src/transport/index.ts";
import { Roster } from "../../src/transport/roster.ts";
import { incarnationOf } from "./nodes.ts";

const n4: NodeId = nodeId("n4");
const first = incarnationOf("first");
const second = incarnationOf("second");

function peer(id: string, incarnation: string, met?: boolean): Peer {
  const known = { id: nodeId(id), address: "127.0.0.1:1", incarnation };
  return met === undefined ? known : { ...known, met };
}

const n2: Peer = peer("n2", incarnationOf("n2"));

/** A node that was restarted with these peers in its log. */
function restarted(...peers: readonly Peer[]): Roster {
  return new Roster(peers, () => Promise.resolve(), true);
}

describe("a peer's incarnation (data directory ID) that is known at startup", () => {
  it("can be replaced if it came only from an uncommitted configuration that was rolled back", async () => {
    const roster = restarted(n2, peer("n4", first, false));
    expect(roster.replace([n2], [])).toEqual([]);
    expect(roster.replace([n2, peer("n4", second)], [])).toEqual([]);
    expect(await roster.verify(n4, second)).toBeUndefined();
    expect(roster.allows(n4, second)).toBe(true);
    expect(roster.allows(n4, first)).toBe(false);
  });

  it("is accepted, and another incarnation of that peer is refused, while the configuration that names it is in effect", async () => {
    for (const met of [true, false]) {
      const roster = restarted(n2, peer("n4", first, met));
      expect(await roster.verify(n4, second)).toMatch(/^n4 is known with incarnation/);
      expect(roster.allows(n4, second)).toBe(false);
      expect(await roster.verify(n4, first)).toBeUndefined();
    }
  });

  it("is kept if the peer was once contacted under it, so that another incarnation is refused even if a later configuration names it", async () => {
    const roster = restarted(n2, peer("n4", first, true));
    roster.replace([n2], []);
    expect(roster.replace([n2, peer("n4", second)], [])).toHaveLength(1);
    expect(await roster.verify(n4, second)).toMatch(/^n4 is known with incarnation/);
  });
});
