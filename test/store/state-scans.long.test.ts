import { statSync } from "node:fs";
import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type { Item } from "../../src/state-machine/index.ts";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { StateStore, type StateStoreOptions } from "../../src/store/state/state-store.ts";
import type { QueryAnswer, QueryAnswers, ScanQuery } from "../../src/store/types.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
const opened: { close(): Promise<unknown> }[] = [];

beforeEach(() => {
  directory = makeDirectory();
});

afterEach(async () => {
  for (const state of opened.splice(0)) await state.close();
  removeDirectory(directory);
});

async function open(more: Partial<StateStoreOptions> = {}): Promise<StateStore> {
  const path = join(directory, "state.db");
  // On a busy machine, the start of the scan thread can outlast the default wait.
  const options = { scanWaitMs: 600_000, ...more };
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL, ...options });
  opened.push(state);
  return state;
}

function run(key: string, by: bigint = 1n, count: number = 1): Item {
  return { kind: "run", key, by, count };
}

const SUM: ScanQuery = { kind: "sum", prefix: "", depth: 0, limit: 10 };

function totalOf({ answers: [answer] }: QueryAnswers): bigint | undefined {
  return answer?.kind === "sum" ? answer.total.sum : undefined;
}

describe("a scan (a sum, search or listing over many counters in state.db)", () => {
  it("sees every earlier apply, and reports the index of the state that it read", async () => {
    const log = new LogMaker(1);
    const state = await open();
    const asked: Promise<QueryAnswers>[] = [];
    // From here on the thread is there, and quicker than an apply.
    await state.query([SUM]);
    for (let at = 1; at <= 12; at++) {
      void state.apply([log.adds("many", at, 400)], false);
      asked.push(state.query([SUM]));
    }
    for (const [at, answers] of (await Promise.all(asked)).entries()) {
      expect(answers.index).toBeGreaterThanOrEqual(at + 1);
      // Of one state: the index says exactly how much was counted.
      expect(totalOf(answers)).toBe(BigInt(answers.index) * 400n);
      expect(answers.term).toBe(1);
    }
  });

  it("of one page in key order, or of named keys, returns the latest values even while a lock blocks writes to state.db", async () => {
    const log = new LogMaker(1);
    const state = await open();
    await state.apply([log.commands(["a1", "a2", "b2", "c2"].map((key) => run(key)))], false);
    await state.flush();
    await state.apply([log.commands([run("a2", 4n), run("a32")])], false);
    // While this lock is held, no flush can finish.
    const other = new Sqlite(join(directory, "state.db"));
    other.exec("BEGIN IMMEDIATE");
    const found = await state.query([
      {
        kind: "scan",
        prefix: "",
        match: "*2",
        order: "key",
        after: undefined,
        limit: 3,
        limitsExamined: true,
      },
      { kind: "select", keys: ["c2", "none", "a32"], globs: [], limit: 10 },
    ]);
    other.close();
    const added = { key: "a32", value: 1n, revision: 6 };
    expect(found).toMatchObject({ index: 2, term: 1 });
    expect(found.answers).toEqual([
      { kind: "scan", rows: [{ key: "a2", value: 5n, revision: 5 }, added], more: true, last: "a32" },
      { kind: "select", rows: [added, { key: "c2", value: 1n, revision: 4 }], more: false },
    ]);
  });

  it("starts no worker thread if it selects only exact keys, but starts one if it has a glob", async () => {
    const state = await open();
    await state.apply([new LogMaker(1).commands([run("a")])], false);
    const onWorker = vi.fn();
    process.on("worker", onWorker);
    onTestFinished(() => void process.off("worker", onWorker));
    const { answers } = await state.query([{ kind: "select", keys: ["a"], globs: [], limit: 1 }]);
    expect(answers).toMatchObject([{ rows: [{ key: "a", value: 1n }] }]);
    expect(onWorker).not.toHaveBeenCalled();
    await state.query([{ kind: "select", keys: [], globs: ["a*"], limit: 1 }]);
    expect(onWorker).toHaveBeenCalled();
  });

  it("can be batched with other queries, whose results come in order with a common index", async () => {
    const log = new LogMaker(2);
    const state = await open();
    await state.apply([log.commands([run("a:1"), run("a:2", 5n), run("b")])], false);
    const { answers, index } = await state.query([
      { kind: "get", key: "b" },
      { kind: "scan", prefix: "", match: "a:*", order: "-value", after: undefined, limit: 1 },
      { kind: "changes", after: 0, limit: 2 },
      { kind: "select", keys: ["b", "none"], globs: ["*:1"], limit: 10 },
      { kind: "sum", prefix: "a", depth: 1, limit: 10 },
    ]);
    expect(index).toBe(1);
    const one = { key: "a:1", value: 1n, revision: 1 };
    const two = { key: "a:2", value: 5n, revision: 2 };
    const b = { key: "b", value: 1n, revision: 3 };
    const total = { prefix: "a", sum: 6n, counters: 2 };
    expect(answers).toEqual<QueryAnswer[]>([
      { kind: "get", row: b },
      { kind: "scan", rows: [two], more: true },
      {
        kind: "changes",
        changes: [
          { ...one, deleted: false },
          { ...two, deleted: false },
        ],
        upTo: 2,
        revision: 3,
        since: 0,
      },
      { kind: "select", rows: [one, b], more: false },
      { kind: "sum", total, groups: [{ ...total, prefix: "a:" }], more: false },
    ]);
  });

  it("is aborted at its time limit, without failing other queries of the batch", async () => {
    const log = new LogMaker(3);
    const state = await open({ scanMs: 0 });
    await state.apply([log.adds("k", 0, 3_000)], false);
    const { answers, index } = await state.query([SUM, { kind: "get", key: "k0000007" }]);
    expect(answers).toMatchObject([
      { kind: "tooMuch", detail: expect.toBeMessage("scan too long") },
      { kind: "get", row: { value: 1n } },
    ]);
    expect(index).toBe(1);
  });

  it.each([
    ["still runs after waiting 3,000 ms", 3_000, { kind: "sum" }],
    ["is refused as busy after waiting 3,001 ms", 3_001, { kind: "tooMuch", busy: true }],
  ])("that is queued behind another scan %s", async (_, waitedMs, expected) => {
    const state = await open({ scanWaitMs: undefined });
    const now = vi.spyOn(performance, "now").mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    const querying = state.query([SUM, SUM]);
    now.mockReturnValue(waitedMs);
    expect((await querying).answers).toMatchObject([{ kind: "sum" }, expected]);
  });

  it("is rejected as busy if a few dozen scans are already queued", async () => {
    const log = new LogMaker(4);
    const state = await open();
    await state.apply([log.adds("k", 0, 2_000)], false);
    const all = await Promise.all(Array.from({ length: 50 }, () => state.query([SUM])));
    const refused = all.filter(({ answers: [answer] }) => answer?.kind === "tooMuch");
    expect(refused.length).toBeGreaterThan(10);
    for (const { index, answers } of refused) {
      expect(index).toBe(1);
      expect(answers[0]).toMatchObject({ busy: true });
    }
    for (const one of all) if (!refused.includes(one)) expect(totalOf(one)).toBe(2_000n);
  });

  it("of an erasure is queued with 511 others, and takes turns with other kinds of scans", async () => {
    const state = await open({ longScanMs: 600_000 });
    await state.apply([new LogMaker(4).adds("k", 0, 10)], false);
    const served: unknown[] = [];
    const scan = async (query: ScanQuery) => served.push((await state.query([query])).answers[0]?.kind);
    const inventory = { kind: "inventory", subject: "acme", policies: [], limit: 200 } as const;
    await Promise.all([...Array(520).fill(inventory), SUM].map(scan));
    const answered = served.filter((kind) => kind !== "tooMuch");
    // The first scan has left the queue at once.
    expect([answered.length, answered.indexOf("sum")]).toEqual([514, 1]);
  });

  it("is neither refused nor delayed by the scans with which another caller has filled the queue", async () => {
    const state = await open({ longScanMs: 600_000 });
    await state.apply([new LogMaker(4).adds("k", 0, 10)], false);
    const served: string[] = [];
    const sum = async (caller: string): Promise<void> => {
      if (totalOf(await state.query([{ ...SUM, caller }])) === 10n) served.push(caller);
    };
    await Promise.all([..."a".repeat(50), "b", "b"].map(sum));
    // One scan was running, and 32 were waiting.
    expect(served.join("")).toBe(`abab${"a".repeat(29)}`);
  });

  it("that runs for minutes does not block a later short scan, and is aborted as busy by a snapshot restore", {
    timeout: 120_000,
  }, async () => {
    const state = await open({ longScanMs: 0, scanMs: 600_000 });
    const snapshots = await SnapshotStore.open({
      directory: join(directory, "snapshots"),
      clusterId: CLUSTER,
    });
    opened.unshift(snapshots);
    const keys = Array.from({ length: 3_000 }, (_, at) => `${"a".repeat(500)}${at}`);
    await state.apply([new LogMaker(4).commands([...keys.map((key) => run(key)), run("b", 7n)])], false);
    const manifest = await snapshots.take(state);
    // These patterns take minutes for all keys.
    const globs = Array(2_000).fill(`*${"?".repeat(250)}x*`);
    const long = state.query([{ kind: "select", keys: [], globs, limit: 1 }]);
    expect(totalOf(await state.query([{ ...SUM, prefix: "b" }]))).toBe(7n);
    await state.restore(snapshots.hold(manifest.meta) ?? "", manifest);
    expect((await long).answers).toMatchObject([{ kind: "tooMuch", busy: true }]);
    expect(totalOf(await state.query([SUM]))).toBe(3_007n);
    snapshots.release(manifest.meta);
  });

  it("over 5,000 counters returns exact sums and values above 2^62, and the counters' expiry times", async () => {
    const log = new LogMaker(4);
    const state = await open();
    const huge = 2n ** 62n + 1n;
    const at = 4_000_000_000_000;
    const expiring = { kind: "add", key: "k0004000", by: 5n, expiry: { at } } as const;
    await state.apply(
      [log.adds("k", 0, 5_000), log.commands([run("k0000200", huge), run("j"), run("l")])],
      false,
    );
    await state.apply([log.commands([{ kind: "command", command: { operation: expiring } }])], false);
    const sum = await state.query([{ ...SUM, prefix: "k" }]);
    expect(sum.answers).toMatchObject([{ total: { sum: 5_005n + huge, counters: 5_000 } }]);
    const order = { order: "-value", after: undefined, limit: 2 } as const;
    const largest = await state.query([{ kind: "scan", prefix: "k", match: undefined, ...order }]);
    expect(largest.answers).toMatchObject([
      { rows: [{ value: huge + 1n }, { key: expiring.key, value: 6n, expiresAt: at }] },
    ]);
  });

  it("leaves expired counters out of a sum, even if their rows have not been deleted yet", async () => {
    const log = new LogMaker(4);
    const state = await open();
    const expiring = Array.from({ length: 3_000 }, (_, at): Item => {
      const operation = { kind: "add", key: `k${at}`, by: 1n, expiry: { afterMs: 10 } } as const;
      return { kind: "command", command: { operation } };
    });
    const { totals } = await state.apply(
      [log.commands(expiring), log.commands([run("kept", 5n)], 20)],
      false,
    );
    expect(totals.counters).toBeGreaterThan(1);
    expect(totalOf(await state.query([SUM]))).toBe(5n);
  });

  it("that reads a damaged row is rejected, and so are later calls to the state store, which reports the failure once", async () => {
    const log = new LogMaker(5);
    const failures: Error[] = [];
    const state = await open({ onFailure: (failure) => failures.push(failure) });
    await state.apply([log.adds("k", 0, 10)], false);
    expect(totalOf(await state.query([SUM]))).toBe(10n);
    const tool = new Sqlite(join(directory, "state.db"));
    tool.exec("UPDATE counters SET value = value + 1 WHERE key = 'k0000003'");
    tool.close();
    await expect(state.query([SUM])).rejects.toThrow(expect.toBeMessage("counter row damaged", "k0000003"));
    await expect(state.totals()).rejects.toThrow(expect.toBeMessage("counter row damaged", "k0000003"));
    expect(failures).toHaveLength(1);
  });

  it("that is requested during a snapshot restore waits for the restore, and reads the restored state", async () => {
    const log = new LogMaker(6);
    const state = await open();
    const snapshots = await SnapshotStore.open({
      directory: join(directory, "snapshots"),
      clusterId: CLUSTER,
    });
    opened.unshift(snapshots);
    await state.apply([log.commands([run("a", 1n, 5)])], false);
    const manifest = await snapshots.take(state);
    const file = snapshots.hold(manifest.meta) ?? "";
    const behind = await StateStore.open({
      path: join(directory, "behind.db"),
      clusterId: CLUSTER,
      initial: INITIAL,
    });
    opened.push(behind);
    expect(totalOf(await behind.query([SUM]))).toBe(0n);
    const before = behind.query([SUM]);
    const restored = behind.restore(file, manifest);
    const after = behind.query([SUM]);
    const next = behind.apply([log.commands([run("a", 1n, 2)])], false);
    const last = behind.query([SUM, { kind: "changes", after: 5, limit: 10 }]);
    expect(totalOf(await before)).toBe(0n);
    expect(await restored).toMatchObject({ index: 1 });
    expect([5n, 7n]).toContain(totalOf(await after));
    await next;
    expect(totalOf(await last)).toBe(7n);
    expect((await last).answers[1]).toMatchObject({
      changes: [{ key: "a", value: 7n, revision: 7 }],
      upTo: 7,
      since: 5,
    });
    expect((await behind.query([{ kind: "changes", after: 4, limit: 10 }])).answers[0]).toMatchObject({
      changes: [],
      since: 5,
    });
    snapshots.release(manifest.meta);
  });

  it("does not keep SQLite's WAL from being truncated, even if scans run back to back", {
    timeout: 180_000,
  }, async () => {
    const walBytesMax = 131_072;
    const state = await open({ walBytesMax });
    const log = new LogMaker(7);
    await state.apply([log.adds("w", 0, 20_000)], false);
    let isOver = false;
    const scans = [0, 0];
    const scanning = scans.map(async (_, at) => {
      while (!isOver) {
        const answers = await state.query([SUM]);
        expect(answers.answers[0]?.kind).toBe("sum");
        scans[at] = (scans[at] ?? 0) + 1;
      }
    });
    const walBytes = (): number => statSync(join(directory, "state.db-wal")).size;
    await state.query([SUM]);
    let emptied = 0;
    let last = 0;
    const end = performance.now() + 30_000;
    for (let at = 0; performance.now() < end && (emptied < 2 || Math.min(...scans) < 4); at++) {
      await state.apply([log.adds("w", (at * 400) % 20_000, 400)], false);
      const bytes = walBytes();
      if (bytes < last) emptied++;
      last = bytes;
    }
    expect(emptied).toBeGreaterThanOrEqual(2);
    expect(Math.min(...scans)).toBeGreaterThanOrEqual(4);
    isOver = true;
    await Promise.all(scanning);
  });

  it("is rejected once the state store is closed, and queued scans do not hang", async () => {
    const log = new LogMaker(8);
    const state = await open();
    await state.apply([log.adds("k", 0, 5_000)], false);
    const asked = Array.from({ length: 10 }, () => state.query([SUM]));
    const settled = Promise.allSettled(asked);
    await state.close();
    for (const one of await settled) {
      if (one.status === "rejected") expect(String(one.reason)).toMatch(/closed/);
    }
    await expect(state.query([SUM])).rejects.toThrow(/closed/);
  });
});

describe("the change feed of the state store", () => {
  it("reports all changes since the store was opened, including a counter created and deleted in one entry", async () => {
    const log = new LogMaker(9);
    const first = await open();
    await first.apply([log.commands([run("old")])], false);
    await first.close();
    const state = await open();
    const ask = async (after: number): Promise<QueryAnswer | undefined> =>
      (await state.query([{ kind: "changes", after, limit: 100 }])).answers[0];
    expect(await ask(0)).toMatchObject({ changes: [], since: 1, revision: 1 });
    const remove: Item = { kind: "command", command: { operation: { kind: "delete", key: "b" } } };
    await state.apply([log.commands([run("a", 1n, 3), run("b"), remove]), log.commands([run("a")])], false);
    expect(await ask(1)).toEqual({
      kind: "changes",
      changes: [
        { key: "b", value: 0n, revision: 6, deleted: true },
        { key: "a", value: 4n, revision: 7, deleted: false },
      ],
      upTo: 7,
      revision: 7,
      since: 1,
    });
    expect(await ask(7)).toMatchObject({ changes: [], upTo: 7 });
  });
});
