import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { LocalService, type Telemetry } from "../../src/node/index.ts";
import { CommitClock } from "../../src/node/telemetry/commit-clock.ts";
import { LogTail } from "../../src/node/telemetry/log-tail.ts";
import { Viewer } from "../../src/node/telemetry/viewer.ts";
import { type Entry, index, type LogWrite, nodeId, term } from "../../src/raft/index.ts";

function entry(at: number, kind: "noop" | "command" = "command"): Entry {
  const id = { index: index(at), term: term(1), chain: 0 as Entry["chain"] };
  return kind === "noop" ? { ...id, kind } : { ...id, kind, data: new Uint8Array(1), crc: 0 };
}

function entries(from: number, to: number): readonly Entry[] {
  return Array.from({ length: to - from + 1 }, (_, at) => entry(from + at));
}

function write(parts: Partial<LogWrite>): LogWrite {
  return { seq: 1, append: [], ...parts };
}

describe("the log tail in the status", () => {
  function indexes(tail: LogTail): readonly number[] {
    return tail.entries.map(({ index: at }) => at);
  }

  it("holds the last 40 entries, from the disk at startup and from later appends", () => {
    const tail = new LogTail(entries(1, 100));
    expect(indexes(tail)).toEqual(Array.from({ length: 40 }, (_, at) => 61 + at));
    for (let at = 101; at <= 400; at++) tail.write(write({ append: [entry(at)] }));
    expect(indexes(tail)).toEqual(Array.from({ length: 40 }, (_, at) => 361 + at));
    expect(tail.entries[0]).toEqual({ index: 361, term: 1, kind: "command" });
  });

  it("drops truncated entries, and all entries when a snapshot is installed", () => {
    const tail = new LogTail(entries(1, 10));
    tail.write(write({ truncateFrom: index(8), append: [entry(8, "noop")] }));
    expect(indexes(tail)).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
    expect(tail.entries.at(-1)?.kind).toBe("noop");
    tail.write(write({ install: { index: index(50) } as never, append: [entry(51)] }));
    expect(indexes(tail)).toEqual([51]);
  });
});

describe("the commit latency", () => {
  it("is measured for each command entry from its proposal to its commit", () => {
    const clock = new CommitClock();
    clock.proposed([entry(1, "noop"), entry(2)], 100);
    clock.proposed([entry(3), entry(4)], 110);
    expect(clock.pending).toBe(3);
    expect(clock.committed(1, 120)).toEqual([]);
    expect(clock.committed(3, 130)).toEqual([30, 20]);
    expect(clock.pending).toBe(1);
    expect(clock.committed(9, 140)).toEqual([30]);
    expect(clock.committed(9, 150)).toEqual([]);
  });

  it("is not recorded for entries that commit after the node has lost leadership", () => {
    const clock = new CommitClock();
    clock.proposed([entry(2)], 100);
    clock.forget();
    expect(clock.committed(2, 130)).toEqual([]);
  });
});

describe("a telemetry subscriber", () => {
  const N2 = nodeId("n2");

  it("gets the latency percentiles of the samples since its last read, and nothing if there are no new samples", () => {
    const viewer = new Viewer(new Map(), () => undefined);
    expect(viewer.take("fsync")).toBeUndefined();
    for (let ms = 1; ms <= 100; ms++) viewer.record("fsync", ms);
    const spread = viewer.take("fsync");
    expect(spread?.count).toBe(100);
    expect(spread?.p50).toBeGreaterThan(49);
    expect(spread?.p50).toBeLessThan(52);
    expect(spread?.p99).toBeGreaterThan(97);
    expect(spread?.max).toBeCloseTo(100, -1);
    expect(viewer.take("fsync")).toBeUndefined();
    expect(viewer.take("commit")).toBeUndefined();
  });

  it("counts both samples when the extreme durations of 0 ms and one hour are recorded", () => {
    const viewer = new Viewer(new Map(), () => undefined);
    viewer.record("apply", 0);
    viewer.record("apply", 3_600_000);
    expect(viewer.take("apply")?.count).toBe(2);
  });

  it("gets the number of Raft messages of each kind that were sent since its last read", () => {
    const sent = new Map([[N2, new Map([["append", 5]])]]);
    const viewer = new Viewer(sent, () => undefined);
    expect(viewer.takeMessages(sent)).toEqual([]);
    sent.get(N2)?.set("append", 7);
    sent.get(N2)?.set("heartbeat", 1);
    expect(viewer.takeMessages(sent)).toEqual([
      { to: N2, kind: "append", count: 2 },
      { to: N2, kind: "heartbeat", count: 1 },
    ]);
    expect(viewer.takeMessages(sent)).toEqual([]);
  });
});

