/**
 * The disk of one node: the log both as bytes and as logical content, the snapshots, and the state.
 *
 * `synced` survives any crash. `latest` includes open writes. Like the writer of `src/store`, it has one batch in
 * flight at a time, and later writes wait for the next batch. After a crash, the real reader reads the bytes. It must
 * find everything that was synced, with or without the batch in flight.
 */

import { assert, defined, type Prng } from "../../../src/base/index.ts";
import {
  type Entry,
  entryBytes,
  type Index,
  type LogRetention,
  type LogWrite,
  type SnapshotMeta,
} from "../../../src/raft/index.ts";
import type { Flush } from "../../../src/state-machine/index.ts";
import {
  planRepair,
  repairedLog,
  type StoreContent,
  withKnownCommit,
} from "../../../src/store/directory/open.ts";
import { CorruptionError } from "../../../src/store/errors.ts";
import type { LoadedEntries } from "../../../src/store/log/wal-unloaded.ts";
import { resumeFrom, START_SEGMENTS } from "../../../src/store/log/wal-unread.ts";
import { decodeManifest, encodeManifest } from "../../../src/store/snapshots/snapshot-manifest.ts";
import type { LocalSnapshot } from "../../../src/store/types.ts";
import {
  checkFound,
  checkFoundAgain,
  checkResumed,
  checkSameRepair,
} from "../checkers/recovery-gives-what-was-synced.ts";
import type { LogBytes, LogFound, Remains } from "./log-bytes.ts";
import { LogImage } from "./log-image.ts";
import { CLUSTER_ID, copyStateFile, createStateFile, type StateFile, type StateMeta } from "./state-file.ts";
import { Violation } from "./violation.ts";

interface SnapshotFile {
  readonly snapshot: StateFile;
  readonly origin: LocalSnapshot["origin"];
  /** Whether the file is damaged. */
  isRotten: boolean;
  /** The bytes of the manifest, if it is damaged. */
  manifest: Uint8Array | undefined;
}

/** What a crash did to the disk. */
export interface Crash {
  /** Whether a write was lost. */
  readonly lost: boolean;
  /** Whether the state fell back to an earlier one. */
  readonly older: boolean;
  readonly remains: Remains;
}

/** What a process finds at its start, and what had to be repaired. */
export interface Recovered extends Pick<StoreContent, "hardState" | "base" | "entries"> {
  readonly snapshot: SnapshotMeta | undefined;
  readonly applied: Index;
  readonly tornBytes: number;
  readonly did: readonly Repaired[];
}

/** The steps of recovery that change the disk, in order. */
export type Repaired = "cut the tail" | "installed a snapshot" | "restored the state" | "took a snapshot";

export class SimDisk {
  synced: LogImage;
  latest: LogImage;
  /** The last batch that became durable. It may contain votes that a later term in it has replaced. */
  arrived: readonly LogWrite[] = [];
  readonly #bytes: LogBytes | undefined;
  /** Whether the log is damaged. */
  #isRotten = false;
  /** Writes that are not durable, oldest first. The first `#onTheirWay` of them are the batch in flight. */
  #pending: LogWrite[] = [];
  #onTheirWay = 0;
  /** The batch that a dead process had in flight, while it may exist only in the system's cache. */
  #cached: readonly LogWrite[] = [];
  /** Complete snapshots, oldest first. */
  #snapshots: SnapshotFile[] = [];
  readonly #held: Set<Index> = new Set();
  /** The state as last written back, and earlier ones that a power failure may return to, because state.db is not synced. */
  state: StateFile;
  #earlier: StateFile[];
  /** The number of starts that have left segments unread. */
  shortStarts = 0;

  /**
   * @param bytes left out by tests of checkers, whose logs could not really be written.
   * @param sqlite whether the rows of the state are in SQLite.
   */
  constructor(initial: SnapshotMeta, bytes?: LogBytes, sqlite: boolean = false) {
    this.#bytes = bytes;
    this.synced = new LogImage(initial);
    this.latest = new LogImage(initial);
    this.state = createStateFile(initial, sqlite);
    this.#earlier = [];
  }

