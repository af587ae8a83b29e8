/** Counts the application's calls, and divides its own and the servers' CPU time by them. */

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Figures } from "../types.ts";
import type { Job } from "./job.ts";

/** Linux reports CPU time in hundredths of a second. */
const TICK_US = 10_000;

/** Returns the fields of /proc/PID/stat from the third on (see proc(5)), or nothing if the process has exited. */
function readStat(pid: string): readonly string[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  } catch {
    return [];
  }
}

/** Includes all threads and children, such as PostgreSQL's backends and Redis's rewrites of its log. */
function serversCpuUs(serverPids: readonly number[]): number {
  let us = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const fields = readStat(pid);
    const parent = Number(fields[1]);
    if (!serverPids.includes(Number(pid)) && !serverPids.includes(parent)) continue;
    // utime, stime, cutime and cstime
    for (const ticks of fields.slice(11, 15)) us += Number(ticks) * TICK_US;
  }
  return us;
}

export class Meter {
  /** Completed calls, including those of the warm-up. */
  calls = 0;
  isMeasuring = false;

  /** Waits for the warm-up, and then for the measured time. */
  async measure({ serverPids, warmupSeconds, seconds }: Job): Promise<Figures> {
    await sleep(warmupSeconds * 1_000);
    const before = {
      serversUs: serversCpuUs(serverPids),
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
      clusterCost: (serversCpuUs(serverPids) - before.serversUs) / calls,
    };
  }
}
