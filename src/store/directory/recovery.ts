/**
 * Makes the first node of a new cluster from the rows of an old one: out of a surviving data directory, when a
 * majority of the old cluster is lost for good ({@link recoverDirectory}), or out of a backup ({@link
 * restoreBackup}). What a recovery keeps and why, and what a crash at any step leaves, is in DESIGN.md.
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
} from "../../raft/index.ts";
import { type Disk, realDisk, replaceFile, syncNow, writeFile } from "../disk.ts";
import { CorruptionError, IdentityError, toStoreError } from "../errors.ts";
import { createLog } from "../log/wal.ts";
import { LOG_FOLDER } from "../log/wal-format.ts";
import { extractBackup, inspectBackup } from "../snapshots/backup.ts";
import { copyState } from "../snapshots/snapshot-job.ts";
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
  /** Of the new cluster; never that of the old one. May be left out only where an interrupted recovery is finished. */
  readonly clusterId?: string;
  /** Where its peers reach it from now on, host:port; as before if left out. */
  readonly peer?: string;
  /** The URL that clients are sent to; as before if left out. */
  readonly api?: string;
}

/** The result of the recovery, kept until everything is in place. */
const REPORT_FILE = "report.json";
/** In the order in which they are put in place; identity.json makes the rest valid. */
const PARTS: readonly string[] = [LOG_FOLDER, SNAPSHOT_FOLDER, STATE_FILE, IDENTITY_FILE];

const NEEDS_CLUSTER_ID = "recovery: a new recovery needs a cluster id";
const DAMAGE_ADVICE =
  "a damaged directory is not recovered, because what is missing in it would be missing for good: recover that of " +
  "another surviving node, or restore a backup with `raftally restore`";

/**
 * Turns the data directory of a stopped node into a one-node cluster under a new cluster id, with a fresh incarnation.
 * The other nodes of the old cluster are removed ones in it, so that none of them can ever join or vote.
 * One that was interrupted is finished under the cluster id that it was begun with.
 * @throws {IdentityError} (rejects) it is no data directory, its node is running, or never was in a cluster, or
 *   `clusterId` is the old one, or another than that of the recovery that it finished.
 * @throws {CorruptionError} (rejects) it is damaged; nothing was changed.
 * @throws {NewerFormatError} (rejects) a later version of Raftally wrote it.
 * @throws {EntryFailure} (rejects) an entry cannot be applied; the old node is unchanged.
 * @throws {StorageFailure} (rejects) the disk failed; the next recovery begins again or goes on.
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

/** What a recovery of a directory would start from. */
export interface RecoveryOutlook {
  readonly identity: Identity;
  /**
   * The last entry it holds. Of several survivors, the one whose last entry has the highest term, and then the highest
   * index, has every acknowledged entry that any of them has: they would elect it (§5.4.1).
   */
  readonly last: EntryId;
  /** Up to here this node knows that its entries were acknowledged. */
  readonly knownCommitted: Index;
  /** Those of the old cluster, in the latest configuration that this node holds. */
  readonly voters: readonly NodeId[];
}

/**
 * Reads what {@link recoverDirectory} would start from, as the node itself would at its start; nothing else is changed.
 * Undefined if a recovery of this directory was interrupted and only has to be finished.
 * @throws as {@link recoverDirectory}.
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
    `${directory} is not the data directory of a node (it has no ${IDENTITY_FILE}); name one of a surviving node.`,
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

/** An interrupted recovery is finished under its own cluster id, and the operator has to know. */
function refuseOtherRecovery({ identity }: Recovery, { directory, clusterId }: RecoverOptions): void {
  if (clusterId === undefined || identity.clusterId === clusterId) return;
  throw new IdentityError(
    "otherCluster",
    `an earlier recovery of ${directory} to cluster "${identity.clusterId}" had been interrupted and is finished now; ` +
      `start the node with that cluster id, or recover it to "${clusterId}" once more.`,
  );
}

type NewRecovery = RecoverOptions & { readonly clusterId: string };

/** Steps 1 to 3 of the crash table: a whole directory of the new cluster in `recovered`. */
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
    unconfirmed: base.index - survivor.hardState.commit,
    wasVoter: isVoter(survivor.configuration, old.id),
    counters: totals.counters,
    revision: totals.revision,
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
      `${directory} belongs to a node whose cluster never formed, so that there is nothing to recover; make a new cluster.`,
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
        "one; recover it under another cluster id.",
    );
  }
  return old;
}

/** What the old node holds. */
interface SurvivorLog {
  readonly hardState: HardState;
  /** The latest entry, or what the log begins after if there is none. */
  readonly last: EntryId & { readonly chain: number };
  /** The latest configuration in the log, committed or not (§6). */
  readonly configuration: Configuration;
  /** What state.db has not applied. */
  readonly entries: readonly Entry[];
}

