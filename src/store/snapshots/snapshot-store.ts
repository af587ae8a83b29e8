/**
 * Manages this node's snapshot folder. A snapshot is a complete copy of state.db at one index.
 * DESIGN.md describes the files, and what a crash at each step leaves behind.
 */

import { join } from "node:path";
import { aborted } from "node:util";
import { assert } from "../../base/index.ts";
import { type EntryId, type Index, isNoConfiguration } from "../../raft/index.ts";
import { type Disk, type DiskFile, fileSize, realDisk, replaceFile } from "../disk.ts";
import { CorruptionError, IdentityError, NoRoom, StorageFailure, toStoreError } from "../errors.ts";
import { SerialQueue } from "../serial-queue.ts";
import type { StateStore } from "../state/state-store.ts";
import type { Closed, IncomingSnapshot, LocalSnapshot, SnapshotManifest } from "../types.ts";
import { copyState, findMismatch } from "./snapshot-job.ts";
import {
  decodeManifest,
  encodeManifest,
  indexOfPart,
  partName,
  SNAPSHOT_ADVICE,
  snapshotName,
} from "./snapshot-manifest.ts";

interface SnapshotStoreOptions {
  /** The snapshot folder. It is created if it is missing. */
  readonly directory: string;
  readonly clusterId: string;
  readonly disk?: Disk;
  /** The disk space that must remain free after taking a snapshot. */
  readonly spareBytes?: number;
  /** Called once when the store fails, even if no call is waiting. */
  readonly onFailure?: (failure: Error) => void;
}

/**
 * This node's complete snapshots and the ones being received. A disk error is fatal: every later call that writes
 * rejects with the same error.
 */
export class SnapshotStore {
  readonly #directory: string;
  readonly #clusterId: string;
  readonly #disk: Disk;
  readonly #spareBytes: number | undefined;
  readonly #onFailure: ((failure: Error) => void) | undefined;
  /** The complete snapshots, oldest first. */
  #snapshots: LocalSnapshot[];
  /** The number of unreleased {@link hold} calls, by snapshot name. A held snapshot is protected from deletion. */
  readonly #holds = new Map<string, number>();
  /** The names of snapshots that a newer snapshot has replaced. Each is deleted as soon as no {@link hold} protects it. */
  readonly #superseded = new Set<string>();
  readonly #parts = new Map<string, PartFile>();
  #taking: Promise<SnapshotManifest> | undefined;
  /**
   * The running verifications, by snapshot name. Concurrent calls share one verification, so that a second call does
   * not read a file that the first is about to remove.
   */
  readonly #verifying = new Map<string, Promise<boolean>>();
  /** Serializes changes to the folder. */
  readonly #serial = new SerialQueue();
  #failure: Error | undefined;

  /**
   * Reads the manifests, checks that each has its snapshot file, and removes files that a crash left unfinished.
   * @throws {CorruptionError} if a manifest is damaged, or its snapshot file is missing or has the wrong length.
   * @throws {NewerFormatError} if a newer version of Raftally wrote a manifest.
   * @throws {IdentityError} if a snapshot belongs to another cluster.
   * @throws {StorageFailure} if the folder cannot be read or written.
   */
  static async open(options: SnapshotStoreOptions): Promise<SnapshotStore> {
    const { directory, clusterId, disk = realDisk } = options;
    try {
      await disk.makeDirectory(directory);
      const snapshots = await readSnapshots(disk, directory, clusterId);
      await removeUnfinished(disk, directory, snapshots);
      return new SnapshotStore(options, snapshots.sort(byPosition));
    } catch (error) {
      throw toStoreError("read the folder of snapshots", error);
    }
  }

  private constructor(options: SnapshotStoreOptions, snapshots: LocalSnapshot[]) {
    this.#directory = options.directory;
    this.#clusterId = options.clusterId;
    this.#disk = options.disk ?? realDisk;
    this.#spareBytes = options.spareBytes;
    this.#onFailure = options.onFailure;
    this.#snapshots = snapshots;
  }

