/**
 * Creates the first node of a new cluster from the state of an old one, for a recovery or a restore. The rows of state.db
 * and the log position stay, and the cluster id changes. A new log starts at that position, with this node as the only
 * voter.
 */

import { randomInt } from "node:crypto";
import { join } from "node:path";
import type { Database } from "better-sqlite3";
import { assert, PAUSE_VERSION, versionFormats } from "../../base/index.ts";
import {
  type Configuration,
  configurationProblem,
  type EntryId,
  type HardState,
  index,
  type Member,
  type RemovedMember,
  type SnapshotMeta,
  type Term,
  term,
} from "../../raft/index.ts";
import type { Totals } from "../../state-machine/index.ts";
import { type Disk, syncNow } from "../disk.ts";
import { createLog } from "../log/wal.ts";
import { MetaWriter, openToWrite, readMeta } from "../state/sqlite-schema.ts";
import type { Identity } from "../types.ts";
import { STATE_FILE } from "./directory.ts";
import { openStore } from "./open.ts";

/** A recovered or restored cluster advances its revision and its session IDs by at least this amount. */
const SERIALS_SKIPPED_MIN: number = 2 ** 32;
const RANDOM_SKIP_MAX: number = 2 ** 40;
/** A clock beyond the year 2112 counts as this many microseconds, which leaves 2^52 safe integers. */
const CLOCK_US_MAX: number = 2 ** 52;
/** Session IDs follow a slower clock than revisions, because the header Raftally-Session allows only 15 digits. */
const SESSION_TICK_US = 10;

/**
 * Returns the revision or session ID at which a new cluster continues. Clients may hold ETags, watch positions and sessions
 * that the old cluster issued after its state was copied. The clock also passes the numbers of an earlier restore of the
 * same backup, because no cluster issues a number every `tickUs` for long. If the clock is wrong, or the old cluster was
 * itself restored recently, a random distance keeps two restores apart instead.
 */
function continuedSerial(stored: number, tickUs: number): number {
  const ticks = (Date.now() * 1_000) / tickUs;
  const serial = Math.max(stored + SERIALS_SKIPPED_MIN, Math.min(ticks, Math.floor(CLOCK_US_MAX / tickUs)));
  return serial === ticks ? serial : serial + randomInt(RANDOM_SKIP_MAX);
}

/**
 * The identity of the only node of a new, already formed cluster.
 * @param version - the cluster version of the data. The format shows it, so that the first start counts as an upgrade of older
 * data. A release that would ignore the pause still refuses the directory.
 */
export function soleIdentity(clusterId: string, self: Member, version: number): Identity {
  const { id, incarnation } = self;
  const format = versionFormats(Math.max(version, PAUSE_VERSION)).identity;
  return { format, clusterId, id, incarnation, formed: true, members: [self] };
}

/**
 * Returns a configuration in which `self` is the only voter. Every other node of the old configuration is marked as
 * removed, so that it can never rejoin (rule R9 in raft/DESIGN.md).
 */
export function soleConfiguration(old: Configuration, self: Member): Configuration {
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
export function soleBase(
  at: EntryId & { readonly chain: number },
  configuration: Configuration,
): SnapshotMeta {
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
export async function createStoreFromState(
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
  // Both syncs are covered: SQLite syncs the file when it closes, and writing identity.json syncs the directory.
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
  withStateDatabase(path, (database) => {
    const { totals } = readMeta(database);
    const sessionsOpened = continuedSerial(totals.sessionsOpened, SESSION_TICK_US);
    const revision = continuedSerial(totals.revision, 1);
    new MetaWriter(database).write({ clusterId, position, totals: { ...totals, sessionsOpened, revision } });
  });
}

export function withStateDatabase<T>(path: string, work: (database: Database) => T): T {
  // Open for writing, because a read-only connection in WAL mode would leave -wal and -shm files
  // behind.
  const database = openToWrite(path);
  try {
    return work(database);
  } finally {
    database.close();
  }
}
