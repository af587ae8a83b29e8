/**
 * Creates the first node of a new cluster from the data of an old one. The source is either a
 * surviving data directory, when the old cluster has permanently lost its majority
 * ({@link recoverDirectory}), or a backup ({@link restoreBackup}). DESIGN.md explains what a
 * recovery keeps and why, and what a crash at each step leaves behind.
 */

import { existsSync, renameSync, rmSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Database } from "better-sqlite3";
import { assert, defined } from "../../base/index.ts";
import type { Totals } from "../../counter/index.ts";
import {
  type Configuration,
  configurationProblem,
  type Entry,
  type EntryId,
  type HardState,
  type Index,
  index,
  isNoConfiguration,
  isVoter,
  type Member,
  memberOf,
  NO_CONFIGURATION,
  type NodeId,
  type RemovedMember,
  type SnapshotMeta,
  type Term,
  term,
} from "../../raft/index.ts";
import { type Disk, realDisk, replaceFile, syncNow, writeFile } from "../disk.ts";
import { CorruptionError, IdentityError, toStoreError } from "../errors.ts";
import { createLog } from "../log/wal.ts";
import { LOG_FOLDER } from "../log/wal-format.ts";
import { extractBackup, inspectBackup } from "../snapshots/backup.ts";
import { copyState } from "../snapshots/snapshot-job.ts";
import { resetStoredClock } from "../state/reset-clock.ts";
import { countExpired, MetaWriter, openToWrite, readMeta, removeSettings } from "../state/sqlite-schema.ts";
import { StateStore } from "../state/state-store.ts";
import type { BackupManifest, Identity, Recovery, Restored } from "../types.ts";
import { isHalfRecovered, RECOVERED_FOLDER, refuseHalfRecovered, STAGING_FOLDER } from "./directory.ts";
import {
  IDENTITY_FILE,
  loadIdentity,
  RESTORING_FILE,
  randomIncarnation,
  refuseData,
  replaceIdentity,
  requireClusterId,
  syncParent,
} from "./identity.ts";
import { type DirectoryLock, lockDirectory } from "./lock.ts";
import { openStore } from "./open.ts";
import { CHUNK_ENTRIES } from "./replay.ts";

export const STATE_FILE = "state.db";
const SNAPSHOT_FOLDER = "snapshots";

interface RecoverOptions {
  readonly directory: string;
  /**
   * The id of the new cluster, which must differ from the old one. Optional only when finishing an
   * interrupted recovery.
   */
  readonly clusterId?: string;
  /** The new host:port at which peers reach the node. Defaults to the old address. */
  readonly peer?: string;
  /** The URL that clients are redirected to. Defaults to the old URL. */
  readonly api?: string;
}

/** The file that holds the result of a recovery until all recovered files have been moved into place. */
const REPORT_FILE = "report.json";
/**
 * The files and folders of a data directory, in the order in which a recovery moves them into place. identity.json
 * comes last, because the other files are valid only with the new identity.
 */
const PARTS: readonly string[] = [LOG_FOLDER, SNAPSHOT_FOLDER, STATE_FILE, IDENTITY_FILE];

const NEEDS_CLUSTER_ID = "recovery: a new recovery needs a cluster id";
const DAMAGE_ADVICE =
  "a damaged directory cannot be recovered, because its missing data would be lost permanently: recover the directory of " +
  "another surviving node, or restore a backup with `raftally restore`";

/**
 * Turns the data directory of a stopped node into a one-node cluster with a new cluster id and a
 * fresh incarnation. The other nodes of the old cluster are marked as removed, so that they can
 * never join or vote. An interrupted recovery is finished under the cluster id that it started
 * with.
 *
 * @throws {IdentityError} (rejects) if this is not a data directory, its node is running or was
 *   never in a cluster, or `clusterId` is the old id or differs from that of the interrupted
 *   recovery.
 * @throws {CorruptionError} (rejects) if the directory is damaged. Nothing was changed.
 * @throws {NewerFormatError} (rejects) if a later version of Raftally wrote it.
 * @throws {EntryFailure} (rejects) if an entry cannot be applied. The old node is unchanged.
 * @throws {StorageFailure} (rejects) if the disk failed. The next recovery restarts or resumes.
 */
