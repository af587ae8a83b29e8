/** A follower's lag behind the leader's commit index, and whether it can catch up. */

import { describe, expect, it } from "vitest";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import { type LagSample, LagTrend, TREND_MS } from "../../src/node/lag-trend.ts";
import { index } from "../../src/raft/index.ts";
import { ReducerCluster } from "./cluster.ts";

describe("the lag of a follower that gets heartbeats but no entries", () => {
  /** Returns the lag after the leader has reported `entries` more committed entries for `forMs`. */
  function lagAfter(entries: number, forMs: number): { entries: number; isBehind: boolean } {
    const cluster = new ReducerCluster(3);
    const [leader, follower] = [cluster.at(1), cluster.at(2)];
    cluster.elect(leader);
    const { term, committed: commit } = follower.reducer.status();
    const envelope = { from: leader.id, to: follower.id, term };
    const message = {
      kind: "heartbeat",
      ...envelope,
      commit,
      leaderCommit: index(commit + entries),
      round: 0,
    } as const;
    cluster.nowMs += forMs;
    cluster.step(follower, { kind: "receive", message });
    return follower.reducer.lag(cluster.nowMs);
  }

  it.each([
    ["acceptable with exactly 1,000 entries missing", { entries: 1_000, forMs: 0, isBehind: false }],
    ["too large at once with 1,001 entries missing", { entries: 1_001, forMs: 0, isBehind: true }],
    [
      "too large with 5 entries missing for over 3 s",
      { entries: 5, forMs: NODE_SETTINGS.readMs + 1, isBehind: true },
    ],
    [
      "acceptable after over 3 s if no entry is missing",
      { entries: 0, forMs: NODE_SETTINGS.readMs + 1, isBehind: false },
    ],
  ])("counts as %s", (_, { entries, forMs, isBehind }) => {
    expect(lagAfter(entries, forMs)).toMatchObject({ entries, isBehind });
  });
});

class Follower {
  readonly trend: LagTrend = new LagTrend();
  #nowMs = 0;
  #entries = 10_000;

  /** Takes a sample each second, while the lag changes by `growth` entries a second. */
  run(ms: number, growth: number, sample: Partial<LagSample> = {}): void {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs; this.#nowMs += 1_000) {
      this.#entries += growth;
      this.trend.sample(
        { entries: this.#entries, isBehind: true, term: 1, isLoading: false, ...sample },
        this.#nowMs,
      );
    }
  }

  loadSnapshot(term: number = 1): void {
    this.run(3 * TREND_MS, 100, { isLoading: true, term });
    this.trend.restored();
    this.run(1_000, 100, { term });
  }
}

describe("the catch-up check of a lagging follower", () => {
  it("reports no problem while the follower loads its first snapshot, however long that takes", () => {
    const follower = new Follower();
    follower.loadSnapshot();
    expect(follower.trend.problem).toBeUndefined();
    follower.run(2 * TREND_MS, -10);
    expect(follower.trend.problem).toBeUndefined();
  });

  it("reports a problem while the lag keeps growing, and clears it when the lag shrinks", () => {
    const follower = new Follower();
    follower.run(TREND_MS, 10);
    expect(follower.trend.problem).toBeUndefined();
    follower.run(1_000, 10);
    expect(follower.trend.problem).toContain("its lag grew from 10010 to 10310 entries in 30 s");
    follower.run(TREND_MS, -10);
    expect(follower.trend.problem).toBeUndefined();
  });

  it("reports a problem if a second snapshot in a row is needed, until the follower has caught up", () => {
    const follower = new Follower();
    follower.loadSnapshot();
    follower.run(1_000, 100, { isLoading: true });
    expect(follower.trend.problem).toContain("it needed 2 snapshots in a row");
    follower.run(1_000, 0, { isBehind: false });
    expect(follower.trend.problem).toBeUndefined();
  });

  it("reports no problem if the second snapshot comes from a new leader", () => {
    const follower = new Follower();
    follower.loadSnapshot(1);
    follower.loadSnapshot(2);
    expect(follower.trend.problem).toBeUndefined();
  });
});
