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
