import { open, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const SLOW_SYNC_MS = 50;
const QUIET_MS = 5_000;
const WAIT_MS_MAX = 120_000;

/**
 * Waits until the disk has synced promptly for some seconds. After gigabytes of memory are freed, a virtual machine returns
 * them to its host every two seconds, and each round can stall its disk for 300 ms.
 */
export async function waitForIdleDisk(directory: string): Promise<void> {
  const path = join(directory, "sync-probe");
  const file = await open(path, "w");
  const deadline = performance.now() + WAIT_MS_MAX;
  try {
    for (let slowAt = performance.now(); performance.now() < Math.min(deadline, slowAt + QUIET_MS);) {
      const began = performance.now();
      await file.write("x", 0);
      await file.datasync();
      if (performance.now() - began > SLOW_SYNC_MS) slowAt = performance.now();
      await sleep(10);
    }
  } finally {
    await file.close();
    await rm(path);
  }
}
