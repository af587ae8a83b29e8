/** Polls the free space on the file system of the data directory. */

import { statfs } from "node:fs/promises";
import type { DiskSpace } from "../../service/index.ts";

/** How often it is measured, ms. */
const POLL_MS = 5_000;

export class DiskSpaceWatch {
  #space: DiskSpace | undefined;
  #isPolling = false;
  #timer: NodeJS.Timeout | undefined;

  /** Undefined until it has been measured, or if that fails. */
  get space(): DiskSpace | undefined {
    return this.#space;
  }

  /** Measures at once and every few seconds. Does not keep the process alive. */
  watch(directory: string): void {
    const poll = (): void => void this.#poll(directory);
    poll();
    this.#timer = setInterval(poll, POLL_MS).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #poll(directory: string): Promise<void> {
    // A disk that hangs may never answer: further calls would only pile up.
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      this.#space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      // Only information: a disk that fails shows at the next write.
      this.#space = undefined;
    } finally {
      this.#isPolling = false;
    }
  }
}