export async function recoverDirectory(options: RecoverOptions, disk: Disk = realDisk): Promise<Recovery> {
  const { directory, clusterId } = options;
  if (clusterId !== undefined) requireClusterId(clusterId);
  requireDirectory(directory);
  const lock = lockDirectory(directory);
  try {
    const resumed = isHalfRecovered(directory);
    if (!resumed)
      await stageRecovery(disk, { ...options, clusterId: defined(clusterId, NEEDS_CLUSTER_ID) }, lock);
    const recovery = await installRecovery(disk, directory);
    refuseOtherRecovery(recovery, options);
    return { ...recovery, resumed };
  } catch (error) {
    throw toStoreError(`recover ${directory}`, withAdvice(error));
  } finally {
    lock.release();
  }
}

/** Describes the data that a recovery of a directory would start from. */
export interface RecoveryOutlook {
  readonly identity: Identity;
  /**
   * The last entry in the log. If several nodes survived, the operator should recover the node whose last entry has the
   * highest term, and then the highest index. That node has every acknowledged entry that any survivor has, and is the
   * one that Raft would elect (§5.4.1 of the Raft paper).
   */
  readonly last: EntryId;
  /** The highest index that this node knows to be committed. */
  readonly knownCommitted: Index;
  /** The voters of the old cluster, according to this node's latest configuration. */
  readonly voters: readonly NodeId[];
}

/**
 * Previews {@link recoverDirectory}. The directory is opened as for a normal start of the node, and is not changed
 * otherwise. Returns undefined if an interrupted recovery only has to be finished.
 * @throws the same errors as {@link recoverDirectory}.
 */
export async function recoveryOutlook(
  directory: string,
  disk: Disk = realDisk,
): Promise<RecoveryOutlook | undefined> {
  requireDirectory(directory);
  const lock = lockDirectory(directory);
  try {
    if (isHalfRecovered(directory)) return undefined;
    const identity = await formedIdentity(directory);
    const { last, hardState, configuration } = await readSurvivorLog(disk, directory, identity, lock);
    const { index, term } = last;
    return {
      identity,
      last: { index, term },
      knownCommitted: hardState.commit,
      voters: configuration.voters,
    };
  } catch (error) {
    throw toStoreError(`read ${directory}`, withAdvice(error));
  } finally {
    lock.release();
  }
}

function requireDirectory(directory: string): void {
  if (existsSync(join(directory, IDENTITY_FILE))) return;
  throw new IdentityError(
    "unreadable",
    `${directory} is not the data directory of a node (it has no ${IDENTITY_FILE}); specify the directory of a surviving node.`,
  );
}

function withAdvice(error: unknown): unknown {
  if (!(error instanceof CorruptionError)) return error;
  const { file, offset, found } = error;
  return new CorruptionError({
    file,
    found,
    advice: DAMAGE_ADVICE,
    cause: error,
    ...(offset !== undefined && { offset }),
  });
}

/** Throws if this call finished an interrupted recovery that used a different cluster id than the one requested now. */
function refuseOtherRecovery({ identity }: Recovery, { directory, clusterId }: RecoverOptions): void {
  if (clusterId === undefined || identity.clusterId === clusterId) return;
  throw new IdentityError(
    "otherCluster",
    `an earlier recovery of ${directory} to cluster "${identity.clusterId}" was interrupted and has now been completed; ` +
      `start the node with that cluster ID, or run the command again to recover it to "${clusterId}".`,
  );
}

type NewRecovery = RecoverOptions & { readonly clusterId: string };

/**
 * Builds the new cluster's complete data directory in the folder `recovered` (steps 1 to 3 of the crash table in
 * DESIGN.md).
 */
