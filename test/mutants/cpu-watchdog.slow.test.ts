import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { describe, expect, it } from "vitest";

const WATCHDOG = join(import.meta.dirname, "cpu-watchdog.ts");

function runWatched(work: string): Promise<unknown[]> {
  const script = `
    const beginStep = require(${JSON.stringify(WATCHDOG)}).startCpuWatchdog(1);
    const spin = (seconds) => { for (const from = process.cpuUsage(); process.cpuUsage(from).user < seconds * 1e6; ); };
    ${work}`;
  return once(spawn(process.execPath, ["--eval", script], { stdio: "inherit" }), "exit");
}

describe.concurrent("the mutants' watchdog, with a limit of 1 s", () => {
  it("kills a step that spins", async () => {
    expect(await runWatched("beginStep(); for (;;);")).toEqual([null, "SIGKILL"]);
  });

  it("spares a step that gets no CPU time for longer than the limit", async () => {
    const block = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000)";
    expect(await runWatched(`beginStep(); ${block};`)).toEqual([0, null]);
  });

  it("spares short steps that together exceed the limit", async () => {
    expect(await runWatched("for (let n = 0; n < 15; n++) { beginStep(); spin(0.1); }")).toEqual([0, null]);
  });
});
