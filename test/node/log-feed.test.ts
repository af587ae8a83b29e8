import { describe, expect, it } from "vitest";
import type { Totals } from "../../src/state-machine/index.ts";
import { led } from "./membership-kit.ts";

const MIB = 2 ** 20;
const DAY_MS = 86_400_000;
const TOTALS = { digest: 0, time: 0 } as Totals;

describe("the log that a node retains for a backup schedule", () => {
  it("is given up a day after the last request", () => {
    const [cluster, { reducer }] = led(1);
    expect(reducer.retention).toBeUndefined();
    reducer.readLog({ after: undefined }, TOTALS, cluster.nowMs);
    reducer.step({ kind: "tick" }, cluster.nowMs + DAY_MS - 1);
    expect(reducer.retention).toEqual({ from: 0, bytesMax: 256 * MIB });
    reducer.step({ kind: "tick" }, cluster.nowMs + DAY_MS);
    expect(reducer.retention).toBeUndefined();
  });

  it.each([
    [100, 36],
    [60, 0],
  ])("with %i MiB free and a reserve of 64 MiB, is limited to %i MiB", (freeMib, retainedMib) => {
    const [cluster, { reducer }] = led(1);
    reducer.readLog({ after: undefined }, TOTALS, cluster.nowMs);
    const files = {
      databaseBytes: 0,
      snapshotBytes: 0,
      pendingCheckpointBytes: 0,
      reusableBytes: 0,
      freePageBytes: 0,
    };
    const space = {
      ...files,
      freeBytes: freeMib * MIB,
      totalBytes: 1_000 * MIB,
      storedIndex: reducer.status().applied,
    };
    reducer.step({ kind: "diskSpace", space }, cluster.nowMs);
    expect(reducer.retention?.bytesMax).toBe(retainedMib * MIB);
  });
});
