/** Polls the free space on the file system of the data directory. */

import { statfs } from "node:fs/promises";
import type { DiskSpace } from "../../service/index.ts";

/** How often it is measured, ms. */
const SPACE_MS = 5_000;

export class DiskSpaceWatch {
  #space: DiskSpace | undefined;
  #isAsking = false;
  #timer: NodeJS.Timeout | undefined;

  /** Undefined until it has been measured, or if that fails. */
  get space(): DiskSpace | undefined {
    return this.#space;
  }

  /** Measures at once and every few seconds. Does not keep the process alive. */
  watch(directory: string): void {
    const look = (): void => void this.#look(directory);
    look();
    this.#timer = setInterval(look, SPACE_MS).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #look(directory: string): Promise<void> {
    // A disk that hangs may never answer: further calls would only pile up.
    if (this.#isAsking) return;
    this.#isAsking = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      this.#space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      // Only information: a disk that fails shows at the next write.
      this.#space = undefined;
    } finally {
      this.#isAsking = false;
    }
  }
}
