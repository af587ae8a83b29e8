/**
 * The snapshots of this node: whole copies of state.db, each at one index, in a folder of their own. Their files, and
 * what a crash at any step leaves, are in DESIGN.md.
 */

import { join } from "node:path";
import { assert } from "../../base/index.ts";
import { type EntryId, type Index, isNoConfiguration } from "../../raft/index.ts";
import { type Disk, type DiskFile, fileSize, realDisk, replaceFile } from "../disk.ts";
import { CorruptionError, IdentityError, NoRoom, StorageFailure, toStoreError } from "../errors.ts";
import { SerialQueue } from "../serial-queue.ts";
import type { StateStore } from "../state/state-store.ts";
import type { IncomingSnapshot, LocalSnapshot, SnapshotManifest } from "../types.ts";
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
  /** The folder of the snapshots; made if it is missing. */
  readonly directory: string;
  readonly clusterId: string;
  readonly disk?: Disk;
  /** How much a snapshot has to leave free on the disk. */
  readonly spareBytes?: number;
  /** Called once when the store fails, even if no call is waiting. */
  readonly onFailure?: (failure: Error) => void;
}

/**
 * All complete snapshots of this node, and those that are arriving. An error of the disk is final: every later call
 * that writes rejects with it (P12).
 */
export class SnapshotStore {
  readonly #directory: string;
  readonly #clusterId: string;
  readonly #disk: Disk;
  readonly #spareBytes: number | undefined;
  readonly #onFailure: ((failure: Error) => void) | undefined;
  /** Oldest first. */
  #snapshots: LocalSnapshot[];
  /** The number of holds on a snapshot's file, by name. */
  readonly #holds = new Map<string, number>();
  /** Names of superseded snapshots. A held one is removed when it is released. */
  readonly #superseded = new Set<string>();
  readonly #parts = new Map<string, PartFile>();
  #taking: Promise<SnapshotManifest> | undefined;
  /** By name: a second call must not read a file that the first is about to remove. */
  readonly #verifying = new Map<string, Promise<boolean>>();
  /** Changes of the folder are made one after the other. */
  readonly #serial = new SerialQueue();
  #failure: Error | undefined;

  /**
   * Reads the manifests, checks that each has its file, and removes what a crash left unfinished.
   * @throws {CorruptionError} if a manifest is damaged, or its file is missing or of another length.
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

  /** Why the store has stopped for good; undefined while it works. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** All complete snapshots that are not superseded, oldest first. */
  all(): readonly LocalSnapshot[] {
    return this.#snapshots.filter(({ manifest }) => !this.#superseded.has(snapshotName(manifest.meta)));
  }

  /** The complete snapshot with the highest index. */
  latest(): LocalSnapshot | undefined {
    return this.#snapshots.at(-1);
  }

