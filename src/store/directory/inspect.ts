/**
 * Examines a data directory without changing it, whether or not its node is running.
 *
 * The log, the snapshots and state.db are checked against each other, as they are when a node starts. Two further
 * checks are made. The content of each snapshot is verified, because snapshots are needed when state.db or another
 * node's disk is lost. The members in identity.json are compared with those in the log.
 *
 * state.db is examined only if the node is stopped, because a running node checks that file itself. The examination
 * uses a copy of the file, and replays the log on the copy to find entries that would stop the node.
 */

import { constants, existsSync } from "node:fs";
import { access, chmod, copyFile, mkdtemp, open, rm, statfs } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert } from "../../base/index.ts";
import { index, NO_CONFIGURATION, type SnapshotMeta } from "../../raft/index.ts";
import { diskBytes, fileSize, realDisk } from "../disk.ts";
import { CorruptionError, stateDamage, stateFailure } from "../errors.ts";
import { type LogOnDisk, readLog } from "../log/wal-read.ts";
import { loadEntry, OFFLINE_LIMIT, positionAfter } from "../log/wal-unloaded.ts";
import { checkUnloaded, START_SEGMENTS, toLoadable } from "../log/wal-unread.ts";
import { findMismatch } from "../snapshots/snapshot-content.ts";
import { SNAPSHOT_ADVICE, snapshotName } from "../snapshots/snapshot-manifest.ts";
import { readSnapshots } from "../snapshots/snapshot-store.ts";
import { isBlank, openToRead, readDigests, readMeta, verifyRows } from "../state/sqlite-schema.ts";
import type { Identity, JoiningIdentity, LocalSnapshot } from "../types.ts";
import { readCommitNote } from "./commit-note.ts";
import { isHalfRecovered, STATE_FILE } from "./directory.ts";
import { IDENTITY_FILE, loadAnyIdentity, RESTORING_FILE } from "./identity.ts";
import { isInUse, LOCK_FILE } from "./lock.ts";
import { planRepair, repairedLog } from "./open.ts";
import { type EntryContent, type FailingEntry, findFailingEntries, readContent } from "./replay.ts";
import { refuseReverted } from "./reverted.ts";
import { findPendingSkip, readSkips, type Skip } from "./skip-list.ts";

/** A log entry that fails when it is applied, and would therefore stop the node. */
type StoppingEntry = FailingEntry &
  EntryContent & {
    /** Whether this node knows that the entry is committed. If not, a leader may still replace the entry. */
    readonly isCommitted: boolean;
  };

export interface DirectoryReport {
  readonly directory: string;
  /** Undefined if the directory was never initialised, or if its identity is unreadable (`damage` then reports that). */
  readonly identity: Identity | JoiningIdentity | undefined;
  readonly inUse: boolean;
  /** An interrupted operation that prevents the node from starting. */
  readonly unfinished: "restore" | "recovery" | undefined;
  /** Whether the current user may write to the directory. */
  readonly isWritable: boolean;
  /** Undefined if the log is unreadable or does not exist yet. */
  readonly log:
    | {
        readonly entries: number;
        readonly last: number;
        readonly base: number;
        readonly term: number;
        readonly segments: number;
        /**
         * The number of bytes after the log's last complete write, left by a crash. The node truncates them at its next
         * start.
         */
        readonly tornBytes: number;
      }
    | undefined;
  readonly snapshots: number;
  readonly state:
    | { readonly applied: number; readonly counters: number; readonly digest: number }
    | undefined;
  /** Undefined if the node is running, or state.db is missing. */
  readonly statePages: { readonly usedBytes: number; readonly freeBytes: number } | undefined;
  /** The reason why state.db was not inspected, for use inside a longer message. */
  readonly stateSkipped: string | undefined;
  /** The missing files that the next start will rebuild from the remaining data. */
  readonly rebuilt: readonly ("state.db" | "snapshot")[];
  /**
   * The log entries that would fail and stop the node, in log order. Empty if the node is running or state.db could not
   * be copied.
   */
  readonly failing: readonly StoppingEntry[];
  /** The indexes of the log entries that an operator has skipped on this node with `raftally skip-entry`. */
  readonly skipped: readonly number[];
  /** Errors for damaged, inconsistent or unreadable files. Each message tells the operator what to do. */
  readonly damage: readonly Error[];
  /** Whether the log's damage lies before the segments that every start reads. The node can then usually repair it. */
  readonly isOlderLogDamaged?: boolean;
  /** The size of the file system and the space available to this user. */
  readonly disk: { readonly freeBytes: number; readonly totalBytes: number };
}

