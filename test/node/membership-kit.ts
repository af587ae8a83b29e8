/** Shared by the tests of membership changes. */

import { expect } from "vitest";
import type { MembershipRequest } from "../../src/node/service/index.ts";
import { type Member as KnownMember, nodeId } from "../../src/raft/index.ts";
import { type Member, ReducerCluster, type Setup } from "./cluster.ts";

/** A cluster whose first member leads. */
export function led(size: number, setup: Setup = {}): [ReducerCluster, Member] {
  const cluster = new ReducerCluster(size, setup);
  const leader = cluster.at(1);
  cluster.elect(leader);
  expect(leader.reducer.status()).toMatchObject({ role: "leader", opened: true });
  return [cluster, leader];
}

export function memberNamed(name: string, digit = "1"): KnownMember {
  return { id: nodeId(name), incarnation: digit.repeat(32), peer: `${name}:1`, api: `http://${name}` };
}

/** Requests a change, and lets the cluster settle. */
export function ask(
  cluster: ReducerCluster,
  at: Member,
  request: MembershipRequest,
): ReturnType<Member["outcome"]> {
  const asked = cluster.change(at, request);
  cluster.settle();
  return at.outcome(asked);
}

/** A learner that has caught up. */
export function learner(cluster: ReducerCluster, leader: Member, name: string): Member {
  const joined = cluster.newcomer(name);
  expect(ask(cluster, leader, { kind: "add", member: memberNamed(name) })).toMatchObject({ kind: "changed" });
  cluster.tick(30);
  expect(leader.reducer.status().caughtUp).toContain(name);
  return joined;
}
