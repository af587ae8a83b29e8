/** Divides the space in a schedule's directory. Full backups come first, because a volume may have been sized without the log. */

import { rm, stat } from "node:fs/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { formatBytes } from "../../base/index.ts";
import type { NodeClient } from "../../client/index.ts";
import { inspectLog, type LogFile, listLogNames, listStoredBackups } from "../../store/index.ts";
import type { Output } from "../output.ts";
import type { LogHistory } from "./log-history.ts";
import {
  type Inventory,
  listExpired,
  listLogsBefore,
  listOutdated,
  listSurplus,
  type Retention,
  type StoredFile,
  selectOwn,
} from "./pruning.ts";
import { COPIES, fetchDisk, hasSameFreeSpace, measureDisk } from "./space.ts";

/** The log leaves this much of the volume free, for other programs and for its own growth during a backup. */
const MARGIN = { share: 0.05, bytesMax: 1_073_741_824 } as const;
/** The test restore takes a snapshot, which must leave 2 MiB and up to 16 MiB more free. The rest is for its small files. */
const TEST_SPARE_BYTES = { fixed: 3_145_728, copyMax: 16_777_216 } as const;
/** The listing lets the log be copied after reading this many headers. */
const HEADERS_PER_TURN = 200;

interface VolumeOptions extends Retention {
  readonly folder: string;
  readonly history: LogHistory;
  readonly output: Output;
  readonly isUnsent: (file: StoredFile) => boolean;
}

async function sumSizes(files: readonly StoredFile[]): Promise<number> {
  let bytes = 0;
  for (const { path } of files) bytes += (await stat(path).catch(() => undefined))?.size ?? 0;
  return bytes;
}

/** An unknown figure is NaN, which fails every comparison. Nothing is then deleted or refused. */
export class BackupVolume {
  readonly #options: VolumeOptions;
  /** The free space that each node on this volume needs: its reserve, and the copies of a backup. */
  readonly #neighbors: Map<string, number> = new Map();
  #stateBytes = 0;
  /** The log from this index on is deleted only to make room for a backup, because a restore or the next self-test needs it. */
  #neededFrom: number;
  /** How much the log may grow until the running backup is saved; undefined between backups. */
  #budgetBytes: number | undefined;

  constructor(options: VolumeOptions) {
    this.#options = options;
    this.#neededFrom = options.history.backup?.index ?? 0;
  }

  /** Learns the size of the state, and which nodes share this volume. */
  async inspectNodes(nodes: readonly NodeClient[], stop: AbortSignal): Promise<void> {
    const { folder } = this.#options;
    const { totalBytes } = await measureDisk(folder);
    const sizes = await Promise.all(
      nodes.map(async (node) => {
        const disk = await fetchDisk(node, stop);
        if (disk.totalBytes === totalBytes && !Number.isNaN(disk.neededBytes)) {
          const isNeighbor = this.#neighbors.has(node.url) || (await hasSameFreeSpace(node, folder, stop));
          if (isNeighbor) this.#neighbors.set(node.url, disk.neededBytes);
        }
        return disk.stateBytes || 0;
      }),
    );
    this.#stateBytes = Math.max(...sizes) || this.#stateBytes;
  }

