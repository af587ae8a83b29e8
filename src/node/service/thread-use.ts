import { performance } from "node:perf_hooks";
import type { ThreadUse } from "./telemetry.ts";

export function threadUse(): ThreadUse {
  const activeSeconds = performance.eventLoopUtilization().active / 1_000;
  const { user, system } = process.threadCpuUsage();
  return { activeSeconds, cpuSeconds: (user + system) / 1e6 };
}