  get snapshot(): StateFile | undefined {
    return this.#snapshots.at(-1)?.snapshot;
  }

  snapshotAt(at: Index): StateFile | undefined {
    return this.#snapshots.find(({ snapshot }) => snapshot.position.index === at)?.snapshot;
  }

  /** Keeps the snapshot that the log will begin with, until the state has been replaced by it or a later one. */
  hold(at: Index): void {
    this.#held.add(at);
  }

  /** Whether the log begins, or is about to begin, with a snapshot that the state does not include yet. */
  get isInstalling(): boolean {
    return this.#held.size > 0;
  }

  release(upTo: Index): void {
    for (const at of this.#held) if (at <= upTo) this.#held.delete(at);
  }

  /** Adds a durable snapshot. The last three are kept. Damaged ones are replaced. */
  addSnapshot(snapshot: StateFile, origin: LocalSnapshot["origin"]): void {
    const { index: at } = snapshot.position;
    const whole = this.#snapshots.filter((one) => !isDamaged(one) || one.snapshot.position.index > at);
    if (whole.some((one) => one.snapshot.position.index === at)) return;
    whole.push({ snapshot, origin, isRotten: false, manifest: undefined });
    whole.sort((a, b) => a.snapshot.position.index - b.snapshot.position.index);
    const { index } = this.latest.base;
    const needed = whole.find((one) => one.snapshot.position.index >= index);
    this.#snapshots = whole.filter(
      (one, place) =>
        place >= whole.length - 3 || one === needed || this.#held.has(one.snapshot.position.index),
    );
  }

  /** Whether the snapshot or its manifest is damaged. A reader notices. */
  isDamaged(snapshot: StateFile): boolean {
    return this.#snapshots.some((one) => one.snapshot === snapshot && isDamaged(one));
  }

  /** Whether a file is damaged, and the process has not noticed. */
  get hasDamage(): boolean {
    return this.#isRotten || this.#snapshots.some(isDamaged);
  }

  /** Flips a bit in the latest snapshot, if there is one. Returns which it was. */
  rotSnapshot(): string | undefined {
    const file = this.#snapshots.at(-1);
    if (file === undefined) return undefined;
    file.isRotten = true;
    return `the snapshot at ${file.snapshot.position.index}`;
  }

  /** Flips a bit in the log, a snapshot or a manifest. Returns where. */
  rot(prng: Prng): string {
    const file = this.#snapshots.at(-1);
    if (file === undefined || prng.chance(0.6)) {
      this.#isRotten = true;
      return this.#log.rot(prng);
    }
    if (prng.chance(0.5)) return this.rotSnapshot() ?? "";
    const { index } = file.snapshot.position;
    const bytes = encodeManifest(this.#local(file));
    const at = prng.between(0, bytes.length - 1);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.between(0, 7));
    file.manifest = bytes;
    return `byte ${at} of the manifest of the snapshot at ${index}`;
  }

  get hasUnsynced(): boolean {
    return this.#pending.length > 0;
  }

  /** Whether any write is not durable yet. */
  get isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /** Whether the write with this number is not durable yet. */
  isPending(seq: number): boolean {
    return this.#pending.some((write) => write.seq === seq);
  }

  write(write: LogWrite): void {
    this.#pending.push(write);
    this.latest.apply(write);
  }

  retain(retention: LogRetention | undefined): void {
    this.#bytes?.retain(retention);
  }

  load(from: Index, through: Index): readonly Entry[] {
    return this.#log.load(from, through);
  }

  /** Whether a new batch can begin. */
  get mayBegin(): boolean {
    return this.#onTheirWay === 0 && this.#pending.length > 0;
  }

  /** Begins to write everything that waits, as one batch. */
  begin(): void {
    assert(this.mayBegin, "disk: one batch at a time");
    this.#onTheirWay = this.#pending.length;
    this.#bytes?.begin(this.#pending);
  }