async function stageRecovery(disk: Disk, options: NewRecovery, lock: DirectoryLock): Promise<void> {
  const { directory, clusterId } = options;
  const staging = join(directory, STAGING_FOLDER);
  rmSync(staging, { recursive: true, force: true });
  const old = await oldIdentity(options);
  const survivor = await readSurvivorLog(disk, directory, old, lock);
  const self = recoveredMember(old, survivor.configuration, options);
  const identity = soleIdentity(clusterId, self);
  const configuration = soleConfiguration(survivor.configuration, self);
  await mkdir(staging, { mode: 0o750 });
  await copyState(join(directory, STATE_FILE), join(staging, STATE_FILE));
  await applyRemaining(staging, old.clusterId, survivor.entries);
  const base = soleBase(survivor.last, configuration);
  const { revision } = withStateDatabase(join(staging, STATE_FILE), readMeta).totals;
  const totals = await createStoreFromState(disk, staging, {
    identity,
    base,
    termAtLeast: survivor.hardState.term,
  });
  await replaceIdentity(disk, staging, identity);
  const recovery: Recovery = {
    identity,
    previous: { clusterId: old.clusterId, incarnation: old.incarnation },
    base,
    knownCommitted: survivor.hardState.commit,
    unconfirmed: survivor.last.index - survivor.hardState.commit,
    wasVoter: isVoter(survivor.configuration, old.id),
    counters: totals.counters,
    revision,
    newRevision: totals.revision,
    digest: totals.digest,
    removed: configuration.removed,
    resumed: false,
  };
  await writeFile(disk, join(staging, REPORT_FILE), Buffer.from(`${JSON.stringify(recovery, null, 2)}\n`));
  for (const part of PARTS) assert(existsSync(join(staging, part)), "recovery: every part was made");
  await disk.syncDirectory(staging);
  await disk.rename(staging, join(directory, RECOVERED_FOLDER));
  await disk.syncDirectory(directory);
}

async function formedIdentity(directory: string): Promise<Identity> {
  const old = defined(await loadIdentity(directory), "recovery: identity.json was seen");
  if (!old.formed) {
    throw new IdentityError(
      "otherMembers",
      `${directory} belongs to a node whose cluster never formed, so there is nothing to recover; create a new cluster.`,
    );
  }
  return old;
}

async function oldIdentity({ directory, clusterId }: NewRecovery): Promise<Identity> {
  const old = await formedIdentity(directory);
  if (old.clusterId === clusterId) {
    throw new IdentityError(
      "otherCluster",
      `${directory} belongs to cluster "${clusterId}" now, and nodes of that cluster must not mix with the recovered ` +
        "cluster; specify a different cluster ID.",
    );
  }
  return old;
}

/** The log of the surviving node. */
interface SurvivorLog {
  readonly hardState: HardState;
  /** The last entry in the log. If the log has no entries, the position at which it starts. */
  readonly last: EntryId & { readonly chain: number };
  /** The latest configuration in the log, committed or not (§6 of the Raft paper). */
  readonly configuration: Configuration;
  /** The entries that state.db has not applied yet. */
  readonly entries: readonly Entry[];
}

/**
 * Reads the log by opening the store, as a starting node would. Opening finishes interrupted work and refuses damaged
 * data.
 */
async function readSurvivorLog(
  disk: Disk,
  directory: string,
  old: Identity,
  lock: DirectoryLock,
): Promise<SurvivorLog> {
  const borrowed = { directory: lock.directory, release: () => undefined };
  const store = await openStore({ directory, identity: old, disk, lock: borrowed });
  try {
    const { hardState, base, entries, applied } = store.recovered;
    const changed = entries.findLast((entry) => entry.kind === "configuration");
    const configuration = changed?.configuration ?? base.configuration;
    if (isNoConfiguration(configuration)) throw receivedNothing(directory, old);
    return {
      hardState,
      last: entries.at(-1) ?? base,
      configuration,
      entries: entries.filter((entry) => entry.index > applied),
    };
  } finally {
    await store.close();
  }
}

function receivedNothing(directory: string, { clusterId }: Identity): IdentityError {
  return new IdentityError(
    "otherMembers",
    `${directory} belongs to a node that joined cluster "${clusterId}" but has not received any data yet; ` +
      "recover the directory of another node.",
  );
}

/**
 * Returns this node as a member of the new cluster. It keeps its addresses unless the options
 * override them.
 */
function recoveredMember(old: Identity, configuration: Configuration, { peer, api }: RecoverOptions): Member {
  const known = memberOf(configuration, old.id) ?? old.members.find(({ id }) => id === old.id);
  const { peer: oldPeer, api: oldApi } = defined(known, "recovery: identity.json names its own node");
  return { id: old.id, incarnation: randomIncarnation(), peer: peer ?? oldPeer, api: api ?? oldApi };
}

