/** The progress of a peer, step by step; `counting.test.ts` shows what holds for all histories. */

import { describe, expect, it } from "vitest";
import { index } from "../../src/raft/index.ts";
import {
  accepted,
  inflightBytes,
  initialProgress,
  isPaused,
  type Progress,
  refused,
  sent,
  toProbe,
  toReplicate,
  toSnapshot,
  withActive,
} from "../../src/raft/progress.ts";

const MAX = { messages: 3, bytes: 100 };

function append(last: number, bytes = 10): { last: ReturnType<typeof index>; bytes: number } {
  return { last: index(last), bytes };
}

/** A peer that holds 5 and has been sent 7 and 9. */
function replicating(): Progress {
  const probing = initialProgress(index(5));
  const held = toReplicate(accepted(probing, index(5)) ?? probing);
  return sent(sent(held, append(7), index(4)), append(9), index(4));
}

describe("the leader's replication to a peer at the beginning of a term", () => {
  it("starts with a probe at the end of the leader's log, and the peer counts as inactive", () => {
    expect(initialProgress(index(8))).toEqual({
      state: "probe",
      match: 0,
      next: 9,
      active: false,
      sentCommit: 0,
      paused: false,
    });
  });

  it("sends one append, and then nothing until the peer responds", () => {
    const fresh = initialProgress(index(8));
    expect(isPaused(fresh, MAX)).toBe(false);
    const once = sent(fresh, append(9), index(3));
    expect(once).toMatchObject({ paused: true, next: 9, sentCommit: 3 });
    expect(isPaused(once, MAX)).toBe(true);
    expect(sent(once, append(9), index(2)).sentCommit).toBe(3);
  });
});

describe("a successful append response", () => {
  it("removes the acknowledged appends from the in-flight window", () => {
    const all = replicating();
    expect(accepted(all, index(8))).toMatchObject({ match: 8, next: 10, inflight: [{ last: 9 }] });
    expect(accepted(all, index(7))).toMatchObject({ match: 7, next: 10, inflight: [{ last: 9 }] });
    expect(accepted(all, index(9))).toMatchObject({ match: 9, next: 10, inflight: [] });
    expect(accepted(all, index(12))).toMatchObject({ match: 12, next: 13, inflight: [] });
  });

  it("at or below the peer's match index is ignored as stale", () => {
    expect(accepted(replicating(), index(5))).toBeUndefined();
    expect(accepted(replicating(), index(4))).toBeUndefined();
  });

  it("to a probe advances the match index, but leaves the peer in the probe state", () => {
    const fresh = initialProgress(index(8));
    expect(accepted(fresh, index(3))).toMatchObject({ state: "probe", match: 3, next: 9 });
    expect(accepted(fresh, index(9))).toMatchObject({ state: "probe", match: 9, next: 10 });
  });
});

describe("a rejected append", () => {
  it("during pipelined replication returns the peer to the probe state, with the next index just after its match index", () => {
    expect(refused(replicating(), index(7), index(6))).toMatchObject({
      state: "probe",
      next: 6,
      paused: false,
    });
  });

  it("at or below the peer's match index is ignored as stale", () => {
    expect(refused(replicating(), index(5), index(2))).toBeUndefined();
    expect(refused(replicating(), index(3), index(2))).toBeUndefined();
  });

  it("during probing lowers the next index to the peer's hint, and by at least one", () => {
    const probe = sent(initialProgress(index(8)), append(9), index(0));
    expect(refused(probe, index(8), index(4))).toMatchObject({ next: 5, paused: false });
    // At least one step, even where the peer's hint does not help.
    expect(refused(probe, index(8), index(8))).toMatchObject({ next: 8, paused: false });
    expect(refused(probe, index(8), index(20))).toMatchObject({ next: 8, paused: false });
    expect(refused(probe, index(7), index(4))).toBeUndefined();
    const start = initialProgress(index(0));
    expect(refused(start, index(0), index(0))).toMatchObject({ next: 1, paused: false });
  });

  it("during probing keeps the next index above the match index, even if the peer's hint is lower", () => {
    const known = toProbe(replicating());
    expect(refused(known, index(5), index(1))).toMatchObject({ match: 5, next: 6 });
  });

  it("is ignored during a snapshot transfer", () => {
    expect(refused(toSnapshot(replicating(), index(20)), index(9), index(2))).toBeUndefined();
  });
});

describe("the window of in-flight appends", () => {
  it("is full exactly when it reaches the message limit or the byte limit", () => {
    const at = (...bytes: readonly number[]): Progress =>
      bytes.reduce<Progress>(
        (progress, one, place) => sent(progress, append(6 + place, one), index(0)),
        toReplicate(initialProgress(index(5))),
      );
    expect(isPaused(at(1, 1), MAX)).toBe(false);
    expect(isPaused(at(1, 1, 1), MAX)).toBe(true);
    expect(isPaused(at(99), MAX)).toBe(false);
    expect(isPaused(at(50, 50), MAX)).toBe(true);
    expect(isPaused(at(101), MAX)).toBe(true);
    expect(inflightBytes([append(1, 3), append(2, 4)])).toBe(7);
    expect(inflightBytes([])).toBe(0);
  });

  it("is emptied when the peer falls back to probing, and sending resumes after the match index", () => {
    expect(toReplicate(toProbe(replicating()))).toMatchObject({ next: 6, inflight: [] });
    expect(toProbe(replicating())).toMatchObject({ next: 6, paused: false, match: 5, sentCommit: 4 });
  });

  it("admits no append while a snapshot is being sent to the peer", () => {
    const waiting = toSnapshot(replicating(), index(20));
    expect(waiting).toMatchObject({ state: "snapshot", pending: 20, ticks: 0, match: 5 });
    expect(isPaused(waiting, MAX)).toBe(true);
    expect(() => sent(waiting, append(10), index(0))).toThrow(expect.toBeMessage("append during a snapshot"));
  });
});

describe("marking a peer as active or inactive", () => {
  it("returns the same progress object if the flag already has that value", () => {
    const silent = replicating();
    expect(withActive(silent, false)).toBe(silent);
    expect(withActive(silent, true)).toEqual({ ...silent, active: true });
  });
});