/** Opens the directory as its node would: what a crash interrupted is finished, what is damaged refused. */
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
    `${directory} belongs to a node that joined cluster "${clusterId}" and has received nothing of it yet; ` +
      "recover the directory of another node.",
  );
}

/** This node as it will be, where it was unless told otherwise. */
function recoveredMember(old: Identity, configuration: Configuration, { peer, api }: RecoverOptions): Member {
  const known = memberOf(configuration, old.id) ?? old.members.find(({ id }) => id === old.id);
  const { peer: oldPeer, api: oldApi } = defined(known, "recovery: identity.json names its own node");
  return { id: old.id, incarnation: randomIncarnation(), peer: peer ?? oldPeer, api: api ?? oldApi };
}

/** Brings the copy of the state to the end of the log. */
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
    // There is no log behind this copy to replay what was not committed.
    await state.commit();
  } finally {
    await state.close();
  }
}

/** Steps 4 and 5: each part takes the place of the old one. */
async function installRecovery(disk: Disk, directory: string): Promise<Recovery> {
  const folder = join(directory, RECOVERED_FOLDER);
  // It was written whole before the folder got this name.
  const recovery = JSON.parse(await readFile(join(folder, REPORT_FILE), "utf8")) as Recovery;
  for (const part of PARTS) {
    if (!existsSync(join(folder, part))) continue;
    // identity.json is replaced in one step, so that the directory is that of a node at every moment.
    if (part !== IDENTITY_FILE) rmSync(join(directory, part), { recursive: true, force: true });
    if (part === STATE_FILE) {
      // SQLite would replay the old state's WAL onto the new file.
      for (const suffix of ["-wal", "-shm", ".new"]) {
        rmSync(join(directory, STATE_FILE + suffix), { force: true });
      }
    }
    await disk.syncDirectory(directory);
    renameSync(join(folder, part), join(directory, part));
    await disk.syncDirectory(directory);
    await disk.syncDirectory(folder);
  }
  // In one step, because a folder of this name without its report would stand in the way for good.
  renameSync(folder, join(directory, STAGING_FOLDER));
  await disk.syncDirectory(directory);
  rmSync(join(directory, STAGING_FOLDER), { recursive: true, force: true });
  return recovery;
}

/* Restoring a backup. */

interface RestoreOptions {
  /** The backup. */
  readonly file: string;
  /** Empty, or not there yet, or left by a restore that was interrupted. */
  readonly directory: string;
  /** Of the new cluster; never that of the old one. */
  readonly clusterId: string;
  readonly id: NodeId;
  /** host:port for its peers. */
  readonly peer: string;
  /** The URL that clients are sent to, without a trailing slash. */
  readonly api: string;
  /** Leaves out the settings of the cluster whose names begin with this. */
  readonly withoutSettings?: string | undefined;
}

/** What a restore makes in a data directory, and what a crash in the middle of it may leave. */
const RESTORED_PARTS: readonly string[] = [
  LOG_FOLDER,
  SNAPSHOT_FOLDER,
  ...["", "-wal", "-shm", "-journal", ".new", ".new-journal"].map((suffix) => STATE_FILE + suffix),
];

/**
 * Restores a backup to a one-node cluster. The nodes of the old cluster are removed ones in it, so that none of them
 * can ever join or vote; further nodes join it as they would join any other.
 * @throws {BackupError} (rejects) the backup is not whole, see `readBackup`.
 * @throws {IdentityError} (rejects) the directory is in use, not writable or not empty, or `clusterId` is the old one.
 * @throws {StorageFailure} (rejects) the disk failed. In every case a directory that was empty is so again, or left to
 *   be cleared away by the next restore.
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

/** Clears away what a failed restore has made, if possible. The next restore does the same first. */
function cleanUp(directory: string): void {
  if (!existsSync(join(directory, RESTORING_FILE)) || existsSync(join(directory, IDENTITY_FILE))) return;
  try {
    removeParts(directory);
    rmSync(join(directory, RESTORING_FILE));
  } catch {
    // The first failure is the one to report.
  }
}