  /** The error that stopped the store permanently, or undefined while it works. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** All complete snapshots that are not superseded, oldest first. */
  all(): readonly LocalSnapshot[] {
    return this.#snapshots.filter(({ manifest }) => !this.#superseded.has(snapshotName(manifest.meta)));
  }

  latest(): LocalSnapshot | undefined {
    return this.#snapshots.at(-1);
  }

  /** Finds a complete snapshot, including an outdated one that {@link hold} still protects from deletion. */
  find(meta: EntryId): LocalSnapshot | undefined {
    return this.#snapshots.find(
      ({ manifest }) => manifest.meta.index === meta.index && manifest.meta.term === meta.term,
    );
  }

  /**
   * Takes a snapshot of the state at its current index, while applies continue. Concurrent calls share one snapshot.
   * @throws {NoRoom} if the disk is too full. The store remains usable.
   * @throws {CorruptionError} if a row of the state is damaged or missing.
   * @throws {InvariantViolation} if the state has no configuration yet, as on a node that has just joined.
   */
  take(state: StateStore): Promise<SnapshotManifest> {
    this.#taking ??= this.#take(state).finally(() => {
      this.#taking = undefined;
    });
    return this.#taking;
  }

  async #take(state: StateStore): Promise<SnapshotManifest> {
    const target = join(this.#directory, TAKING);
    return this.#orFail("take a snapshot", async () => {
      const manifest = await state.shareFile((source) => copyState(source, target, this.#spareBytes));
      const { configuration } = manifest.meta;
      assert(!isNoConfiguration(configuration), "snapshot: the state must have a configuration");
      // A snapshot may already exist at the same index. `verify` removes that snapshot if it is damaged, so that the
      // new copy takes its place.
      await this.verify(manifest.meta);
      return this.#serial.run(async () => {
        const same = this.find(manifest.meta);
        if (same !== undefined) {
          // Nothing was applied since the existing snapshot was taken. Keep it and discard the new copy, because the
          // existing file may be in use.
          await this.#disk.remove(target);
          return same.manifest;
        }
        await this.#publish(target, { manifest, origin: "taken" });
        return manifest;
      });
    });
  }

  /**
   * Returns the path of a snapshot's file, and protects the file from deletion until {@link release} is called. Returns
   * undefined if there is no such snapshot.
   */
  hold(meta: EntryId): string | undefined {
    const name = snapshotName(meta);
    if (this.find(meta) === undefined) return undefined;
    this.#holds.set(name, (this.#holds.get(name) ?? 0) + 1);
    return join(this.#directory, `${name}.db`);
  }

  /** Undoes one {@link hold}. */
  release(meta: EntryId): void {
    const name = snapshotName(meta);
    const holds = this.#holds.get(name);
    assert(holds !== undefined, "snapshot: only a held snapshot can be released");
    if (holds > 1) {
      this.#holds.set(name, holds - 1);
      return;
    }
    this.#holds.delete(name);
    if (!this.#superseded.has(name)) return;
    const removed = this.#orFail("remove a snapshot", () => this.#serial.run(() => this.#removeIfIdle(name)));
    // Ignore the rejection, because `#orFail` has already passed the error to `onFailure`.
    removed.catch(() => undefined);
  }

  /**
   * Checks that a snapshot's file still matches its manifest. Returns true if there is no such snapshot. A damaged
   * snapshot is removed, even if {@link hold} protects it.
   */
  verify(meta: EntryId): Promise<boolean> {
    const name = snapshotName(meta);
    return this.#verifying.getOrInsertComputed(name, () =>
      this.#verify(meta).finally(() => this.#verifying.delete(name)),
    );
  }

  async #verify(meta: EntryId): Promise<boolean> {
    return this.#orFail("verify a snapshot", async () => {
      const snapshot = this.find(meta);
      const file = this.hold(meta);
      if (snapshot === undefined || file === undefined) return true;
      try {
        const mismatch = await findMismatch(file, snapshot.manifest);
        // `close` may have abandoned this verification.
        if (this.#failure !== undefined) throw this.#failure;
        if (mismatch === undefined) return true;
        await this.#serial.run(() => this.#remove(snapshotName(meta)));
        return false;
      } finally {
        this.release(meta);
      }
    });
  }

  /**
   * Starts or resumes receiving a snapshot. A second call for the same snapshot takes over from the
   * first, whose writes are then ignored. Partial files of other snapshots are removed.
   * @throws {InvariantViolation} if the manifest belongs to another cluster, has no configuration,
   *   or has a malformed checksum. Nothing is changed.
   */
  async receive(manifest: SnapshotManifest): Promise<IncomingSnapshot> {
    assert(manifest.clusterId === this.#clusterId, "snapshot: only this cluster's snapshots are received");
    const { configuration } = manifest.meta;
    assert(!isNoConfiguration(configuration), "snapshot: a received snapshot has a configuration");
    const name = partName(manifest);
    return this.#orFail("receive a snapshot", () =>
      this.#serial.run(async () => {
        const here = this.#findAt(manifest.meta);
        if (here !== undefined) return alreadyHere(here.manifest, manifest);
        await this.#dropParts(name);
        const part = await PartFile.open(this.#disk, join(this.#directory, name), manifest.bytes);
        this.#parts.set(name, part);
        return this.#incoming(part, manifest);
      }),
    );
  }

  #incoming(part: PartFile, manifest: SnapshotManifest): IncomingSnapshot {
    const action = "receive a snapshot";
    return {
      get offset(): number {
        return part.offset;
      },
      write: (chunk) => this.#orFail(action, () => part.append(chunk)),
      finish: () => this.#orFail(action, () => this.#finish(part, manifest)),
      abandon: () => this.#orFail(action, () => this.#abandon(part, manifest)),
    };
  }

  async #abandon(part: PartFile, manifest: SnapshotManifest): Promise<void> {
    if (this.#parts.get(partName(manifest)) === part) this.#parts.delete(partName(manifest));
    await part.close();
  }

  async #finish(part: PartFile, manifest: SnapshotManifest): Promise<boolean> {
    const name = partName(manifest);
    const file = join(this.#directory, ARRIVED);
    return this.#serial.run(async () => {
      // Give up if a later `receive` call for the same snapshot has taken over the transfer.
      if (this.#parts.get(name) !== part) return false;
      this.#parts.delete(name);
      await this.#disk.rename(join(this.#directory, name), file);
      await part.finish();
      // This node may have taken its own snapshot at the same index during the transfer. Do not replace that snapshot,
      // because its file may be in use.
      const here = this.#findAt(manifest.meta);
      if (here !== undefined) {
        await this.#disk.remove(file);
        return isSameState(here.manifest, manifest);
      }
      if (!part.isComplete || (await findMismatch(file, manifest)) !== undefined) {
        await this.#disk.remove(file);
        return false;
      }
      await this.#publish(file, { manifest, origin: "received" });
      return true;
    });
  }

  /**
   * Removes partially received snapshots whose index is at most `applied`, because no leader will resume those
   * transfers. Must be called before receiving any snapshot.
   */
  async removePartsUpTo(applied: Index): Promise<void> {
    return this.#orFail("remove an unfinished snapshot", () =>
      this.#serial.run(async () => {
        for (const name of (await this.#disk.list(this.#directory)) ?? []) {
          const at = indexOfPart(name);
          if (at !== undefined && at <= applied) await this.#disk.remove(join(this.#directory, name));
        }
      }),
    );
  }

  /** Closes the files of partially received snapshots (`.part`), and deletes all of them except `keep`. */
  async #dropParts(keep: string): Promise<void> {
    for (const part of this.#parts.values()) await part.close();
    this.#parts.clear();
    for (const name of (await this.#disk.list(this.#directory)) ?? []) {
      if (name.endsWith(".part") && name !== keep) await this.#disk.remove(join(this.#directory, name));
    }
  }

  /** Renames a complete, fsynced file to its final name, writes its manifest, and removes older snapshots. */
  async #publish(file: string, snapshot: LocalSnapshot): Promise<void> {
    const path = join(this.#directory, snapshotName(snapshot.manifest.meta));
    await this.#disk.rename(file, `${path}.db`);
    await this.#disk.syncDirectory(this.#directory);
    await replaceFile(this.#disk, `${path}.json`, encodeManifest(snapshot));
    this.#snapshots = [...this.#snapshots, snapshot].sort(byPosition);
    await this.#supersedeBefore(snapshot.manifest.meta.index);
  }

  /** Durably removes the complete and partial snapshots that a crash has left beside the one at `index`. */
  async removeBefore(index: Index): Promise<void> {
    await this.removePartsUpTo(index);
    await this.#orFail("remove a snapshot", async () => {
      await this.#serial.run(() => this.#supersedeBefore(index));
      await this.#disk.syncDirectory(this.#directory);
    });
  }

  async #supersedeBefore(index: Index): Promise<void> {
    for (const { manifest } of this.#snapshots)
      if (manifest.meta.index < index) this.#superseded.add(snapshotName(manifest.meta));
    for (const name of this.#superseded) await this.#removeIfIdle(name);
  }

  async #removeIfIdle(name: string): Promise<void> {
    if (!this.#holds.has(name) && this.#superseded.has(name)) await this.#remove(name);
  }

  async #remove(name: string): Promise<void> {
    this.#superseded.delete(name);
    this.#snapshots = this.#snapshots.filter(({ manifest }) => snapshotName(manifest.meta) !== name);
    const path = join(this.#directory, name);
    await this.#disk.remove(`${path}.json`);
    // Make the manifest's removal durable before removing the snapshot file. A manifest without its file would count as
    // corruption at the next start.
    await this.#disk.syncDirectory(this.#directory);
    await this.#disk.remove(`${path}.db`);
  }

  /** The total size of the files in the folder. */
  async bytes(): Promise<number> {
    let total = 0;
    for (const name of (await this.#disk.list(this.#directory)) ?? []) {
      total += (await fileSize(join(this.#directory, name))) ?? 0;
    }
    return total;
  }

  /**
   * Waits for running copies and verifications, and closes all files. Partially received snapshots are kept.
   * @param abandon - ends the wait for {@link take} and {@link verify}, which reject when their threads end. Changes to the
   * folder that are already queued, such as the check and publication of a received snapshot, are always completed.
   */
  async close(abandon?: AbortSignal): Promise<Closed> {
    const ended = Promise.allSettled([this.#taking, ...this.#verifying.values()]);
    await (abandon === undefined ? ended : Promise.race([ended, aborted(abandon, this)]));
    const isRunning = this.#taking !== undefined || this.#verifying.size > 0;
    const hasAbandonedSnapshot = isRunning && abandon?.aborted === true;
    const closed = new StorageFailure("use the folder of snapshots", "it has been closed");
    // A thread that ends from now on must not queue a change, because nothing would wait for that change.
    if (hasAbandonedSnapshot) this.#failure ??= closed;
    await this.#serial.drain();
    for (const part of this.#parts.values()) await part.close();
    this.#parts.clear();
    this.#failure ??= closed;
    return { hasAbandonedSnapshot };
  }

  #findAt({ index }: EntryId): LocalSnapshot | undefined {
    return this.#snapshots.find(({ manifest }) => manifest.meta.index === index);
  }

  /** Runs `work` unless the store has failed. Any error except `NoRoom` fails the store permanently. */
  async #orFail<T>(action: string, work: () => Promise<T>): Promise<T> {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      return await work();
    } catch (error) {
      if (error instanceof NoRoom) throw error;
      if (this.#failure === undefined) {
        this.#failure = toStoreError(action, error);
        this.#onFailure?.(this.#failure);
      }
      throw this.#failure;
    }
  }
}

/**
 * Returns a transfer that needs no data, for use when this node already has a snapshot at the offered index. `finish`
 * returns false if the local and the offered snapshot hold different states, which means that one of the two nodes has
 * diverged.
 */
function alreadyHere(here: SnapshotManifest, wanted: SnapshotManifest): IncomingSnapshot {
  return {
    offset: wanted.bytes,
    write: () => Promise.resolve(),
    finish: () => Promise.resolve(isSameState(here, wanted)),
    abandon: () => Promise.resolve(),
  };
}

function isSameState(a: SnapshotManifest, b: SnapshotManifest): boolean {
  return a.digest === b.digest && a.meta.term === b.meta.term && a.meta.chain === b.meta.chain;
}

function byPosition({ manifest: a }: LocalSnapshot, { manifest: b }: LocalSnapshot): number {
  return a.meta.index - b.meta.index || a.meta.term - b.meta.term;
}

/** The file name of a snapshot while it is being copied from state.db. */
const TAKING = "taking.tmp";
/** The name of a fully received snapshot until it is durable and verified. */
const ARRIVED = "arrived.tmp";

/** Returns the complete snapshots in a folder, in no particular order. Throws like `SnapshotStore.open`. */
export async function readSnapshots(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<LocalSnapshot[]> {
  const snapshots: LocalSnapshot[] = [];
  for (const name of (await disk.list(directory)) ?? []) {
    if (name.endsWith(".json")) snapshots.push(await readSnapshot(disk, join(directory, name), clusterId));
  }
  return snapshots;
}

async function readSnapshot(disk: Disk, path: string, clusterId: string): Promise<LocalSnapshot> {
  const snapshot = decodeManifest(path, (await disk.read(path)) ?? new Uint8Array());
  const { manifest } = snapshot;
  if (!path.endsWith(`${snapshotName(manifest.meta)}.json`)) {
    throw new CorruptionError({
      file: path,
      found: "its file name belongs to a different snapshot",
      advice: SNAPSHOT_ADVICE,
    });
  }
  if (manifest.clusterId !== clusterId) {
    const sentence = `${path} belongs to cluster ${manifest.clusterId}, and this node to ${clusterId}: use a data directory of this node's cluster.`;
    throw new IdentityError("otherCluster", sentence);
  }
  const file = path.replace(/\.json$/, ".db");
  const size = await fileSize(file);
  if (size === manifest.bytes) return snapshot;
  const found = size === undefined ? "it is missing" : `it has ${size} bytes and not ${manifest.bytes}`;
  throw new CorruptionError({ file, found, advice: SNAPSHOT_ADVICE });
}

/**
 * Removes temporary files, and snapshot files that have no manifest. `.part` files are kept, because their transfers
 * can be resumed.
 */
async function removeUnfinished(
  disk: Disk,
  directory: string,
  snapshots: readonly LocalSnapshot[],
): Promise<void> {
  const complete = new Set(snapshots.map(({ manifest }) => snapshotName(manifest.meta)));
  for (const name of (await disk.list(directory)) ?? []) {
    const whose = name.replace(/\.(db|json)$/, "");
    const unfinished = /\.tmp(-journal)?$/.test(name) || (name.endsWith(".db") && !complete.has(whose));
    if (unfinished) await disk.remove(join(directory, name));
  }
}

/** A file of known length that is received in chunks. Calls run in order. */
class PartFile {
  readonly #file: DiskFile;
  readonly #length: number;
  #offset: number;
  /** Whether more bytes were received than expected. */
  #overflowed = false;
  #closed = false;
  readonly #serial = new SerialQueue();

  /** Opens or creates the file at `path`. A file longer than `length` is emptied. */
  static async open(disk: Disk, path: string, length: number): Promise<PartFile> {
    const size = await fileSize(path);
    if (size === undefined || size > length) return new PartFile(await disk.create(path), length, 0);
    return new PartFile(await disk.open(path), length, size);
  }

  private constructor(file: DiskFile, length: number, offset: number) {
    this.#file = file;
    this.#length = length;
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  get isComplete(): boolean {
    return this.#offset === this.#length && !this.#overflowed;
  }

  /** Appends a chunk. Bytes beyond the expected length are dropped, and so is any chunk after `close`. */
  append(chunk: Uint8Array): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      const room = chunk.subarray(0, this.#length - this.#offset);
      if (room.length < chunk.length) this.#overflowed = true;
      await this.#file.write(room, this.#offset);
      this.#offset += room.length;
    });
  }

  finish(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      this.#closed = true;
      await this.#file.sync();
      await this.#file.close();
    });
  }

  /** Closes the file and keeps the bytes received so far. */
  close(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      this.#closed = true;
      await this.#file.close();
    });
  }
}
