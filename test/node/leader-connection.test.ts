import { describe, expect, it } from "vitest";
import { NO_CONNECTION, NO_CONNECTION_REASON } from "../../src/base/index.ts";
import { noLeader } from "../../src/node/decide/refusals.ts";
import { checkReadiness } from "../../src/node/readiness.ts";
import { add, type Member, ReducerCluster, TICK_MS } from "./cluster.ts";

/** n1 leads, and no request connection is up. */
function start() {
  const cluster = new ReducerCluster(3);
  const [n1, n2, n3] = [cluster.at(1), cluster.at(2), cluster.at(3)];
  cluster.elect(n1);
  const pass = (ms: number): void => cluster.tick(ms / TICK_MS);
  const connect = (peer: Member, isUp = true): void => {
    cluster.step(n2, { kind: "requestConnection", peer: peer.id, isUp });
    cluster.settle();
  };
  const check = ({ reducer }: Member) => {
    const disk = { writeAgeMs: 0, diskSpace: undefined };
    const checks = checkReadiness({ reducer, driver: { catchUpProblem: undefined } }, disk, cluster.nowMs);
    return checks.find(({ name }) => name === "leader");
  };
  const failOver = (next: Member): void => {
    cluster.cut.add(n1.id);
    for (const member of [n2, n3]) cluster.step(member, { kind: "unreachable", peer: n1.id });
    cluster.elect(next);
    expect(n2.reducer.leader).toBe(next.id);
  };
  return { cluster, n1, n2, n3, pass, connect, check, failOver };
}

describe("a follower that receives heartbeats, but has no request connection to its leader", () => {
  it("is not ready after 5 s and says why, while the leader stays ready", () => {
    const { n1, n2, n3, pass, connect, check } = start();
    connect(n3);
    pass(4_800);
    expect(check(n2)?.ok).toBe(true);
    pass(200);
    const lost = { ok: false, detail: expect.stringContaining(NO_CONNECTION_REASON) };
    expect([n1, n2, n3].map(check)).toMatchObject([{ ok: true }, lost, lost]);
  });

  it("is ready as soon as it has reconnected, and stays ready through repeated short gaps", () => {
    const { n1, n2, pass, connect, check } = start();
    pass(5_000);
    for (let gap = 0; gap < 2; gap++) {
      connect(n1);
      connect(n1, false);
      pass(4_000);
      expect(check(n2)?.ok).toBe(true);
    }
  });

  it("stays unready through an election that another node wins", () => {
    const { n2, n3, pass, check, failOver } = start();
    pass(5_000);
    failOver(n3);
    expect(check(n2)?.ok).toBe(false);
  });

  it("is ready once it leads", () => {
    const { n2, pass, check, failOver } = start();
    pass(5_000);
    failOver(n2);
    expect(check(n2)?.ok).toBe(true);
  });

  it("does not count the time without a leader", () => {
    const { cluster, n2, pass, check } = start();
    cluster.cut.add(n2.id);
    pass(6_000);
    cluster.cut.clear();
    pass(1_000);
    expect(check(n2)?.ok).toBe(true);
  });

  it("holds a write for 3 s, and blames the connection only while it knows a leader", () => {
    const { cluster, n2, pass } = start();
    const first = cluster.write(n2, add("a"), { forward: true });
    pass(2_900);
    expect(n2.answer(first)).toBeUndefined();
    pass(100);
    cluster.cut.add(n2.id);
    const second = cluster.write(n2, add("a"), { forward: true });
    pass(3_000);
    expect([n2.answer(first), n2.answer(second)]).toEqual([NO_CONNECTION, noLeader(3_000)]);
  });
});