/** Two clusters of one id could be mixed up by their nodes. */
function refuseOldCluster(clusterId: string, backup: BackupManifest): void {
  if (clusterId !== backup.clusterId) return;
  throw new IdentityError(
    "otherCluster",
    `the backup is of cluster "${clusterId}" itself, whose nodes may still be there; restore it under another cluster id.`,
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
  const { file, directory, clusterId, id, peer, api, withoutSettings } = options;
  const path = join(directory, STATE_FILE);
  await writeRestoreMarker(disk, options);
  const backup = await extractBackup(file, path, disk);
  // It may have been replaced since it was looked at.
  refuseOldCluster(clusterId, backup);
  const settings = withStateDatabase(path, (database) => removeSettings(database, withoutSettings));
  const self: Member = { id, incarnation: randomIncarnation(), peer, api };
  const identity = soleIdentity(clusterId, self);
  const base = soleBase(backup.meta, soleConfiguration(backup.meta.configuration, self));
  const { digest } = await createStoreFromState(disk, directory, { identity, base, termAtLeast: base.term });
  const isWhole = withoutSettings === undefined;
  assert(!isWhole || digest === backup.digest, "restore: the state has the digest of the backup");
  await replaceIdentity(disk, directory, identity);
  await disk.remove(join(directory, RESTORING_FILE));
  await disk.syncDirectory(directory);
  // The new cluster removes them as soon as it serves.
  const ended = withStateDatabase(path, (database) => countExpired(database, Date.now()));
  return { identity, backup, base, digest, ended, settings };
}

function withStateDatabase<T>(path: string, work: (database: Database) => T): T {
  // To read a file in WAL mode alone would leave files beside it.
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
 * What both have in common: the same rows at the same position of the log, under another cluster id, and a log that
 * begins there with this node as the only voter.
 */

/**
 * Session ids that a new cluster skips. The old cluster may have opened some that the copy of its state does not
 * know, and a client that continues in one of them must be refused.
 */
const SESSION_IDS_SKIPPED: number = 2 ** 32;

/** A new cluster's identity of this node: it is alone and formed. */
function soleIdentity(clusterId: string, self: Member): Identity {
  const { id, incarnation } = self;
  return { format: 1, clusterId, id, incarnation, formed: true, members: [self] };
}

/**
 * The configuration in which `self` is the only voter, and every other node that the old one lists is removed, so
 * that none of them can come back (R9).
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
    "generation: a sole voter is a valid configuration",
  );
  return configuration;
}

/** Where the new cluster begins: at an entry of the old one's log, with a configuration of its own. */
function soleBase(at: EntryId & { readonly chain: number }, configuration: Configuration): SnapshotMeta {
  return { index: at.index, term: at.term, chain: at.chain, configuration, configurationIndex: at.index };
}

/**
 * Makes the rest of what `identity` remembers around the copy of a state, `state.db` in `directory`: everything but
 * identity.json, durably. Nothing else may be there.
 * @param termAtLeast the highest term that this node has known.
 * @returns the totals of the state, read from the store that was opened to verify it.
 * @throws {CorruptionError | StorageFailure} (rejects) as `openStore`.
 */
async function createStoreFromState(
  disk: Disk,
  directory: string,
  made: { readonly identity: Identity; readonly base: SnapshotMeta; readonly termAtLeast: Term },
): Promise<Totals> {
  const { identity, base, termAtLeast } = made;
  const path = join(directory, STATE_FILE);
  relabel(path, identity.clusterId, base);
  const term = termAtLeast > base.term ? termAtLeast : base.term;
  const hardState: HardState = { term, vote: undefined, commit: base.index };
  await createLog(disk, directory, { owner: identity, base, hardState });
  const totals = await verify(disk, directory, identity, base);
  syncNow(path);
  await disk.syncDirectory(directory);
  return totals;
}

/** Opens the store as a node would; where the log does not begin at 0 that takes the snapshot it relies on. */
async function verify(
  disk: Disk,
  directory: string,
  identity: Identity,
  base: SnapshotMeta,
): Promise<Totals> {
  // The caller holds the lock of the data directory.
  const lock = { directory, release: () => undefined };
  const store = await openStore({ directory, identity, disk, lock });
  try {
    const { recovered } = store;
    assert(recovered.applied === base.index, "generation: state and log stand at the same entry");
    assert(recovered.entries.length === 0, "generation: the log begins empty");
    assert(
      recovered.base.index === index(0) || recovered.snapshot?.index === base.index,
      "generation: a log that begins later has its snapshot",
    );
    return await store.totals();
  } finally {
    await store.close();
  }
}

/** Gives a state to another cluster, at a position of its choosing. */
function relabel(path: string, clusterId: string, position: SnapshotMeta): void {
  const database = openToWrite(path);
  try {
    const { totals } = readMeta(database);
    const sessionsOpened = totals.sessionsOpened + SESSION_IDS_SKIPPED;
    new MetaWriter(database).write({ clusterId, position, totals: { ...totals, sessionsOpened } });
  } finally {
    database.close();
  }
}
