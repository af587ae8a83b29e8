/** Counts the application's calls, and divides its own and the servers' CPU time by them. */

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Figures } from "../types.ts";
import type { Job } from "./job.ts";

/** Linux reports CPU time in hundredths of a second. */
const TICK_US = 10_000;

/** Includes all threads, and children that have exited, such as Redis's rewrites of its log. */
function processCpuUs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const afterName = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  // utime, stime, cutime and cstime: fields 14 to 17 in proc(5).
  return afterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * TICK_US, 0);
}

export class Meter {
  /** Completed calls, including those of the warm-up. */
  calls = 0;
  isMeasuring = false;

  /** Waits for the warm-up, and then for the measured time. */
  async measure({ serverPids, warmupSeconds, seconds }: Job): Promise<Figures> {
    const serversUs = (): number => serverPids.reduce((sum, pid) => sum + processCpuUs(pid), 0);
    await sleep(warmupSeconds * 1_000);
    const before = {
      serversUs: serversUs(),
      own: process.cpuUsage(),
      calls: this.calls,
      ms: performance.now(),
    };
    this.isMeasuring = true;
    await sleep(seconds * 1_000);
    this.isMeasuring = false;
    const { user, system } = process.cpuUsage(before.own);
    const calls = this.calls - before.calls;
    if (calls === 0) throw new Error("no call completed in the measured time");
    return {
      rate: (calls * 1_000) / (performance.now() - before.ms),
      appCost: (user + system) / calls,
      clusterCost: (serversUs() - before.serversUs) / calls,
    };
  }
}
