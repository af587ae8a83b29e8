/** The driver: snapshots that are in use, errors of the store, and its clock when the event loop is late. */

import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { NodeDriver } from "../../src/node/driver.ts";
import type { Effects, NodeEvent } from "../../src/node/index.ts";
import { index, nodeId, type SnapshotMeta } from "../../src/raft/index.ts";
import { EMPTY_TOTALS } from "../../src/state-machine/index.ts";
import type { NodeStore } from "../../src/store/index.ts";
import type { Packet } from "../../src/transport/index.ts";
import { CATCH_UP_TICKS, metaAt, scriptedDriver } from "./driver-kit.ts";

/** A driver whose reducer wants `wants`, and what it asked of the store about snapshots. */
function recordedDriver(wants: readonly Partial<Effects>[]): { driver: NodeDriver; calls: string[] } {
  const calls: string[] = [];
  const call = (name: string, meta: SnapshotMeta): void => {
    calls.push(`${name} ${meta.index}`);
  };
  const store: Partial<NodeStore> = {
    write: ({ install }) => {
      if (install !== undefined) call("write", install);
      return Promise.resolve();
    },
    restore: (meta) => {
      call("restore", meta);
      return Promise.resolve({
        index: index(9),
        outcomes: [],
        digests: [],
        background: { nextDue: Infinity, backlog: undefined },
        totals: EMPTY_TOTALS,
      });
    },
    holdSnapshot: (meta) => {
      call("hold", meta);
      return "file";
    },
    releaseSnapshot: (meta) => call("release", meta),
  };
  return { driver: scriptedDriver({ wants, store, onFatal: (error) => calls.push(error.message) }), calls };
}

it("when two snapshots are installed in a row, keeps both files until the state machine has been restored from the second", async () => {
  const { driver, calls } = recordedDriver([
    { write: { seq: 1, append: [], install: metaAt(5) } },
    { write: { seq: 2, append: [], install: metaAt(9) } },
    { restore: metaAt(9) },
  ]);
  driver.start();
  try {
    await vi.waitFor(() => expect(calls).toContain("release 9"), { timeout: 60_000 });
  } finally {
    driver.close();
  }
  expect(calls).toEqual(["hold 5", "write 5", "hold 9", "write 9", "restore 9", "release 5", "release 9"]);
});

it("replies with its own clock to a peer's first clock report after each connect, and not to that peer's later reports", () => {
  const peer = nodeId("n2");
  const sent: string[] = [];
  const onSend = (to: string, { kind }: { readonly kind: string }): void =>
    void sent.push(`${kind} to ${to}`);
  const driver = scriptedDriver({ wants: [], store: {}, onSend, onFatal: () => undefined });
  const hear = (): void => driver.receive(peer, { kind: "clock", clockMs: 1 });
  hear();
  hear();
  expect(sent).toEqual(["clock to n2"]);
  driver.unlinked(peer);
  hear();
  expect(sent).toEqual(["clock to n2", "clock to n2"]);
  driver.close();
});

it("passes an offered snapshot that the node does not need to Raft as received, so that the leader gets an acknowledgement", () => {
  const events: NodeEvent[] = [];
  const driver = scriptedDriver({
    wants: [],
    store: {},
    onStep: (event) => events.push(event),
    onFatal: () => undefined,
  });
  for (const meta of [metaAt(5), metaAt(6)]) {
    const offer = { meta, bytes: 1, sha256: "", digest: 0, token: "t" };
    driver.receive(nodeId("n2"), { kind: "snapshotOffer", offer });
  }
  driver.close();
  expect(events.filter(({ kind }) => kind !== "tick")).toEqual([
    { kind: "snapshotReceived", snapshot: metaAt(5) },
  ]);
});

/** Each thing that can be asked of the store, and what asks for it. */
const ASKS: Readonly<Record<string, Partial<Effects>>> = {
  write: { write: { seq: 1, append: [] } },
  apply: { apply: { entries: [], wantOutcomes: false } },
  restore: { restore: metaAt(3) },
  query: { queries: [{ ticket: 1, queries: [] }] },
  takeSnapshot: { takeSnapshot: true },
};

/** Lets a node ask for `wanted` from a store that fails at everything; resolves to the error that ended it. */
async function fatal(
  wanted: Partial<Effects>,
): Promise<{ readonly error: Error; readonly events: string[] }> {
  const events: string[] = [];
  const fail = (): Promise<never> => Promise.reject(new Error("EIO"));
  const store = {
    write: fail,
    apply: fail,
    restore: fail,
    query: fail,
    takeSnapshot: fail,
    holdSnapshot: () => undefined,
    releaseSnapshot: () => undefined,
  };
  const error = await new Promise<Error>((resolve) => {
    const onStep = ({ kind }: { readonly kind: string }): void => {
      // Told at the start, whatever else happens.
      if (kind !== "clock") events.push(kind);
    };
    scriptedDriver({ wants: [wanted], store, onStep, onFatal: resolve }).start();
  });
  return { error, events };
}

// Nothing here waits for more than promises: what has not ended by then never will.
describe("an I/O error (EIO) in the storage layer", { timeout: 10_000 }, () => {
  it.each(Object.entries(ASKS))(
    "stops the node without reporting success if it occurs in the storage call %s()",
    async (_name, effects) => {
      const { error, events } = await fatal(effects);
      expect(error.message).toBe("EIO");
      expect(events).toEqual([]);
    },
  );
});