  /** The batch in flight is durable. Returns the numbers of its writes. */
  end(): readonly number[] {
    const written = this.#pending.splice(0, this.#onTheirWay);
    this.#onTheirWay = 0;
    for (const write of written) this.synced.apply(write);
    this.arrived = written;
    this.#bytes?.end();
    return written.map(({ seq }) => seq);
  }

  /** Closes the log, which flushes everything. */
  close(): void {
    const arrived: LogWrite[] = [];
    if (this.#onTheirWay > 0) {
      this.end();
      arrived.push(...this.arrived);
    }
    if (this.mayBegin) {
      this.begin();
      this.end();
      arrived.push(...this.arrived);
    }
    this.arrived = arrived;
    this.#bytes?.close();
  }

  /** Atomically writes changed rows to the state, together with the applied index. */
  writeState(flush: Flush, { position, totals }: StateMeta): void {
    const { rows } = this.state;
    rows.write(flush, { position, totals });
    this.state = { position, totals, rows };
  }

  /** Keeps the current state as one that a power failure may fall back to. */
  keepState(): void {
    this.#earlier.push(copyStateFile(this.state));
    if (this.#earlier.length > 3) this.#earlier.shift();
  }

  /** The process or the machine dies. Any part of the open writes may survive, and the state may be an older one. */
  crash(prng: Prng): Crash {
    const power = prng.chance(0.7);
    const onItsWay = this.#onTheirWay > 0 ? this.#pending.slice(0, this.#onTheirWay) : this.#cached;
    const waited = this.#pending.length > this.#onTheirWay;
    this.#pending = [];
    this.#onTheirWay = 0;
    this.#held.clear();
    const remains = this.#log.crash(prng, power);
    this.latest = this.#found(onItsWay);
    // Bytes in the system's cache become durable only when the next start has read and flushed them.
    this.#cached = power ? [] : onItsWay;
    if (power) this.synced = this.latest.clone();
    const earlier = power ? this.#earlier : [];
    this.#earlier = [];
    const older = earlier.length > 0 && prng.chance(0.7);
    if (older) this.#replaceState(prng.pick(earlier));
    return { lost: waited || remains === "none" || remains === "torn", older, remains };
  }

  /**
   * Reads the log with the real reader. It must find everything that was synced, with or without the batch in flight.
   */
  #found(onItsWay: readonly LogWrite[]): LogImage {
    const image = LogImage.found(this.#log.read());
    checkFound(image, this.synced, onItsWay);
    return image;
  }

  get #log(): LogBytes {
    return defined(this.#bytes, "disk: only a log that is written can be read again");
  }

  /**
   * Recovers as `openStore` does: it reads and checks everything before it changes anything.
   * @param diesBefore the process dies before this step that changes the disk, counted from 0. The result is then
   *   undefined.
   * @param bytesMax the process may hold only this much of its applied entries.
   * @throws {CorruptionError} if acknowledged data is damaged.
   */
  recover(
    diesBefore: number = Number.POSITIVE_INFINITY,
    bytesMax: number = Number.POSITIVE_INFINITY,
  ): Recovered | undefined {
    const did: Repaired[] = [];
    let left = diesBefore;
    const dies = (): boolean => left-- <= 0;
    const log = this.#log.read();
    const { hardState, base } = log.shape;
    const snapshots = this.#snapshots.map((file) => this.#local(file));
    const found: StoreContent = {
      hardState,
      base,
      entries: log.entries,
      state: this.state.position,
      snapshots,
    };
    const repair = planRepair(found);
    if (this.#isRotten) throw new Violation("bit rot is found", "a damaged log was read as if it were whole");
    if (exceeds(log.entries, bytesMax)) {
      const { unloaded, entries } = this.#readLatest(bytesMax);
      checkSameRepair(planRepair({ ...found, unloaded, entries }), repair);
    }
    if (dies()) return undefined;
    this.#open(log);
    if (log.tailBytes > 0) did.push("cut the tail");
    const repaired = repairedLog(repair, found);
    if (repaired.write !== undefined) {
      if (dies()) return undefined;
      this.write(repaired.write);
      this.begin();
      if (dies()) return undefined;
      this.end();
      did.push("installed a snapshot");
    }
    if (repair.restore !== undefined) {
      if (dies()) return undefined;
      this.restore(repair.restore.manifest.meta.index);
      did.push("restored the state");
    }
    if (repair.takeSnapshot) {
      if (dies()) return undefined;
      this.addSnapshot(copyStateFile(this.state), "taken");
      did.push("took a snapshot");
    }
    if (dies()) return undefined;
    const applied = this.state.position.index;
    const latest = this.snapshot?.position;
    return {
      hardState: withKnownCommit(repaired.hardState, applied, repaired.base),
      base: repaired.base,
      entries: repaired.entries,
      snapshot: latest !== undefined && latest.index >= repaired.base.index ? latest : undefined,
      applied,
      tornBytes: log.tornBytes,
      did,
    };
  }

  /** Reads the recovered log as a process does that may hold only `bytesMax` of its applied entries. */
  unload({ base, entries, applied }: Recovered, bytesMax: number): LoadedEntries {
    if (!exceeds(entries, bytesMax)) return { entries };
    const log = this.#readLatest(bytesMax);
    checkResumed(log, this.synced);
    this.#log.open(log);
    if (log.shape.missing() !== undefined) this.shortStarts++;
    if ((log.unloaded?.index ?? 0) <= applied) return { unloaded: log.unloaded, entries: log.entries };
    // As on a disk without room for a replay, Raft gets the entries that the state lacks.
    const unloaded = applied > base.index ? this.state.position : undefined;
    return { unloaded, entries: entries.slice(applied - base.index) };
  }

  /** Reads only as many segments as the state needs. */
  #readLatest(bytesMax: number): LogFound {
    for (let segmentsMax = START_SEGMENTS; ; segmentsMax *= 2) {
      const log = this.#log.read({ bytesMax, segmentsMax });
      const resumed = resumeFrom(log, this.state.position);
      if (resumed !== undefined) return { ...log, ...resumed };
    }
  }

  /** Makes everything that recovery found durable. A second recovery must find the same. */
  #open(log: LogFound): void {
    this.#log.open(log);
    this.#cached = [];
    this.synced = LogImage.found(log);
    this.latest = this.synced.clone();
    checkFoundAgain(this.synced, LogImage.found(this.#log.read()));
  }

  #local({ snapshot, origin, manifest }: SnapshotFile): LocalSnapshot {
    const { position, totals } = snapshot;
    const name = `snapshots/${position.index}.json`;
    if (manifest !== undefined) {
      const read = decodeManifest(name, manifest);
      throw new Violation("bit rot is found", `a damaged manifest was read as ${JSON.stringify(read)}`);
    }
    const { digest } = totals;
    const sha256 = digest.toString(16).padStart(64, "0");
    return {
      manifest: { format: 1, clusterId: CLUSTER_ID, meta: position, bytes: 4_096, sha256, digest },
      origin,
    };
  }

  /**
   * Replaces the state by a copy of the snapshot at exactly this index.
   * @throws {CorruptionError} if the file is damaged.
   */
  restore(at: Index): void {
    const file = this.#snapshots.find(({ snapshot }) => snapshot.position.index === at);
    const { snapshot, isRotten } = defined(file, "disk: a snapshot that is restored is here");
    if (isRotten)
      throw new CorruptionError({ file: `snapshots/${at}.db`, found: "its checksum does not match" });
    this.#replaceState(copyStateFile(snapshot));
    this.#earlier = [];
  }

  #replaceState(state: StateFile): void {
    this.state.rows.close();
    this.state = state;
  }
}

function exceeds(entries: readonly Entry[], bytesMax: number): boolean {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0) > bytesMax;
}

function isDamaged({ isRotten, manifest }: SnapshotFile): boolean {
  return isRotten || manifest !== undefined;
}