  /** @throws {Error} (rejects) if a frame of this size does not fit, even without the log before the latest backup. */
  async reserveFrame(bytes: number): Promise<void> {
    if (this.#budgetBytes !== undefined) {
      if (bytes > this.#budgetBytes) throw new Error("the running backup needs the free disk space");
      this.#budgetBytes -= bytes;
      return;
    }
    const { freeBytes, marginBytes } = await this.#measure();
    const floorBytes = Math.max(0, ...this.#neighbors.values()) + marginBytes;
    if (!(freeBytes < floorBytes + bytes)) return;
    // The extra room saves listing the directory for every frame.
    await this.#deleteOldFiles(await this.#listOwn(), floorBytes + bytes + marginBytes / 2);
    if ((await this.#measure()).freeBytes < floorBytes + bytes)
      throw new Error(`the disk is too full, and ${formatBytes(floorBytes)} must stay free`);
  }

  /**
   * Makes room for a backup and its test, and keeps the log from using it until {@link endBackup}.
   * @param isClusterUp - the log since the latest backup is given up only for a backup that is likely to succeed.
   */
  async beginBackup(isClusterUp: boolean): Promise<void> {
    const own = await this.#listOwn();
    const lastBytes = own.backups.at(-1)?.manifest.bytes ?? 0;
    const copyBytes = this.#stateBytes || lastBytes;
    const spareBytes = TEST_SPARE_BYTES.fixed + Math.min(copyBytes, TEST_SPARE_BYTES.copyMax);
    const neededBytes = Math.max(COPIES * copyBytes + spareBytes, ...this.#neighbors.values());
    const oldLogs = listLogsBefore(own, this.#neededFrom);
    await this.#deleteOldFiles(own, neededBytes + (await this.#measure()).marginBytes);
    await this.#deleteUntil(listSurplus(own, this.#options.keep), neededBytes);
    const recentLogs = own.logs.filter((file) => !oldLogs.includes(file));
    const { freeBytes } = await this.#measure();
    // The estimate is generous, so a backup like the last one may fit in less.
    const leastBytes = Math.max(COPIES * lastBytes, ...this.#neighbors.values());
    if (isClusterUp && freeBytes < neededBytes && freeBytes + (await sumSizes(recentLogs)) >= leastBytes)
      await this.#deleteUntil(recentLogs, neededBytes);
    this.#budgetBytes = (await this.#measure()).freeBytes - neededBytes;
  }

  endBackup(): void {
    this.#budgetBytes = undefined;
  }

  /** Call this after the self-test of the backup at `latestIndex`. Unless the test has passed, no file expires. */
  async prune(latestIndex: number, hasPassed: boolean): Promise<void> {
    this.#neededFrom = latestIndex;
    if (!hasPassed) return;
    const own = await this.#listOwn();
    for (const file of listExpired(own, this.#options, latestIndex, Date.now(), this.#options.isUnsent))
      await this.#delete(file);
  }

  /** The backups that are kept only because they are unsent go first, so that a failing `--then` does not cost the log. */
  async #deleteOldFiles(own: Inventory, wantedBytes: number): Promise<void> {
    const unsent = listOutdated(own, this.#options, Date.now()).filter(this.#options.isUnsent);
    await this.#deleteUntil(unsent, wantedBytes);
    await this.#deleteUntil(listLogsBefore(own, this.#neededFrom), wantedBytes);
  }

  async #measure(): Promise<{ readonly freeBytes: number; readonly marginBytes: number }> {
    const { freeBytes, totalBytes } = await measureDisk(this.#options.folder);
    // Some network file systems report a size of 0.
    if (totalBytes === 0) return { freeBytes: Number.NaN, marginBytes: Number.NaN };
    return { freeBytes, marginBytes: Math.min(MARGIN.share * totalBytes, MARGIN.bytesMax) };
  }

  async #listOwn(): Promise<Inventory> {
    const { folder, history } = this.#options;
    if (history.position === undefined) return { backups: [], logs: [] };
    const logs: LogFile[] = [];
    for (const [at, name] of listLogNames(folder).entries()) {
      if (at % HEADERS_PER_TURN === 0) await nextTurn();
      const file = name.end === undefined ? undefined : inspectLog(name);
      if (file !== undefined) logs.push(file);
    }
    return selectOwn({ backups: await listStoredBackups(folder), logs }, history.position, Date.now());
  }

  async #delete(file: StoredFile): Promise<void> {
    await rm(file.path, { force: true });
    if ("end" in file) this.#options.history.dropLog(file.end.index);
  }

  /** Counts the freed bytes itself, because some file systems report them only later. */
  async #deleteUntil(files: readonly StoredFile[], wantedBytes: number): Promise<void> {
    let { freeBytes } = await this.#measure();
    let last: StoredFile | undefined;
    for (const file of files) {
      if (!(freeBytes < wantedBytes)) break;
      freeBytes += await sumSizes([file]);
      await this.#delete(file);
      last = file;
    }
    if (last === undefined) return;
    const what = "end" in last ? `the log up to index ${last.end.index}` : `the backups up to ${last.path}`;
    this.#options.output.warn(`The disk is nearly full, so ${what} had to be deleted early.`);
  }
}
