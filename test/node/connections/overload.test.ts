/** A front end in virtual time: callers arrive on a schedule, and the node serves its queue in order at a fixed rate. */

import { describe, expect, it } from "vitest";
import {
  type Admission,
  type Conditions,
  Overload,
  WINDOW_MS,
  type Work,
} from "../../../src/node/connections/overload.ts";

/** Requests per second. */
const CAPACITY = 1_000;
const STEP_MS = 10;

interface Callers extends Partial<Pick<Work, "caller" | "kind">> {
  /** As a share of the capacity. */
  readonly load: number;
  /** 1 s by default. */
  readonly timeoutMs?: number;
}

/** Each field is a share of the requests that the callers have sent. */
interface Shares {
  inTime: number;
  refused: number;
}

class Node {
  nowMs = 0;
  readonly overload = new Overload(() => this.nowMs);
  /** The time of each request at the disks, where it needs no CPU. */
  diskMs = 0;
  isPaused = false;
  hasLeader = true;
  readonly #queue: { admission: Admission; timeoutMs: number; shares: Shares; sent: number }[] = [];
  #idleMs = 0;

  run(seconds: number, ...all: Callers[]): Shares[] {
    const groups = all.map((callers) => ({ callers, due: 0, shares: { inTime: 0, refused: 0 } }));
    for (const endMs = this.nowMs + 1_000 * seconds; this.nowMs < endMs;) {
      this.nowMs += STEP_MS;
      for (const group of groups) group.due += (group.callers.load * CAPACITY * STEP_MS) / 1_000;
      for (const group of groups)
        for (; group.due >= 1; group.due--)
          this.#arrive(group.callers, group.shares, group.callers.load * CAPACITY * seconds);
      if (this.isPaused) continue;
      this.#serve();
      if (this.nowMs % WINDOW_MS === 0) this.overload.endWindow(this.#takeConditions());
    }
    return groups.map(({ shares }) => shares);
  }

  #arrive(
    { caller = "app", kind = "usual", timeoutMs = 1_000 }: Callers,
    shares: Shares,
    sent: number,
  ): void {
    const admission = this.overload.admit({ caller, kind, weight: 1 });
    if (admission === undefined) shares.refused += 1 / sent;
    else this.#queue.push({ admission, timeoutMs, shares, sent });
  }

  #serve(): void {
    for (let left = (CAPACITY * STEP_MS) / 1_000; left > 0;) {
      const [next] = this.#queue;
      if (next === undefined || this.nowMs - next.admission.startedMs < this.diskMs) {
        this.#idleMs += (1_000 * left) / CAPACITY;
        return;
      }
      this.#queue.shift();
      const { admission, timeoutMs, shares, sent } = next;
      const hasLeft = this.nowMs - admission.startedMs > timeoutMs;
      if (hasLeft) this.overload.abandon(admission.startedMs, admission.startedMs + timeoutMs);
      // A request that has reached the disks cannot be taken back.
      if (this.diskMs === 0 && this.overload.withdraw(admission, hasLeft)) {
        if (!hasLeft) shares.refused += 1 / sent;
        continue;
      }
      left--;
      if (!hasLeft) shares.inTime += 1 / sent;
      this.overload.finish(admission);
    }
  }

  #takeConditions(): Conditions {
    const isBusy = this.#idleMs <= WINDOW_MS / 4;
    this.#idleMs = 0;
    return { isBusy, hasAcceptQueue: false, hasLeader: this.hasLeader };
  }
}

describe("an overloaded node whose clients time out", () => {
  it.each([
    { load: 2, timeoutMs: 1_000 },
    { load: 4, timeoutMs: 1_000 },
    { load: 2, timeoutMs: 250 },
    { load: 2, timeoutMs: 5_000 },
  ])(
    "still answers 85% of its capacity before the timeouts when the load is $load times its capacity and clients wait $timeoutMs ms",
    (callers) => {
      const [shares] = new Node().run(120, callers);
      expect((shares?.inTime ?? 0) * callers.load).toBeGreaterThan(0.85);
    },
  );

  it("refuses no request from one second after the load drops, and has left load-shedding mode five seconds later", () => {
    const node = new Node();
    node.run(20, { load: 4 });
    node.run(1, { load: 0.25 });
    expect(node.run(5, { load: 0.25 })).toEqual([{ inTime: expect.closeTo(1, 1), refused: 0 }]);
    expect(node.overload.isShedding).toBe(false);
  });

  it("refuses no rate-limit check while other requests cause the overload", () => {
    const node = new Node();
    node.run(10, { load: 2 });
    const [, checks] = node.run(20, { load: 2 }, { load: 0.3, kind: "last" });
    expect(checks?.refused).toBe(0);
  });

  it("serves under 25% of a flooding tenant's requests in time, and refuses no request of a quiet tenant", () => {
    const node = new Node();
    node.run(10, { load: 4, kind: "last" });
    const [flood, quiet] = node.run(20, { load: 4, kind: "last" }, { load: 0.1, caller: "quiet" });
    expect(flood?.inTime).toBeLessThan(0.25);
    expect(quiet?.inTime).toBeGreaterThan(0.85);
    expect(quiet?.refused).toBe(0);
  });

  it("refuses no pipelined request, even at four times its capacity", () => {
    const [, pipelines] = new Node().run(20, { load: 4 }, { load: 0.1, kind: "required", timeoutMs: 1e9 });
    expect(pipelines?.refused).toBe(0);
  });

  it("leaves load-shedding mode after the load ends, even if one admitted request never finishes", () => {
    const node = new Node();
    node.run(5, { load: 2 });
    node.overload.admit({ caller: "upload", kind: "required", weight: 1 });
    node.run(6);
    expect(node.overload.isShedding).toBe(false);
  });

  it("leaves load-shedding mode once only clients without a timeout are left, even at 102% of its capacity", () => {
    const node = new Node();
    node.run(10, { load: 2 });
    node.run(180, { load: 1.02, timeoutMs: 1e9 });
    expect(node.overload.isShedding).toBe(false);
  });
});