/** Applies the remaining log entries to the copy of state.db in the folder `staging`. */
async function applyRemaining(staging: string, clusterId: string, entries: readonly Entry[]): Promise<void> {
  const state = await StateStore.open({
    path: join(staging, STATE_FILE),
    clusterId,
    initial: NO_CONFIGURATION,
  });
  try {
    for (let at = 0; at < entries.length; at += CHUNK_ENTRIES) {
      await state.apply(entries.slice(at, at + CHUNK_ENTRIES), false);
    }
    // Commit explicitly: the copy of state.db has no log from which uncommitted changes could be replayed.
    await state.commit();
  } finally {
    await state.close();
  }
}

/**
 * Replaces each old file with its recovered version (steps 4 and 5 of the crash table in
 * DESIGN.md).
 */
async function installRecovery(disk: Disk, directory: string): Promise<Recovery> {
  const folder = join(directory, RECOVERED_FOLDER);
  // report.json needs no validation: it was fully written before the staging folder was renamed to `recovered`.
  const recovery = JSON.parse(await readFile(join(folder, REPORT_FILE), "utf8")) as Recovery;
  for (const part of PARTS) {
    if (!existsSync(join(folder, part))) continue;
    // Delete the old file or folder, unless it is identity.json. The rename below replaces that file atomically, so
    // that the directory always has an identity.
    if (part !== IDENTITY_FILE) rmSync(join(directory, part), { recursive: true, force: true });
    if (part === STATE_FILE) {
      // Remove the old state.db's WAL and other side files, or SQLite would replay that WAL onto the new file.
      for (const suffix of ["-wal", "-shm", ".new"]) {
        rmSync(join(directory, STATE_FILE + suffix), { force: true });
      }
    }
    await disk.syncDirectory(directory);
    renameSync(join(folder, part), join(directory, part));
    await disk.syncDirectory(directory);
    await disk.syncDirectory(folder);
  }
  // Rename the folder before deleting it. Otherwise a crash during the deletion could leave `recovered` without
  // report.json, and the data directory could never be opened again.
  renameSync(folder, join(directory, STAGING_FOLDER));
  await disk.syncDirectory(directory);
  rmSync(join(directory, STAGING_FOLDER), { recursive: true, force: true });
  return recovery;
}

/* Restoring a backup. */

interface RestoreOptions {
  /** The path of the backup file. */
  readonly file: string;
  /** The data directory to create. It must be empty, missing, or left over from an interrupted restore. */
  readonly directory: string;
  /** The id of the new cluster, which must differ from the old one. */
  readonly clusterId: string;
  readonly id: NodeId;
  /** The host:port at which peers reach the node. */
  readonly peer: string;
  /** The URL that clients are sent to, without a trailing slash. */
  readonly api: string;
  /** Omits the cluster settings whose names start with this prefix. */
  readonly withoutSettings?: string | undefined;
  /** Sets the cluster time back to this machine's clock, if it is ahead. */
  readonly resetClock?: boolean;
}

/**
 * The files that a restore creates in a data directory, including those that a crash may leave
 * behind.
 */
const RESTORED_PARTS: readonly string[] = [
  LOG_FOLDER,
  SNAPSHOT_FOLDER,
  ...["", "-wal", "-shm", "-journal", ".new", ".new-journal"].map((suffix) => STATE_FILE + suffix),
];

/**
 * Restores a backup as a one-node cluster. The nodes of the old cluster are marked as removed, so that they can never
 * join or vote. New nodes join in the usual way. If the restore fails, its files are removed, either immediately or by
 * the next restore.
 *
 * @throws {BackupError} (rejects) if the backup is invalid; see `readBackup`.
 * @throws {IdentityError} (rejects) if the directory is in use, not writable or not empty, or `clusterId` is the old
 * id.
 * @throws {StorageFailure} (rejects) if the disk failed.
 */
export async function restoreBackup(options: RestoreOptions, disk: Disk = realDisk): Promise<Restored> {
  const { directory, clusterId, file } = options;
  requireClusterId(clusterId);
  const backup = await inspectBackup(file);
  refuseOldCluster(clusterId, backup);
  const lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    await clear(disk, directory);
    return await restoreInto(disk, options);
  } catch (error) {
    cleanUp(directory);
    throw toStoreError(`restore ${file} to ${directory}`, error);
  } finally {
    lock.release();
  }
}

