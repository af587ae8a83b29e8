/** Finds the nodes that have exceeded their memory limit, for which the kernel would have killed them in a container. */

import { readFileSync } from "node:fs";
import type { ProcessCluster } from "../../chaos/index.ts";

/** The highest resident memory of a process so far, in MiB; 0 if the process has ended (proc_pid_status(5)). */
export function peakMb(pid: number | undefined): number {
  try {
    return Number(/^VmHWM:\s*(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1_024;
  } catch {
    return 0;
  }
}

/**
 * Resident memory includes the pages of Node.js itself, so this is stricter than a container, which can drop them.
 * @throws {Error} if a running node has exceeded the limit at any time
 */
export function checkMemoryLimit(cluster: ProcessCluster, limitMb: number): void {
  for (const { id } of cluster.nodes.filter((node) => cluster.isRunning(node.id))) {
    const usedMb = peakMb(cluster.pid(id));
    if (usedMb > limitMb) throw new Error(`${id} has used ${Math.ceil(usedMb)} of ${limitMb} MiB`);
  }
}
