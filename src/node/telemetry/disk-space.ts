/** Polls the free space on the file system of the data directory. */

import { statfs } from "node:fs/promises";
import type { DiskSpace } from "../../service/index.ts";

const POLL_MS = 5_000;

export class DiskSpaceWatch {
  #space: DiskSpace | undefined;
  #isPolling = false;
  #timer: NodeJS.Timeout | undefined;

  /** Undefined before the first poll, and if the last poll failed. */
  get space(): DiskSpace | undefined {
    return this.#space;
  }

  /** Polls now and then every few seconds. The timer does not keep the process alive. */
  watch(directory: string): void {
    const poll = (): void => void this.#poll(directory);
    poll();
    this.#timer = setInterval(poll, POLL_MS).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #poll(directory: string): Promise<void> {
    // Skip this poll if the last one is still running. A stalled disk may never respond, and the calls would pile up.
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      this.#space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      // The free space is only informational. A failing disk is detected by the next write.
      this.#space = undefined;
    } finally {
      this.#isPolling = false;
    }
  }
}
