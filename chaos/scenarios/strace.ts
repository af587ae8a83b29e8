/** Uses strace to kill the unmodified program, or to fail its system calls, at exact points. */

import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { type Harness, type PreparedScenario, waitForWrites } from "./scenario.ts";

/** Maximum time until a node reaches the system call, ms. */
const TIMEOUT_MS = 60_000;

interface Injection {
  readonly name: string;
  readonly calls: string;
  /** In the syntax of strace. */
  readonly what: "signal=SIGKILL" | "error=EIO" | "error=ENOSPC";
  /**
   * The fault hits the nth call of a thread. n is drawn from 1 to this number. One thread makes all calls for the log
   * (UV_THREADPOOL_SIZE).
   */
  readonly nthMax: number;
}

const PLAN: readonly Injection[] = [
  { name: "killed before a write", calls: "pwrite64", what: "signal=SIGKILL", nthMax: 30 },
  { name: "killed before a sync", calls: "fsync,fdatasync", what: "signal=SIGKILL", nthMax: 1 },
  { name: "a write fails", calls: "pwrite64", what: "error=EIO", nthMax: 30 },
  { name: "a sync fails", calls: "fsync,fdatasync", what: "error=EIO", nthMax: 1 },
  { name: "no room for a write", calls: "pwrite64", what: "error=ENOSPC", nthMax: 30 },
];

/** The number of faults in a run. */
export const STRACED: number = PLAN.length;

/** For `Scenario.skipReason`. */
export async function needsStrace(): Promise<string | undefined> {
  const probe = strace({ name: "", calls: "pwrite64", what: "error=EIO", nthMax: 1 }, 1_000);
  const [command = "", ...args] = [...probe, "true"];
  const { error, status } = spawnSync(command, args, { stdio: "ignore" });
  if (error !== undefined) return "needs strace";
  return status === 0 ? undefined : "needs the right to trace a child with strace";
}

/**
 * The prefix of a command that runs the program in the original process and strace as its grandchild (-D), so that
 * signals reach the program.
 */
function strace({ calls, what }: Injection, nth: number): readonly string[] {
  const inject = ["-e", `trace=${calls}`, "-e", `inject=${calls}:${what}:when=${nth}`];
  // --seccomp-bpf makes the program faster. But with it, strace 6.1 injects a signal only at the first call.
  const faster = what.startsWith("signal") ? [] : ["--seccomp-bpf"];
  return ["strace", "-D", "-f", ...faster, "-qq", "-o", "/dev/null", ...inject];
}

export async function setUpStrace(): Promise<PreparedScenario> {
  const under = new Map<string, readonly string[]>();
  const cluster = await ProcessCluster.start({
    launch: (id) => ({ under: under.get(id) ?? [], env: { UV_THREADPOOL_SIZE: "1" } }),
  });
  return { cluster, run: (harness) => injectAll(cluster, under, harness) };
}

async function injectAll(
  cluster: ProcessCluster,
  under: Map<string, readonly string[]>,
  harness: Harness,
): Promise<void> {
  const { load, faults, random, log } = harness;
  for (const injection of PLAN) {
    await waitForWrites(load, 50);
    const id = random.pick(cluster.nodes).id;
    const nth = 1 + random.below(injection.nthMax);
    await cluster.kill(id);
    under.set(id, strace(injection, nth));
    cluster.spawn(id);
    const until = performance.now() + TIMEOUT_MS;
    while (cluster.isRunning(id) && performance.now() < until) await sleep(10);
    under.delete(id);
    const ended = !cluster.isRunning(id);
    if (!ended) await cluster.kill(id);
    const { signal, exitCode } = await cluster.ended(id);
    const died = injection.what.startsWith("signal")
      ? signal === "SIGKILL"
      : exitCode === 1 || exitCode === 2;
    const detail = `${injection.name} (${injection.calls}, number ${nth} of a thread) on ${id}: ${signal ?? exitCode}`;
    if (ended && !died) throw new Error(`${id} did not stop as it should: ${detail}`);
    faults.recordInstant("strace", [id], { effective: ended && died, detail });
    log(`${ended ? "" : "crash point not reached: "}${detail}`);
    await cluster.startAll();
  }
  await waitForWrites(load, 200);
}
