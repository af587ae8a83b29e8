/** The result of a write whose proposal is overwritten, times out, or has an unknown outcome. */

import { describe, expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { WriteQueue } from "../../src/node/decide/write-queue.ts";
import { periodAt } from "../../src/node/service/index.ts";
import { index, term } from "../../src/raft/index.ts";
import { encodeBundle } from "../../src/state-machine/index.ts";

const LIMITS = { holdMs: 1_000, writeMs: 5_000 };
const ADD = encodeBundle({ items: [{ kind: "run", key: "a", by: 1n, count: 1 }], commands: 1, bytes: 50 });

/** Write 1 is in an entry of the log. */
function proposed(): { readonly queue: WriteQueue; readonly id: number } {
  const queue = new WriteQueue(periodAt, 1);
  queue.add({ id: 1, bundle: ADD, nowMs: 0 });
  return {
    queue,
    id: queue.propose({
      term: term(1),
      elapsedMs: 0,
      bytesMax: 1_000,
      time: 1,
      workLimit: 1,
      clusterVersion: NEWEST_VERSION,
    }).id,
  };
}

describe("a client's write that the leader has appended to its log", () => {
  it("is queued to be proposed again, without a response, if another leader's entry overwrites it", () => {
    const { queue, id } = proposed();
    queue.settle({ id, kind: "rejected", reason: "superseded" });
    expect([queue.hasWaiting, queue.takeResponses()]).toEqual([true, []]);
  });

  it("is not proposed again if it is overwritten after its client got OUTCOME_UNKNOWN, because the client may have retried it", () => {
    const { queue, id } = proposed();
    queue.expire(5_000, LIMITS);
    expect(queue.takeResponses()).toMatchObject([{ id: 1, result: { code: "OUTCOME_UNKNOWN" } }]);
    queue.settle({ id, kind: "rejected", reason: "superseded" });
    expect([queue.hasWaiting, queue.isEmpty, queue.bytes]).toEqual([false, true, 0]);
  });

  it("fails with OUTCOME_UNKNOWN and is not proposed again if a snapshot may contain its entry", () => {
    const { queue, id } = proposed();
    queue.settle({ id, kind: "unknown" });
    expect(queue.hasWaiting).toBe(false);
    expect(queue.takeResponses()).toMatchObject([{ id: 1, result: { code: "OUTCOME_UNKNOWN" } }]);
  });

  it("fails with OUTCOME_UNKNOWN if it is still unapplied at its deadline or at shutdown, even if it is committed", () => {
    for (const end of [
      (queue: WriteQueue) => queue.expire(5_000, LIMITS),
      (queue: WriteQueue) => queue.abandon(),
    ]) {
      const [open, committed] = [proposed(), proposed()];
      committed.queue.settle({
        id: committed.id,
        kind: "committed",
        at: { index: index(3), term: term(1) },
      });
      for (const { queue } of [open, committed]) {
        end(queue);
        expect(queue.takeResponses()).toMatchObject([{ id: 1, result: { code: "OUTCOME_UNKNOWN" } }]);
      }
    }
  });

  it("does not time out one millisecond before its deadline", () => {
    const { queue } = proposed();
    queue.expire(4_999, LIMITS);
    expect(queue.takeResponses()).toEqual([]);
  });
});

describe("a write that was never proposed", () => {
  it("is refused as not applied at its timeout, and leaves the queue empty", () => {
    const queue = new WriteQueue(periodAt, 1);
    queue.add({ id: 1, bundle: ADD, nowMs: 0 });
    queue.expire(999, LIMITS);
    expect(queue.takeResponses()).toEqual([]);
    queue.expire(1_000, LIMITS);
    const [answer] = queue.takeResponses();
    expect(answer).toMatchObject({ id: 1, result: { kind: "failed" } });
    expect(answer?.result).not.toMatchObject({ code: "OUTCOME_UNKNOWN" });
    expect([queue.isEmpty, queue.bytes]).toEqual([true, 0]);
  });
});
