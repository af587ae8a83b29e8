/** Limits the CPU time of processes with one cgroup each, as a container runtime does. Needs Linux and root. */

import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = "/sys/fs/cgroup";
/** The default of Linux, Docker and Kubernetes. */
const PERIOD_US = 100_000;
/** Linux accepts no quota below 1 ms. */
export const PERCENT_MIN = 1;
const REMOVAL = { attempts: 200, intervalMs: 10 } as const;

export class CpuLimit {
  readonly #isVersion2: boolean = existsSync(join(ROOT, "cgroup.controllers"));
  readonly #groups: string[] = [];

  /** The processes stay unlimited until {@link set}. @throws {Error} if this process cannot create a cgroup */
  add(pids: readonly number[]): void {
    const control = join(ROOT, "cgroup.subtree_control");
    if (this.#isVersion2 && !readFileSync(control, "utf8").split(/\s/).includes("cpu"))
      writeFileSync(control, "+cpu");
    for (const pid of pids) {
      const group = join(ROOT, this.#isVersion2 ? "" : "cpu", `raftally-bench-${pid}`);
      mkdirSync(group);
      this.#groups.push(group);
      // With the highest weight, a busy generator cannot keep a process from using its quota.
      writeFileSync(
        join(group, this.#isVersion2 ? "cpu.weight" : "cpu.shares"),
        this.#isVersion2 ? "10000" : "102400",
      );
      writeFileSync(join(group, "cgroup.procs"), `${pid}`);
    }
  }

  /** @param percent of one core, for each process; undefined lifts the limit */
  set(percent: number | undefined): void {
    const quotaUs = percent === undefined ? undefined : Math.round((PERIOD_US * percent) / 100);
    for (const group of this.#groups) {
      if (this.#isVersion2) writeFileSync(join(group, "cpu.max"), `${quotaUs ?? "max"} ${PERIOD_US}`);
      else writeFileSync(join(group, "cpu.cfs_quota_us"), `${quotaUs ?? -1}`);
    }
  }

  /** Removes the cgroups of processes that have been stopped or killed. It blocks, so that an exit handler can call it. */
  remove(): void {
    this.set(undefined);
    for (const group of this.#groups.splice(0)) {
      for (let attempt = 1; existsSync(group); attempt++) {
        try {
          rmdirSync(group);
        } catch (error) {
          if (attempt === REMOVAL.attempts) throw error;
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVAL.intervalMs);
        }
      }
    }
  }
}
