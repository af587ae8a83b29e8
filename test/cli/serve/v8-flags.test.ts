import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { NODE_FLAGS } from "../../../src/base/index.ts";
import { planMemory } from "../../../src/cli/serve/memory.ts";

const DEFAULTS = { memoryMb: undefined, cacheMb: undefined, httpThreads: 1 };
const LIMIT_BYTES = 2 ** 32;

it("a node sets only flags that this V8 version knows", () => {
  const known = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });
  const { frontEndFlags, workerFlags, collectorFlags } = planMemory(DEFAULTS, LIMIT_BYTES);
  for (const flag of [...NODE_FLAGS, ...frontEndFlags, ...workerFlags, ...collectorFlags])
    expect(known).toContain(`${flag.replace(/^--no-/, "--").replace(/=.*/, "")} (`);
});

it.each([
  [22, "sets", "12.4.254.21-node.27"],
  [24, "sets", "13.6.233.17-node.66"],
  [25, "omits", "14.1.146.11-node.25"],
  [26, "omits", "14.6.202.34-node.59"],
])("on Node.js %i, a node %s the flag that frees streamed buffers early", (_, action, v8Version) => {
  const { collectorFlags } = planMemory(DEFAULTS, LIMIT_BYTES, v8Version);
  expect(collectorFlags.includes("--scavenger-max-new-space-capacity-mb=2")).toBe(action === "sets");
});
