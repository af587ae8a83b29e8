/** Opens and locks a data directory, and gives access to its identity, its known members and its store. */

import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../../base/index.ts";
import type { Member, NodeId } from "../../raft/index.ts";
import { type Disk, realDisk } from "../disk.ts";
import { IdentityError, StorageFailure } from "../errors.ts";
import { createLog } from "../log/wal.ts";
import type { Identity, JoiningIdentity, NodeStore } from "../types.ts";
import {
  IdentityFile,
  type InitialMember,
  type InitOptions,
  initIdentity,
  initialBase,
  initJoining,
  loadAnyIdentity,
  loadIdentity,
  RESTORING_FILE,
  replaceIdentity,
  requireClusterId,
} from "./identity.ts";
import { type DirectoryLock, lockDirectory } from "./lock.ts";
import { openStore, type StoreLimits } from "./open.ts";
import { markReverted, refuseReverted } from "./reverted.ts";

interface StoreOptions extends StoreLimits {
  /** Called once when the store fails, even if no call is waiting. */
  readonly onFailure: (failure: Error) => void;
}

export interface DataDirectory {
  readonly identity: Identity;
  /** Permanently records a member's incarnation at the first contact. The record is durable when the promise resolves. */
  pinMember(id: NodeId, incarnation: string): Promise<void>;
  /**
   * Records an upgrade of the cluster version. Releases that do not support the new version then refuse to open the
   * directory.
   */
  recordClusterVersion(version: number): Promise<void>;
  /** Records that the directory lacks acknowledged entries, so that it cannot be opened again. Returns the error to exit with. */
  markReverted(): Error;
  /**
   * Opens the store. On a cluster's first start this also forms the cluster, so `pinMember` must have been called for
   * every member. The store releases the directory's lock when it closes.
   */
  openStore(options: StoreOptions): Promise<NodeStore>;
  /** Releases the directory's lock. Call this if no store was opened. Idempotent. */
  close(): void;
}

/**
 * Locks a data directory and reads its identity. An empty directory is initialised for a new node.
 * @throws {IdentityError} if the directory is in use, is not writable, belongs to another cluster or node, has a newer
 * format, belongs to a joining node, or holds an interrupted recovery. Also thrown if the member list changes before
 * the cluster has formed.
 */
export async function openDirectory(options: InitOptions): Promise<DataDirectory> {
  const { directory, clusterId, id } = options;
  const lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    const identity = (await loadIdentity(directory, { clusterId, id })) ?? (await initIdentity(options));
    refuseReverted(directory, identity);
    if (identity.formed) refuseWithoutSelf(identity, options);
    else refuseOtherMembers(identity, options);
    removeLeftovers(directory);
    return new LockedDirectory(directory, new IdentityFile(directory, identity), lock);
  } catch (error) {
    lock.release();
    throw error;
  }
}

export const STATE_FILE = "state.db";
export const SNAPSHOT_FOLDER = "snapshots";
/** The folder in which a recovery builds the new data directory. */
export const STAGING_FOLDER = "recovery.tmp";
/**
 * A recovery renames {@link STAGING_FOLDER} to this name once the new files are complete and ready to be moved into
 * place.
 */
export const RECOVERED_FOLDER = "recovered";

/**
 * Whether a recovery was interrupted while moving files into place, so that the directory mixes
 * files of the old and the new cluster.
 */
export function isHalfRecovered(directory: string): boolean {
  return existsSync(join(directory, RECOVERED_FOLDER));
}

/** @throws {IdentityError} if a recovery was interrupted while moving files into place. */
export function refuseHalfRecovered(directory: string): void {
  if (!isHalfRecovered(directory)) return;
  throw new IdentityError(
    "recovering",
    `${directory} holds an interrupted recovery; run \`raftally recover\` on it again to finish.`,
  );
}

/**
 * Removes what an interrupted recovery or restore may have left in a usable directory: the staging folder and
 * restoring.json. restoring.json marks the directory's files as an unfinished restore. If that marker stayed and
 * identity.json were ever lost, the next restore would delete the node's data.
 */
export function removeLeftovers(directory: string): void {
  rmSync(join(directory, RESTORING_FILE), { force: true });
  rmSync(join(directory, STAGING_FOLDER), { recursive: true, force: true });
}

/** Refuses a non-empty member list that does not include this node. Such a list was meant for another node. */
function refuseWithoutSelf({ id }: Identity, { directory, members }: InitOptions): void {
  if (members.length === 0 || members.some((member) => member.id === id)) return;
  throw new IdentityError(
    "otherMembers",
    `${directory} belongs to node ${id}, which is not in the list of members; add it to the list, or omit the list.`,
  );
}

/**
 * Refuses a member list that has changed before the cluster has formed. Otherwise this node would form a different
 * cluster with the nodes that have the changed list.
 */
function refuseOtherMembers(identity: Identity, { directory, members }: InitOptions): void {
  const text = (list: readonly InitialMember[]): string =>
    list
      .map(({ id, peer, api }) => `${id}=${peer}@${api}`)
      .sort()
      .join(",");
  const known = text(identity.members);
  const given = text(members);
  if (known === given) return;
  throw new IdentityError(
    "otherMembers",
    `${directory} was created with the members ${known}, not ${given}; start it with the original list.`,
  );
}