/** Tries to remove the files of a failed restore. If that fails, the next restore removes them. */
function cleanUp(directory: string): void {
  if (!existsSync(join(directory, RESTORING_FILE)) || existsSync(join(directory, IDENTITY_FILE))) return;
  try {
    removeParts(directory);
    rmSync(join(directory, RESTORING_FILE));
  } catch {
    // Ignore this error, so that the original failure is the one reported.
  }
}

/**
 * Refuses to reuse the backup's cluster id, because nodes could confuse two clusters with the same
 * id.
 */
function refuseOldCluster(clusterId: string, backup: BackupManifest): void {
  if (clusterId !== backup.clusterId) return;
  throw new IdentityError(
    "otherCluster",
    `the backup was taken from cluster "${clusterId}", whose nodes may still be running; restore it with a different cluster ID.`,
  );
}

/** Removes what an interrupted restore has left, and refuses a directory that holds anything else. */
async function clear(disk: Disk, directory: string): Promise<void> {
  const wasInterrupted = existsSync(join(directory, RESTORING_FILE));
  await refuseData(disk, directory, wasInterrupted ? [RESTORING_FILE, ...RESTORED_PARTS] : []);
  removeParts(directory);
  await disk.syncDirectory(directory);
  await syncParent(disk, directory);
}

function removeParts(directory: string): void {
  for (const name of RESTORED_PARTS) rmSync(join(directory, name), { recursive: true, force: true });
}

async function restoreInto(disk: Disk, options: RestoreOptions): Promise<Restored> {
  const { file, directory, clusterId, id, peer, api, withoutSettings, resetClock } = options;
  const path = join(directory, STATE_FILE);
  await writeRestoreMarker(disk, options);
  const backup = await extractBackup(file, path, disk);
  // Check the cluster id again, because the backup file may have been replaced since it was first inspected.
  refuseOldCluster(clusterId, backup);
  const settings = withStateDatabase(path, (database) => removeSettings(database, withoutSettings));
  const clockReset = resetClock
    ? withStateDatabase(path, (database) => resetStoredClock(database, Date.now()))
    : undefined;
  const self: Member = { id, incarnation: randomIncarnation(), peer, api };
  const identity = soleIdentity(clusterId, self);
  const base = soleBase(backup.meta, soleConfiguration(backup.meta.configuration, self));
  const { digest, counters, revision, time } = await createStoreFromState(disk, directory, {
    identity,
    base,
    termAtLeast: base.term,
  });
  const isWhole = withoutSettings === undefined && clockReset === undefined;
  assert(!isWhole || digest === backup.digest, "restore: the state has the digest of the backup");
  await replaceIdentity(disk, directory, identity);
  await disk.remove(join(directory, RESTORING_FILE));
  await disk.syncDirectory(directory);
  // Count the counters that have already expired. The new cluster removes them as soon as it starts serving.
  const ended = withStateDatabase(path, (database) => countExpired(database, Math.max(time, Date.now())));
  return {
    identity,
    backup,
    base,
    digest,
    counters,
    newRevision: revision,
    time,
    clockReset,
    ended,
    settings,
  };
}

function withStateDatabase<T>(path: string, work: (database: Database) => T): T {
  // Open for writing, because a read-only connection in WAL mode would leave -wal and -shm files
  // behind.
  const database = openToWrite(path);
  try {
    return work(database);
  } finally {
    database.close();
  }
}

async function writeRestoreMarker(
  disk: Disk,
  { directory, file, clusterId, id }: RestoreOptions,
): Promise<void> {
  const path = join(directory, RESTORING_FILE);
  const text = `${JSON.stringify({ format: 1, file, clusterId, id }, null, 2)}\n`;
  await replaceFile(disk, path, Buffer.from(text));
}

/*
 * Helpers shared by recovery and restore. Both operations keep the rows of state.db and the log position, and change
 * the cluster id. They start a new log at that position, with this node as the only voter.
 */

/**
 * A recovered or restored cluster advances its next session id by this amount. The old cluster may have opened more
 * sessions after its state was copied. Their ids must not be reused, so that clients that still send them are refused.
 */
const SESSION_IDS_SKIPPED: number = 2 ** 32;

/** A recovered or restored cluster advances its revision by at least this amount. */
const REVISIONS_SKIPPED: number = 2 ** 32;
/** A clock beyond the year 2112 counts as this many microseconds, which leaves 2^52 safe integers for revisions. */
const REVISION_CLOCK_MAX: number = 2 ** 52;