const TICK_MS = 10;

/** Nothing else happens in this thread meanwhile. */
function keepBusy(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** What happens in order: mail, and how many ticks are told at once. */
async function happenings(busyMs: number): Promise<readonly (string | number)[]> {
  const seen: (string | number)[] = [];
  let ticks = 0;
  const driver = scriptedDriver({
    wants: [],
    store: {},
    tickMs: TICK_MS,
    onFatal: (error) => seen.push(error.message),
    onStep: ({ kind }) => {
      if (kind !== "tick") return;
      if (ticks === 0) {
        queueMicrotask(() => {
          seen.push(ticks);
          ticks = 0;
        });
      }
      ticks++;
    },
  });
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as { port: number };
  const client = connect(port, "127.0.0.1");
  const [peer] = (await once(server, "connection")) as [Socket];
  client.on("data", () => seen.push("mail"));
  driver.start();
  try {
    await expect.poll(() => seen).not.toEqual([]);
    seen.length = 0;
    peer.write("heartbeat");
    keepBusy(busyMs);
    await expect.poll(() => seen.length).toBeGreaterThanOrEqual(2);
  } finally {
    driver.close();
    client.destroy();
    peer.destroy();
    server.close();
  }
  return seen.slice(0, 2);
}

it("after a 100 ms stall of the event loop, reads pending messages first, and then delivers all missed ticks", async () => {
  const [first, ticks] = await happenings(100);
  expect(first).toBe("mail");
  expect(ticks).toBeGreaterThanOrEqual(100 / TICK_MS);
});

it("delivers only a limited number of the missed ticks after a long stall of the event loop", async () => {
  expect(await happenings(400)).toEqual(["mail", CATCH_UP_TICKS]);
});

describe("the timer of an idle node", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /** What the reducer is told, as "ms: event", with the ticks of one moment counted. A timer and an immediate take 1 ms each. */
  function watched(
    nextTick: number,
    nextBusyTick = 1,
  ): { driver: NodeDriver; told: (fromMs: number) => readonly string[] } {
    const events: { readonly atMs: number; readonly kind: string }[] = [];
    const startMs = performance.now();
    const onStep = ({ kind }: NodeEvent): void => {
      if (!["clock", "announce", "threads", "delayed"].includes(kind))
        events.push({ atMs: performance.now() - startMs, kind });
    };
    const driver = scriptedDriver({
      ...{ wants: [], store: {}, tickMs: TICK_MS, onFatal: (error: Error) => expect.fail(error.message) },
      ...{ nextTick: () => nextTick, nextBusyTick, onStep },
    });
    driver.start();
    const told = (fromMs: number): readonly string[] => {
      const lines = new Map<string, number>();
      for (const { atMs, kind } of events.filter((event) => event.atMs > fromMs)) {
        const line = `${Math.round(atMs)}: ${kind}`;
        lines.set(line, (lines.get(line) ?? 0) + 1);
      }
      return [...lines].map(([line, times]) => (times === 1 ? line : `${line} × ${times}`));
    };
    return { driver, told };
  }

  const HEARTBEAT = { kind: "raft", message: { kind: "heartbeat" } } as unknown as Packet;

  it("delivers Raft ticks five at a time, and one by one again once an event arrives", () => {
    const { driver, told } = watched(5);
    vi.advanceTimersByTime(320);
    expect(told(200)).toEqual(["202: tick × 5", "252: tick × 5", "302: tick × 5"]);
    driver.feed({ kind: "stop" });
    vi.advanceTimersByTime(30);
    expect(told(310)).toEqual(["320: stop", "322: tick × 2", "332: tick", "342: tick"]);
    driver.close();
  });

  it("does not wake a follower for each tick, and delivers the missed ticks before the next append", () => {
    const { driver, told } = watched(100, 5);
    vi.advanceTimersByTime(35);
    driver.receive(nodeId("n2"), { kind: "raft", message: { kind: "append" } } as unknown as Packet);
    vi.advanceTimersByTime(50);
    expect(told(0)).toEqual(["35: tick × 3", "35: receive", "82: tick × 5"]);
    driver.close();
  });

  it("delivers the elapsed ticks before a received heartbeat, and then sleeps again", () => {
    const { driver, told } = watched(100);
    vi.advanceTimersByTime(150);
    const hear = (): void => driver.receive(nodeId("n2"), HEARTBEAT);
    hear();
    vi.advanceTimersByTime(50);
    hear();
    vi.advanceTimersByTime(200);
    expect(told(110)).toEqual([
      ...["150: tick × 5", "150: receive", "200: tick × 5", "200: receive"],
      `332: tick × ${CATCH_UP_TICKS - 2}`,
    ]);
    driver.close();
  });

  it("delivers the elapsed ticks before it reports a broken link", () => {
    const { driver, told } = watched(100);
    vi.advanceTimersByTime(160);
    driver.unlinked(nodeId("n2"));
    expect(told(110)).toEqual(["160: tick × 6", "160: unreachable"]);
    driver.close();
  });
});
