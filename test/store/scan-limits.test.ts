import { expect, it } from "vitest";
import { SHORT_SCAN_MS, watchLimits } from "../../src/store/state/scan-limits.ts";

function begin(ms: number) {
  const machine = { now: 500, wal: 16, free: 400 };
  const environment = {
    nowMs: () => machine.now,
    walBytes: () => machine.wal,
    spareBytes: () => machine.free,
  };
  return { machine, whyStop: watchLimits({ ms, isConfigured: true }, environment) };
}

it("a query that scans state.db is stopped at its time limit, with a message that names --scan-timeout", () => {
  const { machine, whyStop } = begin(30_000);
  machine.now += 29_999;
  expect(whyStop()).toBeUndefined();
  machine.now += 1;
  expect(whyStop()).toContain("--scan-timeout");
});

it("a long query that scans state.db is stopped once SQLite's WAL has grown by more than a quarter of the spare disk space", () => {
  const { machine, whyStop } = begin(30_000);
  machine.now += SHORT_SCAN_MS;
  expect(whyStop()).toBeUndefined();
  Object.assign(machine, { now: 5_000, wal: 116, free: 300 });
  expect(whyStop()).toBeUndefined();
  Object.assign(machine, { now: 6_000, wal: 117 });
  expect(whyStop()).toBeMessage("scan fills the disk");
});