const MEMBER = { id: "n1", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };

function startingService(): LocalService {
  return new LocalService({ id: "n1", clusterId: "c", members: [MEMBER], version: "1" });
}

describe("the telemetry of a node", () => {
  let live: Telemetry;

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance", "Date"] });
    live = startingService().telemetry;
    live.attach({
      reducer: {
        status: () => ({ role: "leader", term: 1, last: 1, committed: 1, durable: 1 }) as never,
        diskSpace: undefined,
      },
      store: {
        recovered: { entries: [] } as never,
        diskBytes: () => Promise.resolve(7),
        logWritten: () => ({ appends: 2, entries: 5, bytes: 640 }),
      },
      transport: { sentToPeers: () => new Map([[nodeId("n2"), 900]]) },
      tickMs: 10,
      totals: { revision: 3 },
      digests: [],
    });
  });

  afterEach(() => {
    live.close();
    vi.useRealTimers();
  });

  function texts(): readonly string[] {
    return live.events(0).events.flatMap(({ kind, text }) => (kind === "disk" ? [text] : []));
  }

  it("emits one 'write stalled' event while a log write hangs for 1.5 s, and a 'slow write' event when it completes", async () => {
    const finish = live.writing(write({ append: [entry(2)] }));
    const passMs = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += 50) {
        vi.advanceTimersByTime(50);
        live.checkForStalledWrite();
      }
    };
    passMs(450);
    expect(texts()).toEqual([]);
    expect(live.writeAgeMs).toBe(450);
    passMs(1_050);
    expect(texts()).toEqual([expect.toBeMessage("event: write stalled", "n1", "0.6 s")]);
    finish();
    expect(texts().at(-1)).toBeMessage("event: slow write", "n1", "1.5 s");
    const { fsync } = (await live.measures()).durations;
    expect([fsync.count, fsync.sum]).toEqual([1, 1.5]);
    expect((await live.measures()).counts.slowWrites).toBe(1);
    expect(live.writeAgeMs).toBe(0);
  });

  it("emits no disk event for log writes of 300 ms", async () => {
    for (let time = 0; time < 5; time++) {
      const finish = live.writing(write({}));
      vi.advanceTimersByTime(300);
      finish();
    }
    expect(texts()).toEqual([]);
    expect((await live.measures()).counts.slowWrites).toBe(0);
  });

  it("keeps only the last 200 of 500 events, with consecutive sequence numbers", () => {
    for (let time = 0; time < 500; time++) live.report({ kind: "linked", peer: nodeId("n2") });
    const { events, first } = live.events(0);
    expect(events).toHaveLength(200);
    expect(first).toBe(302);
    expect(events.map(({ seq }) => seq)).toEqual(Array.from({ length: 200 }, (_, at) => 302 + at));
    expect(live.events(500).events.map(({ seq }) => seq)).toEqual([501]);
    expect(live.run).toMatch(/^[0-9a-f-]{36}$/);
  });
});

describe("a node that is still starting", () => {
  it("reports the state 'forming' in its status, and notifies listeners when a peer connects or disconnects", () => {
    const service = startingService();
    const viewer = service.telemetry.viewer();
    const before = service.telemetry.statusSnapshot(viewer);
    expect(before).toMatchObject({
      status: { id: "n1", state: "forming", role: "follower" },
      checks: [{ name: "started", ok: false }],
      election: undefined,
      tail: [],
      stable: 0,
    });
    const told: string[] = [];
    service.telemetry.observe({ event: ({ text }) => told.push(text), changed: () => undefined });
    service.telemetry.report({ kind: "unlinked", peer: nodeId("n2") });
    service.telemetry.report({ kind: "linked", peer: nodeId("n2") });
    service.telemetry.report({ kind: "unlinked", peer: nodeId("n2") });
    expect(told).toEqual(
      ["not linked", "linked", "unlinked"].map((name) => expect.toBeMessage(`event: ${name}`, "n1", "n2")),
    );
    expect(service.telemetry.roleAndTerm).toBeUndefined();
    viewer.close();
  });
});
