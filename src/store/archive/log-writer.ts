/** Appends frames to the archived log. A frame is durable when its append resolves. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Disk, type DiskFile, realDisk } from "../disk.ts";
import { formatLogName } from "./file-names.ts";
import { listLogNames } from "./listing.ts";
import { advanceEnd, decodeLog, encodeStart, type LogEnd, type LogStart } from "./log-format.ts";

/** Only the owner may read the log, like a backup, because it has the secrets of webhooks. */
const FILE_MODE = 0o600;

interface OpenFile {
  readonly createdAt: number;
  readonly handle: DiskFile;
  bytes: number;
  end: LogEnd;
}

/** The caller must hold the directory's lock, and must not overlap calls. After a rejection, it may repeat the call. */
export class LogWriter {
  readonly #folder: string;
  readonly #disk: Disk;
  #file: OpenFile | undefined;
  #lastCreatedAt = 0;

  private constructor(folder: string, disk: Disk) {
    this.#folder = folder;
    this.#disk = disk;
  }

  /** Finishes any file that a killed schedule has left open, without its torn tail. */
  static async open(folder: string, disk: Disk = realDisk): Promise<LogWriter> {
    const writer = new LogWriter(folder, disk);
    for (const { path, createdAt, end } of listLogNames(folder)) {
      writer.#lastCreatedAt = createdAt;
      if (end !== undefined) continue;
      const content = decodeLog(readFileSync(path), path);
      if (content === undefined) await disk.remove(path);
      else {
        const handle = await disk.open(path);
        writer.#file = { createdAt, handle, bytes: content.intactBytes, end: content.end };
        await writer.finish();
      }
    }
    return writer;
  }

  /** The size of the open file; 0 if there is none. */
  get bytes(): number {
    return this.#file?.bytes ?? 0;
  }

  /**
   * @param after - the position before the frame, which becomes the header if no file is open.
   * @param frame - the result of `encodeFrame` for `end`.
   */
  async append(after: LogStart, frame: Uint8Array, end: LogEnd): Promise<void> {
    this.#file ??= await this.#create(after);
    const file = this.#file;
    await file.handle.write(frame, file.bytes);
    await file.handle.sync();
    file.bytes += frame.length;
    file.end = advanceEnd(file.end, end);
  }

  /** Gives the open file its final name. The next append begins a new file. */
  async finish(): Promise<void> {
    if (this.#file === undefined) return;
    const { createdAt, handle, bytes, end } = this.#file;
    // A failed append may have left a part of its frame.
    await handle.truncate(bytes);
    await handle.sync();
    await this.#disk.rename(this.#path(createdAt), this.#path(createdAt, end));
    this.#file = undefined;
    await handle.close();
    await this.#disk.syncDirectory(this.#folder);
  }

  /** Returns true if the open file has lost its name. Appends to it would still succeed, so the next one begins a new file. */
  async closeIfDeleted(): Promise<boolean> {
    const file = this.#file;
    if (file === undefined || (await this.#disk.size(this.#path(file.createdAt))) !== undefined) return false;
    this.#file = undefined;
    // On NFS, closing a file that another machine has deleted can fail.
    await file.handle.close().catch(() => undefined);
    return true;
  }

  #path(createdAt: number, end?: LogEnd): string {
    return join(this.#folder, formatLogName({ createdAt, end }));
  }

  async #create(start: LogStart): Promise<OpenFile> {
    // Names must sort in the order of the log, even if this machine's clock goes back.
    const createdAt = Math.max(Date.now(), this.#lastCreatedAt + 1);
    this.#lastCreatedAt = createdAt;
    const header = encodeStart(start);
    const handle = await this.#disk.create(this.#path(createdAt), FILE_MODE);
    try {
      await handle.write(header, 0);
      await this.#disk.syncDirectory(this.#folder);
    } catch (error) {
      await handle.close();
      await this.#disk.remove(this.#path(createdAt));
      throw error;
    }
    return {
      createdAt,
      handle,
      bytes: header.length,
      end: { index: start.index, chain: start.chain, time: 0 },
    };
  }
}