/** A state.db larger than this is not inspected, because inspecting it requires a copy. */
const STATE_BYTES_MAX = 2 * 1024 ** 3;
/** How many times a file is read before an error counts. A running node may delete or extend the file during a read. */
const READ_ATTEMPTS = 3;

/**
 * Examines a data directory without changing it.
 * @throws {Error} (rejects) the file system's error, if the directory is missing or inaccessible.
 */
export async function inspectDirectory(directory: string): Promise<DirectoryReport> {
  const scratch = new Scratch();
  try {
    return await inspect(directory, scratch);
  } finally {
    await scratch.remove();
  }
}

/** A temporary folder for the copy of state.db, created on first use. */
class Scratch {
  #folder: string | undefined;

  /** Returns the path to copy state.db to, or undefined if the free disk space is less than twice `bytes`. */
  async reserve(bytes: number): Promise<string | undefined> {
    this.#folder ??= await mkdtemp(join(tmpdir(), "raftally-look-"));
    const { freeBytes } = diskBytes(await statfs(this.#folder));
    return freeBytes < 2 * bytes ? undefined : join(this.#folder, STATE_FILE);
  }

  async remove(): Promise<void> {
    if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true });
    this.#folder = undefined;
  }
}

async function inspect(directory: string, scratch: Scratch): Promise<DirectoryReport> {
  const disk = diskBytes(await statfs(directory));
  const damage: Error[] = [];
  const rebuilt: DirectoryReport["rebuilt"][number][] = [];
  const failing: StoppingEntry[] = [];
  const recordDamage = async <T>(read: () => Promise<T>): Promise<T | undefined> => {
    try {
      return await read();
    } catch (error) {
      damage.push(error instanceof Error ? error : new Error(String(error)));
      return undefined;
    }
  };
  const identity = await recordDamage(() => loadAnyIdentity(directory));
  const inUse = isInUse(directory);
  const member = identity === undefined || "joining" in identity || !identity.formed ? undefined : identity;
  const log =
    member &&
    (await recordDamage(() =>
      readWithRetries(inUse, () => readLog(realDisk, directory, member, OFFLINE_LIMIT)),
    ));
  const isOlderLogDamaged =
    member !== undefined && log === undefined && (await hasSoundEnd(directory, member));
  const snapshots =
    member && (await recordDamage(() => readWithRetries(inUse, () => listSnapshots(directory, member))));
  for (const snapshot of snapshots ?? []) await recordDamage(() => checkSnapshot(directory, snapshot, inUse));
  const state =
    member && !inUse ? await recordDamage(() => inspectState(directory, member, scratch)) : undefined;
  const skips = (await recordDamage(() => readSkips(realDisk, directory))) ?? [];
  if (member !== undefined && log !== undefined) {
    await recordDamage(async () => checkMembers(member, log));
    if (snapshots !== undefined && state !== undefined) {
      const start = await recordDamage(() => planStart(directory, log, snapshots, state));
      rebuilt.push(...(start?.rebuilt ?? []));
      // Replay the log only if no damage was found, because a damaged file could make a valid entry fail.
      if (start !== undefined && damage.length === 0)
        failing.push(
          ...((await recordDamage(() => replay(start, { directory, member, skips, scratch, files: log }))) ??
            []),
        );
    }
  }
  await recordDamage(() => checkLock(directory));
  await recordDamage(async () => member && refuseReverted(directory, member));
  return {
    directory,
    identity,
    inUse,
    unfinished: findUnfinished(directory),
    isWritable: await access(directory, constants.W_OK).then(
      () => true,
      () => false,
    ),
    log: log && summarizeLog(log),
    snapshots: snapshots?.length ?? 0,
    state: state !== undefined && "position" in state ? state.summary : undefined,
    statePages: inUse ? undefined : await readPageCounts(directory).catch(() => undefined),
    stateSkipped: inUse ? "its node is running" : state && "skipped" in state ? state.skipped : undefined,
    rebuilt,
    failing,
    skipped: skips.map((skip) => skip.index),
    damage,
    ...(isOlderLogDamaged && { isOlderLogDamaged }),
    disk,
  };
}

function hasSoundEnd(directory: string, owner: Identity): Promise<boolean> {
  const reading = readLog(realDisk, directory, owner, { ...OFFLINE_LIMIT, segmentsMax: START_SEGMENTS });
  return reading.then(
    () => true,
    () => false,
  );
}

function findUnfinished(directory: string): "restore" | "recovery" | undefined {
  if (isHalfRecovered(directory)) return "recovery";
  return existsSync(join(directory, RESTORING_FILE)) ? "restore" : undefined;
}

function listSnapshots(directory: string, { clusterId }: Identity): Promise<LocalSnapshot[]> {
  return readSnapshots(realDisk, join(directory, "snapshots"), clusterId);
}

function summarizeLog({ shape, segments, tornBytes }: LogOnDisk): DirectoryReport["log"] {
  const { base, last, hardState } = shape;
  const outline = {
    entries: last.index - base.index,
    last: last.index,
    base: base.index,
    term: hardState.term,
  };
  return { ...outline, segments: segments.length, tornBytes };
}

/**
 * Retries a failed read if the node is running. A write by the node can make one read look like damage, but not several
 * reads in a row.
 */
async function readWithRetries<T>(inUse: boolean, read: () => Promise<T>): Promise<T> {
  for (let times = 1; ; times++) {
    try {
      return await read();
    } catch (error) {
      if (!inUse || times >= READ_ATTEMPTS) throw error;
    }
  }
}

type FoundState =
  /** `isRebuilt` is true if the next start rebuilds state.db from the latest snapshot and the log. */
  | { readonly skipped: string; readonly isRebuilt: boolean }
  | {
      readonly position: SnapshotMeta;
      readonly summary: { readonly applied: number; readonly counters: number; readonly digest: number };
    };

/** Inspects a copy of state.db, because SQLite creates files next to a database even when it only reads. */
async function inspectState(
  directory: string,
  { clusterId }: Identity,
  scratch: Scratch,
): Promise<FoundState> {
  const file = join(directory, STATE_FILE);
  const whole = await fileSize(file);
  if (whole === undefined) return { skipped: "there is none", isRebuilt: true };
  const size = whole + ((await fileSize(`${file}-wal`)) ?? 0);
  if (size > STATE_BYTES_MAX) return { skipped: "it is too large to copy for this check", isRebuilt: false };
  const copy = await scratch.reserve(size);
  if (copy === undefined) return { skipped: `there is no room for a copy in ${tmpdir()}`, isRebuilt: false };
  for (const suffix of ["", "-wal"]) {
    if (existsSync(file + suffix)) await copyWritable(file + suffix, copy + suffix);
  }
  return readState(copy, clusterId);
}

/**
 * Reads the header of state.db (SQLite file format, §1.3), which works for a file that is too large to copy. After a crash,
 * the header lacks the changes in SQLite's WAL.
 */
async function readPageCounts(directory: string): Promise<DirectoryReport["statePages"]> {
  const file = await open(join(directory, STATE_FILE));
  const { buffer } = await file.read(Buffer.alloc(40)).finally(() => file.close());
  const pageBytes = buffer.readUInt16BE(16);
  const pages = buffer.readUInt32BE(28);
  const free = buffer.readUInt32BE(36);
  return { usedBytes: (pages - free) * pageBytes, freeBytes: free * pageBytes };
}

/** Copies a file and makes the copy writable, because replaying the log writes to it. The original may be read-only. */
async function copyWritable(from: string, to: string): Promise<void> {
  await copyFile(from, to, constants.COPYFILE_FICLONE);
  await chmod(to, 0o600);
}

function readState(copy: string, clusterId: string): FoundState {
  try {
    using database = openToRead(copy);
    if (isBlank(database)) return { skipped: "it is empty", isRebuilt: true };
    const { position, totals } = readMeta(database, clusterId);
    // Run SQLite's integrity check, because nothing else detects a damaged index, which hides rows from lookups by
    // key.
    const found = database.pragma("integrity_check(1)", { simple: true });
    if (found !== "ok") throw stateDamage(STATE_FILE, `SQLite reports it as damaged (${String(found)})`);
    verifyRows(database, totals, STATE_FILE);
    readDigests(database, STATE_FILE);
    const { counters, digest } = totals;
    return { position, summary: { applied: position.index, counters, digest } };
  } catch (error) {
    throw withOriginalPath(stateFailure(STATE_FILE, "read state.db", error), copy);
  }
}

/** Replaces the path of the temporary copy with "state.db" in the error message. */
function withOriginalPath(error: Error, copy: string): Error {
  error.message = error.message.replaceAll(copy, STATE_FILE);
  return error;
}

/** What the next start of the node would do. */
interface StartPlan {
  readonly rebuilt: DirectoryReport["rebuilt"];
  /** The snapshot that would replace state.db. */
  readonly restore: LocalSnapshot | undefined;
  readonly log: ReturnType<typeof repairedLog>;
}

/**
 * Works out what the node would do at its next start. Returns undefined if state.db exists but was not inspected.
 * @throws {CorruptionError} if the node would refuse to start because of damage.
 */
async function planStart(
  directory: string,
  log: LogOnDisk,
  snapshots: readonly LocalSnapshot[],
  state: FoundState,
): Promise<StartPlan | undefined> {
  const { hardState, base } = log.shape;
  if ("skipped" in state && !state.isRebuilt) return undefined;
  const position = "position" in state ? state.position : { ...base, index: index(0) };
  const ordered = snapshots.toSorted((a, b) => a.manifest.meta.index - b.manifest.meta.index);
  const found = { ...log, hardState, base, state: position, snapshots: ordered };
  const repair = planRepair(found);
  const metas = snapshots.map(({ manifest }) => manifest.meta);
  await checkUnloaded({ disk: realDisk, directory }, log, { snapshots: metas, state: position });
  const rebuilt: DirectoryReport["rebuilt"][number][] = [];
  // A newly created node has no state.db yet, so that does not count as a rebuild.
  if ("skipped" in state && log.shape.last.index > 0) rebuilt.push("state.db");
  if (repair.takeSnapshot) rebuilt.push("snapshot");
  return { rebuilt, restore: repair.restore, log: repairedLog(repair, found) };
}

interface ReplaySource {
  readonly directory: string;
  readonly member: Identity;
  readonly files: LogOnDisk;
  readonly skips: readonly Skip[];
  /** Holds the copy of state.db, if the directory has that file. */
  readonly scratch: Scratch;
}

/** Replays the log on a copy of the state that the next start would use. */
async function replay({ restore, log }: StartPlan, source: ReplaySource): Promise<StoppingEntry[]> {
  const { directory, member, skips, scratch, files } = source;
  const { base, entries, hardState } = log;
  const bytes = restore?.manifest.bytes ?? 0;
  if (restore !== undefined) await scratch.remove();
  const path = bytes > STATE_BYTES_MAX ? undefined : await scratch.reserve(bytes);
  if (path === undefined) return [];
  if (restore !== undefined)
    await copyWritable(join(directory, "snapshots", `${snapshotName(restore.manifest.meta)}.db`), path);
  const initial = base.index === 0 ? base.configuration : NO_CONFIGURATION;
  const loadable = { ...toLoadable({ disk: realDisk, directory }, files), ...log };
  const skip = await findPendingSkip(skips, loadable);
  const committed = Math.max(hardState.commit, readCommitNote(directory, entries));
  const failures = await findFailingEntries({
    path,
    clusterId: member.clusterId,
    initial,
    log: loadable,
    skip,
  });
  const stopping: StoppingEntry[] = [];
  for (const failure of failures) {
    const entry = await loadEntry(loadable, failure.index);
    assert(entry?.kind === "command", "inspect: only an entry with commands can fail");
    const content = readContent(entry.data);
    stopping.push({ ...failure, ...content, isCommitted: failure.index <= committed });
  }
  return stopping;
}

/**
 * Verifies a snapshot's content. A starting node checks only the file's length, so damage would otherwise go unnoticed
 * until the snapshot is needed.
 * @throws {CorruptionError} if the file does not match its manifest.
 */
async function checkSnapshot(directory: string, { manifest }: LocalSnapshot, inUse: boolean): Promise<void> {
  const name = join("snapshots", snapshotName(manifest.meta));
  const isGone = (): boolean => inUse && !existsSync(join(directory, `${name}.json`));
  try {
    const found = findMismatch(join(directory, `${name}.db`), manifest);
    if (found === undefined || isGone()) return;
    throw new CorruptionError({ file: `${name}.db`, found, advice: SNAPSHOT_ADVICE });
  } catch (error) {
    // A snapshot that has disappeared is not damage: a running node deletes a snapshot once it has a newer one.
    if (!isGone()) throw error;
  }
}

/**
 * Compares the members in identity.json with those in the log. This detects damage to identity.json, which has no
 * checksum but decides which peers may connect.
 * @throws {CorruptionError} if the two disagree on a member's incarnation.
 */
function checkMembers({ members }: Identity, { shape, unloaded, entries }: LogOnDisk): void {
  const known = positionAfter(unloaded ?? shape.base, entries).configuration.members;
  const other = members.find(({ id, incarnation }) => {
    const inLog = known.find((member) => member.id === id);
    return inLog !== undefined && incarnation !== inLog.incarnation;
  });
  if (other === undefined) return;
  const found = `it disagrees with the log about the incarnation (data directory ID) of ${other.id}`;
  throw new CorruptionError({ file: IDENTITY_FILE, found });
}

/** @throws {CorruptionError} if the lock file is not empty. A node cannot lock a non-empty lock file. */
async function checkLock(directory: string): Promise<void> {
  const size = await fileSize(join(directory, LOCK_FILE));
  if (size === undefined || size === 0) return;
  const advice = "stop the node and remove this file, which is only a lock and holds no data";
  throw new CorruptionError({ file: LOCK_FILE, found: `it holds ${size} bytes`, advice });
}