/**
 * Returns the revision at which a new cluster continues. Clients may hold ETags and watch positions that the old cluster
 * issued after its state was copied. The clock, in microseconds, also passes the revisions of an earlier restore of the
 * same backup, because no cluster makes a million changes a second for long.
 */
function continuedRevision(stored: number): number {
  return Math.max(stored + REVISIONS_SKIPPED, Math.min(Date.now() * 1_000, REVISION_CLOCK_MAX));
}

/** The identity of the only node of a new, already formed cluster. */
function soleIdentity(clusterId: string, self: Member): Identity {
  const { id, incarnation } = self;
  return { format: 1, clusterId, id, incarnation, formed: true, members: [self] };
}

/**
 * Returns a configuration in which `self` is the only voter. Every other node of the old configuration is marked as
 * removed, so that it can never rejoin (rule R9 in raft/DESIGN.md).
 */
function soleConfiguration(old: Configuration, self: Member): Configuration {
  const gone = [...old.members, ...old.removed]
    .filter(({ id }) => id !== self.id)
    .map(({ id, incarnation }): RemovedMember => ({ id, incarnation }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  const configuration: Configuration = {
    ...old,
    voters: [self.id],
    outgoing: [],
    learners: [],
    members: [self],
    removed: gone,
  };
  assert(
    configurationProblem(configuration) === undefined,
    "recovery: a sole voter is a valid configuration",
  );
  return configuration;
}

/**
 * Returns the position at which the new cluster's log starts: position `at` of the old log, with the new configuration.
 * The position is at least 1, so that joining nodes get a snapshot. The log alone would not give them the revision.
 */
function soleBase(at: EntryId & { readonly chain: number }, configuration: Configuration): SnapshotMeta {
  const start = at.index === 0 ? { index: index(1), term: term(1) } : { index: at.index, term: at.term };
  return { ...start, chain: at.chain, configuration, configurationIndex: start.index };
}

/**
 * Durably creates the log and the snapshots for a state.db that was copied into `directory`. Does not write
 * identity.json. The directory must contain no other data.
 * @param termAtLeast - the highest term that this node has seen.
 * @returns the totals of the state, read while verifying the new store.
 * @throws {CorruptionError | StorageFailure} (rejects) like `openStore`.
 */
async function createStoreFromState(
  disk: Disk,
  directory: string,
  made: { readonly identity: Identity; readonly base: SnapshotMeta; readonly termAtLeast: Term },
): Promise<Totals> {
  const { identity, base, termAtLeast } = made;
  const path = join(directory, STATE_FILE);
  relabel(path, identity.clusterId, base);
  const latest = termAtLeast > base.term ? termAtLeast : base.term;
  const hardState: HardState = { term: latest, vote: undefined, commit: base.index };
  await createLog(disk, directory, { owner: identity, base, hardState });
  const totals = await verify(disk, directory, identity, base);
  syncNow(path);
  await disk.syncDirectory(directory);
  return totals;
}

/**
 * Verifies the new store by opening it, as a starting node would. Opening the store
 * also takes the snapshot that covers the earlier entries.
 */
async function verify(
  disk: Disk,
  directory: string,
  identity: Identity,
  base: SnapshotMeta,
): Promise<Totals> {
  // Pass a dummy lock, because the caller already holds the real lock of the data directory.
  const lock = { directory, release: () => undefined };
  const store = await openStore({ directory, identity, disk, lock });
  try {
    const { recovered } = store;
    assert(recovered.applied === base.index, "recovery: the state and the log are at the same entry");
    assert(recovered.entries.length === 0, "recovery: the new log is empty");
    assert(recovered.snapshot?.index === base.index, "recovery: the log starts after a snapshot");
    return await store.totals();
  } finally {
    await store.close();
  }
}

/** Rewrites the cluster id and log position stored in a state.db, and skips session ids and revisions. */
function relabel(path: string, clusterId: string, position: SnapshotMeta): void {
  const database = openToWrite(path);
  try {
    const { totals } = readMeta(database);
    const sessionsOpened = totals.sessionsOpened + SESSION_IDS_SKIPPED;
    const revision = continuedRevision(totals.revision);
    new MetaWriter(database).write({ clusterId, position, totals: { ...totals, sessionsOpened, revision } });
  } finally {
    database.close();
  }
}
