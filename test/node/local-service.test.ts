import { expect, it } from "vitest";
import { LocalService } from "../../src/node/local-service.ts";
import { diskCheck } from "../../src/node/readiness.ts";

const ROOM = {
  freeBytes: 50e9,
  totalBytes: 100e9,
  reusableBytes: 0,
  databaseBytes: 0,
  freePageBytes: 0,
  reserveBytes: 1e9,
  level: "ok",
} as const;

it.each([
  ["passes and reports the free space of a half-empty disk", "room", 0, ROOM, true, ["46.6 GiB", "93.1 GiB"]],
  [
    "passes and reports the free space of a disk that is under a tenth free",
    "little room",
    0,
    { ...ROOM, freeBytes: 9e9 },
    true,
    ["8.4 GiB", "93.1 GiB"],
  ],
  [
    "passes but reports low disk space",
    "low",
    0,
    { ...ROOM, freeBytes: 4e6, level: "low" as const },
    true,
    ["4 MiB", "93.1 GiB"],
  ],
  [
    "passes but reports a full disk",
    "full",
    0,
    { ...ROOM, freeBytes: 4e5, level: "full" as const },
    true,
    ["391 KiB", "93.1 GiB"],
  ],
  ["passes if the free space is unknown", "unknown", 0, undefined, true, []],
  ["passes while a write has been pending for only 1 s", "room", 1_000, ROOM, true, ["46.6 GiB", "93.1 GiB"]],
  ["fails once a write has been pending for 2.3 s", "stalled", 2_340, ROOM, false, ["2.3 s"]],
])("the disk health check %s", (_, state, writeAgeMs, diskSpace, ok, values) => {
  const detail = expect.toBeMessage(`disk check: ${state}`, ...values);
  expect(diskCheck({ writeAgeMs, diskSpace })).toEqual({ name: "disk", ok, detail });
});

/** A node that takes part, and has not caught up until `ageMs` says something. */
function runningNode(ageMs: () => number | undefined) {
  const member = { id: "n1", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };
  const service = new LocalService({ id: "n1", clusterId: "c", members: [member], version: "1" });
  const asked: unknown[] = [];
  const run = () =>
    service.run({
      reducer: {
        status: () => ({ role: "learner", term: 1, last: 0, committed: 0, applied: 0, durable: 0 }),
        ageMs,
      },
      driver: { isClosed: false, feed: (event: unknown) => asked.push(event) },
      store: { recovered: { entries: [] }, diskBytes: async () => 0, logWritten: () => ({}) },
      transport: { sentToPeers: () => new Map() },
      tickMs: 10,
      totals: {},
      digests: [],
    } as never);
  return { service, asked, run };
}

it("a stale read of the settings fails with NO_LEADER until a new node has caught up, because its empty state has no access rules", async () => {
  let ageMs: number | undefined;
  const { service, asked, run } = runningNode(() => ageMs);
  run();
  const refusal = await service.read({ kind: "settings" }, "stale");
  expect([refusal, asked]).toMatchObject([{ code: "NO_LEADER" }, []]);
  ageMs = 5;
  void service.read({ kind: "settings" }, "stale");
  expect(asked).toHaveLength(1);
  service.telemetry.close();
});

it("turns a stale read of the settings into a linearizable read in a newly bootstrapped cluster", () => {
  const { service, asked, run } = runningNode(() => undefined);
  service.begin({ state: "forming", incarnation: "0", clusterId: "c" });
  run();
  void service.read({ kind: "settings" }, "stale");
  expect(asked).toMatchObject([{ kind: "read", consistency: "linearizable" }]);
  service.telemetry.close();
});