  /** A complete snapshot, also one that is superseded and held. */
  find(meta: EntryId): LocalSnapshot | undefined {
    return this.#snapshots.find(
      ({ manifest }) => manifest.meta.index === meta.index && manifest.meta.term === meta.term,
    );
  }

  /**
   * Copies the state at its present index, while it goes on changing. Simultaneous calls share one snapshot.
   * @throws {NoRoom} if the disk is too full. The store goes on.
   * @throws {CorruptionError} if a row of the state, or one that is missing, is found damaged on the way.
   * @throws {InvariantViolation} if the state knows no configuration yet, as on a node that has just joined.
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
      assert(!isNoConfiguration(configuration), "snapshot: a state that knows no configuration is none");
      // This copy is sound. One that is here already may not be, and then is removed.
      await this.verify(manifest.meta);
      return this.#serial.run(async () => {
        const same = this.find(manifest.meta);
        if (same !== undefined) {
          // Nothing was applied since, and the snapshot that is there may be held.
          await this.#disk.remove(target);
          return same.manifest;
        }
        await this.#publish(target, { manifest, origin: "taken" });
        return manifest;
      });
    });
  }

  /** The path of a snapshot's file, which stays until {@link release}; undefined if there is no such snapshot. */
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
    assert(holds !== undefined, "snapshot: only what is held can be let go of");
    if (holds > 1) {
      this.#holds.set(name, holds - 1);
      return;
    }
    this.#holds.delete(name);
    if (!this.#superseded.has(name)) return;
    const removed = this.#orFail("remove a snapshot", () => this.#serial.run(() => this.#removeIfIdle(name)));
    // #orFail has reported the failure.
    removed.catch(() => undefined);
  }

  /**
   * Whether the file of a snapshot still matches its manifest; true if there is no such snapshot. A damaged one is
   * removed, even if it is held.
   */
  verify(meta: EntryId): Promise<boolean> {
    const name = snapshotName(meta);
    const verified =
      this.#verifying.get(name) ?? this.#verify(meta).finally(() => this.#verifying.delete(name));
    this.#verifying.set(name, verified);
    return verified;
  }

  async #verify(meta: EntryId): Promise<boolean> {
    return this.#orFail("verify a snapshot", async () => {
      const snapshot = this.find(meta);
      const file = this.hold(meta);
      if (snapshot === undefined || file === undefined) return true;
      try {
        if ((await findMismatch(file, snapshot.manifest)) === undefined) return true;
        await this.#serial.run(() => this.#remove(snapshotName(meta)));
        return false;
      } finally {
        this.release(meta);
      }
    });
  }

  /**
   * Begins or resumes receiving the snapshot of this manifest. A second call for the same one takes over from the
   * first, whose writes then do nothing. Unfinished files of other snapshots are removed.
   * @throws {InvariantViolation} for a manifest of another cluster, without a configuration, or whose checksum is
   *   none; nothing changes.
   */
  async receive(manifest: SnapshotManifest): Promise<IncomingSnapshot> {
    assert(manifest.clusterId === this.#clusterId, "snapshot: only this cluster's snapshots are received");
    const { configuration } = manifest.meta;
    assert(!isNoConfiguration(configuration), "snapshot: what is received names a configuration");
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
      // Another call for the same snapshot may have taken over.
      if (this.#parts.get(name) !== part) return false;
      this.#parts.delete(name);
      await this.#disk.rename(join(this.#directory, name), file);
      await part.finish();
      // A snapshot at the same index was taken here meanwhile. It may be held, so this one must not replace it.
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
   * Removes unfinished snapshots that do not go beyond `applied`: no leader will send the rest. To be called before
   * any is received.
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

  /** Lets go of the open `.part` files, and removes those that are not named `keep`. */
  async #dropParts(keep: string): Promise<void> {
    for (const part of this.#parts.values()) await part.close();
    this.#parts.clear();
    for (const name of (await this.#disk.list(this.#directory)) ?? []) {
      if (name.endsWith(".part") && name !== keep) await this.#disk.remove(join(this.#directory, name));
    }
  }

  /** Gives a whole, fsynced file its name and its manifest, and removes older snapshots. */
  async #publish(file: string, snapshot: LocalSnapshot): Promise<void> {
    const path = join(this.#directory, snapshotName(snapshot.manifest.meta));
    await this.#disk.rename(file, `${path}.db`);
    await this.#disk.syncDirectory(this.#directory);
    await replaceFile(this.#disk, `${path}.json`, encodeManifest(snapshot));
    this.#snapshots = [...this.#snapshots, snapshot].sort(byPosition);
    for (const { manifest } of this.#snapshots) {
      if (manifest.meta.index < snapshot.manifest.meta.index)
        this.#superseded.add(snapshotName(manifest.meta));
    }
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
    // A manifest without its file would be damage at the next open.
    await this.#disk.syncDirectory(this.#directory);
    await this.#disk.remove(`${path}.db`);
  }

  /** Bytes of everything in the folder. */
  async bytes(): Promise<number> {
    let total = 0;
    for (const name of (await this.#disk.list(this.#directory)) ?? []) {
      total += (await fileSize(join(this.#directory, name))) ?? 0;
    }
    return total;
  }

  /** Waits for a snapshot being taken or verified and lets go of all files. What has arrived of others stays. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#taking, ...this.#verifying.values()]);
    await this.#serial.drain();
    for (const part of this.#parts.values()) await part.close();
    this.#parts.clear();
    this.#failure ??= new StorageFailure("use the folder of snapshots", "it has been closed");
  }

  #findAt({ index }: EntryId): LocalSnapshot | undefined {
    return this.#snapshots.find(({ manifest }) => manifest.meta.index === index);
  }

  /** Runs `work` unless the store has failed; its first error is the store's last. */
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
 * For an index at which a snapshot is complete here already: nothing is left to send. One of another state is
 * refused, since one of the two nodes must be wrong.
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

/** The name of the copy while it is being made. */
const TAKING = "taking.tmp";
/** The name of a snapshot that has arrived, until it is durable and verified. */
const ARRIVED = "arrived.tmp";

/** The complete snapshots of a folder, in no particular order. Throws as `SnapshotStore.open` does. */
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
      found: "it has another snapshot's name",
      advice: SNAPSHOT_ADVICE,
    });
  }
  if (manifest.clusterId !== clusterId) {
    const sentence = `${path} belongs to cluster ${manifest.clusterId}, and this node to ${clusterId}: use the directory of this node's own cluster.`;
    throw new IdentityError("otherCluster", sentence);
  }
  const file = path.replace(/\.json$/, ".db");
  const size = await fileSize(file);
  if (size === manifest.bytes) return snapshot;
  const found = size === undefined ? "it is missing" : `it has ${size} bytes and not ${manifest.bytes}`;
  throw new CorruptionError({ file, found, advice: SNAPSHOT_ADVICE });
}

/** Removes all files except those of `snapshots` and `.part` files, which can be resumed. */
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

/** A file of known length that arrives in pieces. Calls are carried out in order. */
class PartFile {
  readonly #file: DiskFile;
  readonly #length: number;
  #offset: number;
  /** Whether more has come than there should be. */
  #overflowed = false;
  #closed = false;
  readonly #serial = new SerialQueue();

  /** Opens or makes the file at `path`. One that is longer than `length` begins again. */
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

  /** Bytes that are here. */
  get offset(): number {
    return this.#offset;
  }

  /** Whether all bytes are here, and no more. */
  get isComplete(): boolean {
    return this.#offset === this.#length && !this.#overflowed;
  }

  /** Adds bytes at the end. What is beyond the length is not written; after a close nothing is. */
  append(chunk: Uint8Array): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      const room = chunk.subarray(0, this.#length - this.#offset);
      if (room.length < chunk.length) this.#overflowed = true;
      await this.#file.write(room, this.#offset);
      this.#offset += room.length;
    });
  }

  /** Makes what has arrived durable and closes the file. */
  finish(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      this.#closed = true;
      await this.#file.sync();
      await this.#file.close();
    });
  }

  /** Closes the file; what has arrived stays. */
  close(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#closed) return;
      this.#closed = true;
      await this.#file.close();
    });
  }
}
