/** The recorded duration of each job. The numbers only balance and order the work, so an outdated one does no harm. */

import { readFileSync, writeFileSync } from "node:fs";
import type { Job } from "./jobs.ts";

export interface Duration {
  readonly seconds: number;
  /** Includes the job's child processes. */
  readonly cpuSeconds: number;
}

const FILE = new URL("durations.tsv", import.meta.url);

export function readDurations(): ReadonlyMap<Job, Duration> {
  const rows = readFileSync(FILE, "utf8").matchAll(/^([\d.]+)\t([\d.]+)\t(.+)$/gm);
  return new Map(
    [...rows].map(([, seconds, cpu, job = ""]) => [
      job,
      { seconds: Number(seconds), cpuSeconds: Number(cpu) },
    ]),
  );
}

/** Replaces the durations that were measured, and drops those of jobs that are not in `jobs`. */
export function saveDurations(jobs: readonly Job[], measured: ReadonlyMap<Job, Duration>): void {
  const recorded = readDurations();
  const rows = jobs.toSorted().flatMap((job) => {
    const duration = measured.get(job) ?? recorded.get(job);
    return duration === undefined
      ? []
      : [`${duration.seconds.toFixed(1)}\t${duration.cpuSeconds.toFixed(1)}\t${job}\n`];
  });
  writeFileSync(FILE, `seconds\tCPU seconds\tjob\n${rows.join("")}`);
}
