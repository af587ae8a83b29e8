/** A locked data directory: its identity, the members it has met, and its store. */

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
import { openStore } from "./open.ts";

interface OpenDirectoryOptions {
  readonly directory: string;
  readonly clusterId: string;
  readonly id: NodeId;
  /**
   * All initial members, this one included: the same list on every node, at every start until the cluster has formed.
   * After that only this node's own row counts, which has its present addresses. The list may then be empty.
   */
  readonly members: readonly InitialMember[];
}

export interface DataDirectory {
  readonly identity: Identity;
  /** Learns the incarnation of a member at the first contact, for good; durable once it resolves. */
  pinMember(id: NodeId, incarnation: string): Promise<void>;
  /** Records a cluster version after the first. Programs that are too old for it refuse the directory from then on. */
  recordClusterVersion(version: number): Promise<void>;
  /**
   * Opens what the node remembers. On the first start of a cluster this forms it: every member is known then.
   * The store releases the lock when it closes.
   */
  openStore(options: { readonly onFailure: (failure: Error) => void }): Promise<NodeStore>;
  /** Lets another process in, if no store was opened. Harmless when repeated. */
  close(): void;
}

/**
 * Locks a data directory and reads its identity. An empty one becomes that of a new node.
 * @throws {IdentityError} in use, not writable, of another cluster or node, of a newer format, made for other
 *   members and not formed yet, of a node that is joining, or left by a recovery that was interrupted.
 */
export async function openDirectory(options: OpenDirectoryOptions): Promise<DataDirectory> {
  const { directory, clusterId, id } = options;
  const lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    const identity = (await loadIdentity(directory, { clusterId, id })) ?? (await initIdentity(options));
    if (identity.formed) refuseWithoutSelf(identity, options);
    else refuseOtherMembers(identity, options);
    removeLeftovers(directory);
    return new LockedDirectory(directory, new IdentityFile(directory, identity), lock);
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** The folder in which a recovery makes the new data directory. */
export const STAGING_FOLDER = "recovery.tmp";
/** Its name once it is whole: the recovery only has to be put in place. */
export const RECOVERED_FOLDER = "recovered";

/**
 * Whether a recovery was interrupted while its parts were put in place, so that the directory has parts of both
 * clusters.
 */
export function isHalfRecovered(directory: string): boolean {
  return existsSync(join(directory, RECOVERED_FOLDER));
}

/** @throws {IdentityError} */
export function refuseHalfRecovered(directory: string): void {
  if (!isHalfRecovered(directory)) return;
  throw new IdentityError(
    "recovering",
    `${directory} was being recovered when that was interrupted; run \`raftally recover\` on it again, which finishes it.`,
  );
}

/**
 * Removes the folder of a recovery that was interrupted early, and the note of a restore that was interrupted at its
 * very end. If identity.json were lost one day, that note would make the next restore delete the rest.
 */
function removeLeftovers(directory: string): void {
  rmSync(join(directory, RESTORING_FILE), { force: true });
  rmSync(join(directory, STAGING_FOLDER), { recursive: true, force: true });
}

/** A list without this node is that of another one. */
function refuseWithoutSelf({ id }: Identity, { directory, members }: OpenDirectoryOptions): void {
  if (members.length === 0 || members.some((member) => member.id === id)) return;
  throw new IdentityError(
    "otherMembers",
    `${directory} belongs to node ${id}, which is not in the list of members; give it its row, or no list at all.`,
  );
}

/** With another list the node would form another cluster, together with the nodes that have the same list. */
function refuseOtherMembers(identity: Identity, { directory, members }: OpenDirectoryOptions): void {
  const text = (list: readonly InitialMember[]): string =>
    list
      .map(({ id, peer, api }) => `${id}=${peer}@${api}`)
      .sort()
      .join(",");
  const [known, given] = [text(identity.members), text(members)];
  if (known === given) return;
  throw new IdentityError(
    "otherMembers",
    `${directory} was made for the members ${known}, not for ${given}; start it with the list it was made with.`,
  );
}

/** The directory of a member of a cluster. */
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

  async pinMember(id: NodeId, incarnation: string): Promise<void> {
    await this.#file.pinMember(id, incarnation);
  }

  async openStore(options: { readonly onFailure: (failure: Error) => void }): Promise<NodeStore> {
    const identity = await this.#file.form();
    return await openStore({ directory: this.#directory, identity, lock: this.#lock, ...options });
  }

  close(): void {
    this.#lock.release();
  }
}

/* Joining an existing cluster. DESIGN.md has the states of the directory. */

interface JoinDirectoryOptions {
  readonly directory: string;
  readonly id: NodeId;
  /** The cluster to join, if it is known beforehand; a directory of another one is refused. */
  readonly clusterId?: string;
}

/** A locked directory of a node that no cluster has taken in yet. */
export interface JoiningDirectory {
  readonly kind: "joining";
  readonly identity: JoiningIdentity;
  /**
   * A cluster has this node in its committed configuration: makes its log, which begins with no configuration at
   * index 0, and then says so in identity.json. Harmless when repeated after a crash.
   * @param members those of the cluster, this one included.
   */
  joined(clusterId: string, members: readonly Member[]): Promise<DataDirectory>;
  /** Lets another process in. Harmless when repeated, and once {@link joined} has been called. */
  close(): void;
}

/** A locked directory of a node that is a member already and need not ask. */
interface MemberDirectory {
  readonly kind: "member";
  readonly data: DataDirectory;
}

/**
 * Locks a data directory for a node that is to join a cluster; an empty one draws its incarnation, and keeps it over
 * restarts.
 * @throws {IdentityError} (rejects) in use, not writable, of another node or cluster, of a newer format, or made for
 *   a new cluster that has not formed.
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
    `${directory} was made for an initial member of the new cluster "${clusterId}", which has not formed yet; start ` +
      "it with its list of members as before, or name another data directory to join a cluster.",
  );
}

class Joining implements JoiningDirectory {
  readonly kind = "joining";
  readonly identity: JoiningIdentity;
  readonly #directory: string;
  readonly #lock: DirectoryLock;
  /** The lock is the member's from then on. */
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
 * Makes the log of a node that has become a member, and then updates identity.json. A crash in between leaves an
 * empty log, which is made again.
 * @throws {StorageFailure} (rejects) the disk failed.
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
    "join: a cluster that takes a node in names it",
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