it("a node that is still shedding load serves a request whose client half-closed the connection, once the backlog is gone", () => {
  const node = new Node();
  node.run(10, { load: 4 });
  node.run(2, { load: 0.25 });
  const admission = node.overload.admit({ caller: "nc", kind: "usual", weight: 1 });
  expect([node.overload.isShedding, admission && node.overload.withdraw(admission, true)]).toEqual([
    true,
    false,
  ]);
});

describe("load shedding refuses no request", () => {
  it("in a cold start that is too slow for its first callers", () => {
    const node = new Node();
    node.diskMs = 300;
    node.run(0.3, { load: 0.5, timeoutMs: 250 });
    node.diskMs = 0;
    node.run(5, { load: 0.5, timeoutMs: 250 });
    expect(node.overload.refused).toBe(0);
  });

  it("at twice the node's capacity, if most clients have no timeout and only a few time out", () => {
    const node = new Node();
    node.run(30, { load: 2, timeoutMs: 1e9 }, { load: 0.04 });
    expect(node.overload.refused).toBe(0);
  });

  it("in a short burst whose last callers give up", () => {
    const node = new Node();
    node.run(0.05, { load: 10, timeoutMs: 250 }, { load: 0.2 });
    node.run(5, { load: 0.2, timeoutMs: 250 });
    expect(node.overload.refused).toBe(0);
  });

  it("when the node resumes after a 3 s pause in which its clients have timed out", () => {
    const node = new Node();
    node.run(2, { load: 0.1 });
    node.isPaused = true;
    node.run(3, { load: 0.1 });
    node.isPaused = false;
    node.run(5, { load: 0.1 });
    expect(node.overload.refused).toBe(0);
  });

  it("while its requests wait for a leader", () => {
    const node = new Node();
    node.hasLeader = false;
    node.diskMs = 3_000;
    node.run(20, { load: 0.3 });
    expect(node.overload.refused).toBe(0);
  });

  it.each([
    { cause: "syncs of 400 ms", diskMs: 800, patient: 0.24, hasty: 0.03, timeoutMs: 250 },
    { cause: "syncs of 250 ms", diskMs: 500, patient: 0.05, hasty: 0.6, timeoutMs: 250 },
    { cause: "a round trip of 150 ms", diskMs: 300, patient: 0.24, hasty: 0.3, timeoutMs: 100 },
    { cause: "closing at once", diskMs: 800, patient: 0.24, hasty: 0.24, timeoutMs: 0 },
  ])("at a thread with CPU time to spare, if callers give up because of $cause", (row) => {
    const node = new Node();
    node.diskMs = row.diskMs;
    node.run(30, { load: row.patient, timeoutMs: 10_000 }, { load: row.hasty, timeoutMs: row.timeoutMs });
    expect(node.overload.refused).toBe(0);
  });
});

describe("a node that sheds load", () => {
  it("shrinks its TCP accept queue to 1 under overload, and enlarges it when the load drops, even before shedding ends", () => {
    const node = new Node();
    node.run(10, { load: 4 });
    expect(node.overload.acceptQueue).toBe(1);
    node.run(2, { load: 0.25 });
    expect(node.overload.acceptQueue).toBeGreaterThan(1);
    expect(node.overload.isShedding).toBe(true);
  });

  it("admits at most 5 TLS handshakes per interval while it refuses requests, and all handshakes again after the load drops", () => {
    const node = new Node();
    const countHandshakes = (load: number): number => {
      const { length } = Array.from({ length: 100 }).filter(() => node.overload.admitHandshake());
      node.run(WINDOW_MS / 1_000, { load });
      return length;
    };
    expect(countHandshakes(1)).toBe(100);
    node.run(10, { load: 4 });
    expect(Math.max(...Array.from({ length: 20 }, () => countHandshakes(4)))).toBeLessThanOrEqual(5);
    expect(Array.from({ length: 20 }, () => countHandshakes(0.25)).at(-1)).toBe(100);
  });
});

it("an overloaded node closes some connections if it refuses two requests for each one served, and none if it refuses one for each", () => {
  const overload = new Overload(() => 0);
  const countCloses = (refusalsPerResponse: number): number => {
    let closes = 0;
    for (let response = 0; response < 640; response++) {
      overload.finish(overload.admit({ caller: "app", kind: "usual", weight: 1 }) as Admission);
      for (let left = refusalsPerResponse; left > 0; left--) closes += Number(overload.chargeRefusal());
    }
    return closes;
  };
  expect(countCloses(1)).toBe(0);
  expect(countCloses(2)).toBe(40);
});
