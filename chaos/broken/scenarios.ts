/** Scenarios in which disks and machines fail, not only processes. */

import type { Act, Scenario } from "../scenario.ts";
import { FAILING_DISKS, failingDisks } from "./failing-disk.ts";
import { FULL_DISKS, needsSmallDisk, stageFullDisks } from "./full-disk.ts";
import { KILL_POINTS, stageKillPoints } from "./kill-points.ts";
import { KILLED_SYSCALLS, killSyscalls, restlessMachines } from "./kill-syscalls.ts";
import { Machines, needsShim } from "./machines.ts";
import { losePower, mixedMachines, POWER_LOSSES } from "./power-loss.ts";
import { SLOW_DISKS, slowDisks } from "./slow-disk.ts";
import { needsStrace, STRACED, stageStrace } from "./strace.ts";

/** A scenario whose nodes run with the shim. */
function shimmed(
  run: (machines: Machines, act: Act) => Promise<void>,
  start: () => Promise<Machines> = () => Machines.start(),
): Pick<Scenario, "harmless" | "lacks" | "stage"> {
  return {
    harmless: false,
    lacks: needsShim,
    stage: async () => {
      const machines = await start();
      return { cluster: machines.staged, run: (act) => run(machines, act) };
    },
  };
}

export const BROKEN_MACHINES: readonly Scenario[] = [
  {
    name: "power-loss",
    about:
      "cuts the power of all nodes at least six times, even during recovery, which discards unsynced writes",
    needs: { "power-loss": POWER_LOSSES },
    ...shimmed((machines, act) => losePower(machines, act), mixedMachines),
  },
  {
    name: "kill-points",
    about: "kills a leader and a follower at each of 14 exact points of their work, and restarts them",
    harmless: false,
    needs: { "kill-point": KILL_POINTS },
    stage: stageKillPoints,
  },
  {
    name: "kill-syscalls",
    about:
      "kills a node between two system calls, such as a write and its sync, and cuts its power half of the time",
    needs: { "kill-point": KILLED_SYSCALLS },
    ...shimmed((machines, act) => killSyscalls(machines, act), restlessMachines),
  },
  {
    name: "slow-disk",
    about: "delays the syncs of a follower, the leader and all nodes by 30 ms to 2 s",
    needs: { "slow-disk": SLOW_DISKS },
    ...shimmed(slowDisks),
  },
  {
    name: "failing-disk",
    about: "makes a sync fail with EIO, cuts the power when the node has exited, and restarts the node",
    needs: { "failing-disk": FAILING_DISKS },
    ...shimmed(failingDisks),
  },
  {
    name: "disk-full",
    about: "fills the disks of a follower, the leader and all nodes; writes must resume when space is freed",
    harmless: false,
    lacks: needsSmallDisk,
    needs: { "disk-full": FULL_DISKS },
    stage: stageFullDisks,
  },
  {
    name: "strace",
    about: "uses strace to kill a node before its nth write or sync, or to fail that call with EIO or ENOSPC",
    harmless: false,
    lacks: needsStrace,
    needs: { strace: STRACED },
    stage: stageStrace,
  },
];
