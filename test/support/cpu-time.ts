import { readFileSync } from "node:fs";

/** Linux reports times in /proc in this unit (USER_HZ). */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of this process and, on Linux, of its descendants that have exited. */
export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1e6;
  if (process.platform !== "linux") return own;
  const stat = readFileSync("/proc/self/stat", "utf8");
  // The fields after the command's name begin with number 3 of proc(5). Numbers 16 and 17 are cutime and cstime.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return own + (Number(fields[16 - 3]) + Number(fields[17 - 3])) / TICKS_PER_SECOND;
}