class LockedDirectory implements DataDirectory {
  readonly #directory: string;
  readonly #file: IdentityFile;
  readonly #lock: DirectoryLock;

  constructor(directory: string, file: IdentityFile, lock: DirectoryLock) {
    this.#directory = directory;
    this.#file = file;
    this.#lock = lock;
  }

  get identity(): Identity {
    return this.#file.identity;
  }

  async recordClusterVersion(version: number): Promise<void> {
    await this.#file.recordClusterVersion(version);
  }

  markReverted(): Error {
    return markReverted(this.#directory, this.identity);
  }

  async pinMember(id: NodeId, incarnation: string): Promise<void> {
    await this.#file.pinMember(id, incarnation);
  }

  async openStore(options: StoreOptions): Promise<NodeStore> {
    const identity = await this.#file.form();
    return await openStore({ directory: this.#directory, identity, lock: this.#lock, ...options });
  }

  close(): void {
    this.#lock.release();
  }
}

/* Joining an existing cluster. DESIGN.md lists the states that the data directory goes through. */

interface JoinDirectoryOptions {
  readonly directory: string;
  readonly id: NodeId;
  /** The cluster to join, if known in advance. A directory of another cluster is refused. */
  readonly clusterId?: string;
}

/** The locked directory of a node that no cluster has added yet. */
export interface JoiningDirectory {
  readonly kind: "joining";
  readonly identity: JoiningIdentity;
  /**
   * Turns the directory into that of a cluster member. Call this once a cluster's committed configuration includes this
   * node. Creates the log, which starts at index 0 without a configuration, and then updates identity.json. Safe to
   * repeat after a crash.
   * @param members - the cluster's members, including this node.
   */
  joined(clusterId: string, members: readonly Member[]): Promise<DataDirectory>;
  /** Releases the lock. Idempotent, and does nothing after {@link joined}. */
  close(): void;
}

/** The locked directory of a node that is already a member and does not need to join. */
interface MemberDirectory {
  readonly kind: "member";
  readonly data: DataDirectory;
}

/**
 * Locks the data directory of a node that wants to join a cluster. An empty directory gets a new incarnation, which
 * stays the same across restarts.
 * @throws {IdentityError} (rejects) if the directory is in use, is not writable, belongs to another node or cluster, has
 * a newer format, or was created for a new cluster that has not formed.
 */
export async function joinDirectory(
  options: JoinDirectoryOptions,
): Promise<JoiningDirectory | MemberDirectory> {
  const { directory, id } = options;
  const lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    const identity = (await loadAnyIdentity(directory, options)) ?? (await initJoining(directory, id));
    if ("joining" in identity) return new Joining(directory, identity, lock);
    if (!identity.formed) throw notFormed(directory, identity);
    refuseReverted(directory, identity);
    removeLeftovers(directory);
    return {
      kind: "member",
      data: new LockedDirectory(directory, new IdentityFile(directory, identity), lock),
    };
  } catch (error) {
    lock.release();
    throw error;
  }
}

function notFormed(directory: string, { clusterId }: Identity): IdentityError {
  return new IdentityError(
    "otherMembers",
    `${directory} belongs to an initial member of the new cluster "${clusterId}", which has not formed yet; start ` +
      "it with the same list of members as before, or use a different data directory to join a cluster.",
  );
}

class Joining implements JoiningDirectory {
  readonly kind = "joining";
  readonly identity: JoiningIdentity;
  readonly #directory: string;
  readonly #lock: DirectoryLock;
  /** Set by `joined`. From then on, the returned `DataDirectory` owns the lock. */
  #isMember = false;

  constructor(directory: string, identity: JoiningIdentity, lock: DirectoryLock) {
    this.identity = identity;
    this.#directory = directory;
    this.#lock = lock;
  }

  async joined(clusterId: string, members: readonly Member[]): Promise<DataDirectory> {
    const identity = await becomeMember(realDisk, this.#directory, {
      joining: this.identity,
      clusterId,
      members,
    });
    this.#isMember = true;
    return new LockedDirectory(this.#directory, new IdentityFile(this.#directory, identity), this.#lock);
  }

  close(): void {
    if (!this.#isMember) this.#lock.release();
  }
}

/**
 * Creates the log of a node that has become a member, and then updates identity.json. A crash in
 * between leaves an empty log, which is recreated.
 * @throws {StorageFailure} (rejects) if the disk failed.
 */
export async function becomeMember(
  disk: Disk,
  directory: string,
  member: {
    readonly joining: JoiningIdentity;
    readonly clusterId: string;
    readonly members: readonly Member[];
  },
): Promise<Identity> {
  const { joining, clusterId, members } = member;
  const { id, incarnation } = joining;
  requireClusterId(clusterId);
  assert(
    members.some((one) => one.id === id && one.incarnation === incarnation),
    "join: the member list includes the joining node",
  );
  const { joining: _, ...kept } = joining;
  const identity: Identity = {
    ...kept,
    clusterId,
    formed: true,
    joined: true,
    members: [...members].sort(byId),
  };
  try {
    await createLog(disk, directory, { owner: identity, base: initialBase(identity) });
    await replaceIdentity(disk, directory, identity);
  } catch (cause) {
    if (cause instanceof IdentityError) throw cause;
    throw new StorageFailure("join the cluster", cause);
  }
  return identity;
}

function byId(a: Member, b: Member): number {
  return a.id < b.id ? -1 : 1;
}
