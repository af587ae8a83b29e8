/** How busy the calling thread is. */

import { performance } from "node:perf_hooks";
import type { ThreadUse } from "./telemetry.ts";

export function threadUse(): ThreadUse {
  const activeSeconds = performance.eventLoopUtilization().active / 1_000;
  // Older versions of Node.js cannot measure a thread's CPU time.
  if (!("threadCpuUsage" in process)) return { activeSeconds, cpuSeconds: undefined };
  const { user, system } = process.threadCpuUsage();
  return { activeSeconds, cpuSeconds: (user + system) / 1e6 };
}
