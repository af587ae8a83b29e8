/** The flags that the store's threads share with the front end. */

import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { expect, it, onTestFinished } from "vitest";
import { othersActiveAtMs } from "../../src/base/index.ts";
import { readTask } from "../../src/store/index.ts";
import type { ScanCalls } from "../../src/store/state/scan-worker.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { WorkerClient } from "../../src/store/worker.ts";
import { until } from "../support/until.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

async function open() {
  const directory = makeDirectory();
  const path = join(directory, "state.db");
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL });
  onTestFinished(() => state.close().then(() => removeDirectory(directory)));
  return { state, path, log: new LogMaker(1) };
}

const SUM = { kind: "sum", prefix: "", depth: 0, limit: 1 } as const;

it("a single increment counts as a rate-limit check and updates the last-check timestamp in shared memory, but a batch does not", async () => {
  const { state, log } = await open();
  const operation = { kind: "batch", changes: [{ kind: "add", key: "a", by: 1n }] } as const;
  await state.apply([log.commands([{ kind: "command", command: { operation } }])], false);
  expect(state.load.checkedAtMs[0]).toBe(0);
  await state.apply([log.adds("a", 0, 1)], false);
  expect(state.load.checkedAtMs[0]).toBeGreaterThan(0);
});

it("applying a tenant's increment and an increment without a tenant marks only that tenant as recently active in shared memory", async () => {
  const { state, log } = await open();
  const operation = { kind: "add", key: "a", by: 1n } as const;
  const named = { operation, idempotency: { kind: "key", key: "k" }, tenant: "acme" } as const;
  await state.apply(
    [log.upgrade(4), log.commands([named, { operation }].map((command) => ({ kind: "command", command })))],
    false,
  );
  expect(othersActiveAtMs(state.load.tenants, "acme")).toBe(0);
  expect(othersActiveAtMs(state.load.tenants, "")).toBeGreaterThan(0);
});

it("while a lock on state.db stalls a flush, the thread that applies entries shows as waiting in shared memory, until the flush ends", async () => {
  const { state, path, log } = await open();
  const lock = new Sqlite(path).exec("BEGIN IMMEDIATE");
  await state.apply([log.adds("a", 0, 1)], false);
  const flushed = state.digests();
  await until(() => readTask(state.load)?.name.includes("waiting"), "the thread waits").finally(() =>
    lock.close(),
  );
  await flushed;
  expect(readTask(state.load)).toBeUndefined();
});

it("33 cancelled sum queries that fill the scan queue are answered as busy without running, and a new query is accepted", async () => {
  const { state } = await open();
  const cancelled = new Int32Array(new SharedArrayBuffer(4));
  const abandoned = state.query(Array(33).fill({ ...SUM, cancelled }));
  cancelled[0] = 1;
  expect((await state.query([SUM])).answers).toMatchObject([{ kind: "sum" }]);
  expect((await abandoned).answers).toMatchObject(Array(33).fill({ kind: "tooMuch", busy: true }));
});

it("a sum query that is cancelled but has already reached the scan thread is aborted there instead of returning a sum", async () => {
  const { state, path, log } = await open();
  await state.apply([log.adds("a", 0, 100)], false);
  await state.flush();
  const worker = new WorkerClient<ScanCalls>({
    module: "state/scan-worker",
    name: "scan",
    subject: "scans",
    workerData: { path, clusterId: CLUSTER, stop: new SharedArrayBuffer(4) },
    onFailure: () => undefined,
  });
  onTestFinished(() => worker.close());
  const query = { ...SUM, cancelled: Int32Array.of(1) };
  const { answers } = await worker.call("scan", [query, { ms: 600_000, isConfigured: false }, undefined]);
  expect(answers).toMatchObject([{ kind: "tooMuch" }]);
});
