import { expect, it, vi } from "vitest";
import type { BackupStatus } from "../../../src/client/index.ts";
import type { LogCoverage } from "../../../src/node/service/index.ts";
import { type Bench, expectRefusal, get, makeBench, OPERATOR } from "../kits/kit.ts";

async function put(bench: Bench, path: string, body: object, token = OPERATOR): Promise<Response> {
  const headers = { "Content-Type": "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
  return bench.api.request(path, { method: "PUT", headers, body: JSON.stringify(body) });
}

async function readStatus(bench: Bench): Promise<unknown> {
  return (await get(bench, "/v1/backup/status")).json();
}

it("recording a finished backup does not change the next backup's due time, and setting the due time does not erase that record", async () => {
  const bench = makeBench();
  expect(await readStatus(bench)).toEqual({});
  const first = await (await put(bench, "/v1/backup/last", { index: 7, counters: 2 })).json();
  expect(first).toEqual({ at: expect.any(String), index: 7, counters: 2 });
  const { due } = (await (await put(bench, "/v1/backup", { next: "7h" })).json()) as { due: string };
  expect(await readStatus(bench)).toEqual({ last: first, due });
  const second = await (await put(bench, "/v1/backup/last", { index: 9, counters: 0 })).json();
  expect(await readStatus(bench)).toEqual({ last: second, due });
});

it("dates a backup by its snapshot, which can be long before the report", async () => {
  const bench = makeBench();
  const before = Date.now();
  await put(bench, "/v1/backup/last", { index: 7, counters: 2, ageMs: 600_000 });
  const { last } = (await readStatus(bench)) as BackupStatus;
  expect(Date.parse(last?.at ?? "") + 600_000).toSatisfy((ms: number) => before <= ms && ms <= Date.now());
});

it("an attempt to record a finished backup without a token, or with a negative index, is refused and leaves the status empty", async () => {
  const bench = makeBench();
  await expectRefusal(await put(bench, "/v1/backup/last", { index: 7, counters: 2 }, ""), "TOKEN_REQUIRED");
  expect((await put(bench, "/v1/backup/last", { index: -1, counters: 2 })).status).toBe(400);
  expect(await readStatus(bench)).toEqual({});
});

it("reports no last backup if the record was restored from another cluster", async () => {
  const bench = makeBench();
  const value = JSON.stringify({ clusterId: "another", atMs: 1, index: 7, counters: 2 });
  await bench.service.write({ operation: { kind: "setting", name: "last-backup", value } });
  expect(await readStatus(bench)).toEqual({});
});

async function send(bench: Bench, method: string, path: string): Promise<unknown> {
  return (await bench.api.request(path, { method, headers: { Authorization: `Bearer ${OPERATOR}` } })).json();
}

it("the backup status shows an unscheduled backup only while the scheduled one is overdue, and until that one runs", async () => {
  const bench = makeBench();
  const reportOneOff = () => send(bench, "POST", "/v1/backup/one-off");
  expect(await reportOneOff()).toEqual({});
  await bench.service.write({ operation: { kind: "setting", name: "backup", value: '{"due":1000}' } });
  await reportOneOff();
  expect(await readStatus(bench)).toEqual({ due: "1970-01-01T00:00:01.000Z", oneOffAt: expect.any(String) });
  const scheduled = await (await put(bench, "/v1/backup", { next: "7h" })).json();
  await reportOneOff();
  expect(await readStatus(bench)).toEqual(scheduled);
});

it("deleting the backup schedule needs a token, and keeps the record of the last backup", async () => {
  const bench = makeBench();
  const last = await (await put(bench, "/v1/backup/last", { index: 7, counters: 2 })).json();
  await put(bench, "/v1/backup", { next: "7h" });
  await expectRefusal(await bench.api.request("/v1/backup/schedule", { method: "DELETE" }), "TOKEN_REQUIRED");
  expect(await send(bench, "DELETE", "/v1/backup/schedule")).toEqual({});
  expect(await readStatus(bench)).toEqual({ last });
});

it("a report on the log shows in the status and the metrics, survives a one-off backup, and ends with a plain due time", async () => {
  const bench = makeBench();
  const readMetrics = async (): Promise<string[]> =>
    (await (await get(bench, "/metrics")).text()).match(/^raftally_backup_(?:log|self)\S+ \d/gm) ?? [];
  await bench.service.write({ operation: { kind: "setting", name: "backup", value: '{"due":1000}' } });
  const selfTest = { selfTestMs: 4_000, selfTestFailed: false };
  const report = { copiedUntil: Date.now() - 2_000_000, shippedUntil: Date.now() - 3_000_000, ...selfTest };
  await expectRefusal(await put(bench, "/v1/backup/log", report, ""), "TOKEN_REQUIRED");
  expect((await put(bench, "/v1/backup/log", report)).status).toBe(200);
  await send(bench, "POST", "/v1/backup/one-off");
  expect(await readStatus(bench)).toMatchObject({ due: "1970-01-01T00:00:01.000Z", log: selfTest });
  expect(await readMetrics()).toEqual([
    'raftally_backup_log_lag_seconds{copy="directory"} 2',
    'raftally_backup_log_lag_seconds{copy="then-log"} 3',
    "raftally_backup_self_test_seconds 4",
    "raftally_backup_self_test_failed 0",
  ]);
  await put(bench, "/v1/backup", { next: "7h" });
  expect(await readMetrics()).toEqual([]);
});

it("the newer of the stored and the polled report decides the copy's lag, even if the older one promises more", async () => {
  const bench = makeBench();
  const now = Date.now();
  const measures = await bench.service.telemetry.measures();
  const readLag = async (polled: LogCoverage, stored: LogCoverage): Promise<number | undefined> => {
    vi.spyOn(bench.service.telemetry, "measures").mockResolvedValue({ ...measures, logCoverage: polled });
    await put(bench, "/v1/backup/log", stored);
    return ((await readStatus(bench)) as BackupStatus).log?.shippedLagMs;
  };
  const older = { copiedUntil: now - 1_000, shippedUntil: now - 1_000 };
  const newer = { copiedUntil: now, shippedUntil: 0 };
  expect(await readLag(older, newer)).toBeGreaterThan(now / 2);
  expect(await readLag(newer, older)).toBeGreaterThan(now / 2);
});
