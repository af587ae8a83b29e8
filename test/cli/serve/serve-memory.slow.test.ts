import { execFileSync } from "node:child_process";
import { describe, expect, it } from "vitest";
import { heapLimits, NODE_FLAGS } from "../../../src/base/index.ts";
import { memoryArgs } from "../../../src/cli/local/nodes.ts";
import { planMemory } from "../../../src/cli/serve/memory.ts";

const MIB = 2 ** 20;
const DEFAULTS = { memoryMb: undefined, cacheMb: undefined, httpThreads: 1 };
const AMPLE = planMemory(DEFAULTS, 4_096 * MIB);
const LATER_FLAGS = [...AMPLE.frontEndFlags, ...AMPLE.workerFlags];

/**
 * Makes objects that live on until the space for young ones has grown as far as it may; its size in MiB, the median of
 * many looks: for moments V8 goes beyond what it may (a thread of 8 MiB was seen at 24, in one look of eight above 8).
 */
const FILL = `
  const fill = () => {
    let kept = [];
    const sizes = [];
    for (let made = 0; made < 4_000_000; made++) {
      kept.push({ made, more: [made] });
      if (kept.length > 400_000) kept = kept.slice(300_000);
      if (made < 2_000_000 || made % 5_000 > 0) continue;
      const space = require("node:v8").getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
      sizes.push(space.space_size / 2 ** 20);
    }
    return sizes.sort((a, b) => a - b)[sizes.length / 2];
  };`;

/** The sizes of the space for young objects, in MiB: the main thread's and that of a thread that begins later. */
function youngSpaces(
  flags: readonly string[],
  resourceLimits = {},
): { readonly main: number; readonly thread: number } {
  const program = `
    const { Worker } = require("node:worker_threads");
    ${FILL}
    const source = ${JSON.stringify(`${FILL} require("node:worker_threads").parentPort.postMessage(fill());`)};
    const run = () => {
      const worker = new Worker(source, { eval: true, resourceLimits: ${JSON.stringify(resourceLimits)} });
      worker.once("message", (thread) => console.log(JSON.stringify({ main: fill(), thread })));
    };
    for (const flag of ${JSON.stringify(flags)}) require("node:v8").setFlagsFromString(flag);
    run();`;
  // A running node has pretenuring off too. With it, V8 14 moves these objects to the old generation before the young one has grown.
  const args = [...NODE_FLAGS, "--no-allocation-site-pretenuring", "-e", program];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: "utf8" })) as {
    readonly main: number;
    readonly thread: number;
  };
}

describe("the V8 heap of a node", () => {
  it("has a large young generation in the HTTP thread, and a small one in the other threads", () => {
    const frontEnd = youngSpaces(AMPLE.frontEndFlags);
    expect(frontEnd.thread).toBeGreaterThan(16);
    expect(frontEnd.thread).toBeLessThanOrEqual(64);
    expect(frontEnd.main).toBeLessThanOrEqual(16);
    expect(youngSpaces(LATER_FLAGS, heapLimits()).thread).toBeLessThanOrEqual(8);
  });

  it("lets a later thread ask for a larger young generation", () => {
    const { thread } = youngSpaces(LATER_FLAGS, heapLimits(16));
    expect(thread).toBeGreaterThan(8);
    expect(thread).toBeLessThanOrEqual(32);
  });
});

describe("a node's memory limit", () => {
  it.each([
    [384, 33, 17],
    [512, 52, 26],
    [1_024, 128, 64],
    [8_192, 128, 64],
  ])("of %i MiB gives a counter cache of %i MiB and a log cache of %i MiB", (limit, cache, log) => {
    const { cacheBytes, raft, warning } = planMemory(DEFAULTS, limit * MIB);
    expect([cacheBytes, raft.cachedBytesMax].map((bytes) => Math.round(bytes / MIB))).toEqual([cache, log]);
    expect(warning).toBeUndefined();
  });

  it.each([
    [512, 3.3],
    [1_024, 20],
  ])(
    "of %i MiB caps the log entries in transit to a follower and to the state machine at %d MiB in total",
    (limit, transit) => {
      const { raft, settings } = planMemory(DEFAULTS, limit * MIB);
      expect((raft.inflightBytesMax + settings.applyBytesMax) / MIB).toBeCloseTo(transit, 1);
    },
  );

  it("is replaced by --memory-mb if that is given, and --cache-mb replaces the cache size derived from the limit", () => {
    expect(planMemory({ ...DEFAULTS, memoryMb: 512 }, 256 * MIB)).toEqual(planMemory(DEFAULTS, 512 * MIB));
    expect(planMemory({ ...DEFAULTS, cacheMb: 24 }, 384 * MIB)).toMatchObject({
      cacheBytes: 24 * MIB,
      warning: undefined,
    });
  });

  it("of 1024 MiB gives each of two HTTP threads a V8 semi-space of 16 MiB", () => {
    expect(planMemory({ ...DEFAULTS, httpThreads: 2 }, 1_024 * MIB).frontEndFlags).toEqual([
      "--max-semi-space-size=16",
    ]);
  });

  it("causes a warning if it is below the minimum, or too low for --cache-mb", () => {
    expect(planMemory(DEFAULTS, 383 * MIB).warning).toBeMessage(
      "memory: below the minimum",
      "383 MiB",
      "384 MiB",
    );
    expect(planMemory({ ...DEFAULTS, cacheMb: 400 }, 512 * MIB).warning).toBeMessage(
      "memory: cache",
      "512 MiB",
    );
  });

  it("is 309 MiB for each of the three nodes of a local cluster that has 1024 MiB in total", () => {
    expect(memoryArgs(3, 1_024 * MIB)).toEqual(["--memory-mb", "309"]);
  });
});
