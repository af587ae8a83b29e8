/**
 * Skips a log entry in the data directory of a stopped node. This module validates the request and records it in
 * skipped.json. `openStore` performs the skip, so an interrupted skip is completed when the node next starts.
 */

import { existsSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type Entry, isNoConfiguration, NO_CONFIGURATION } from "../../raft/index.ts";
import { type Disk, realDisk } from "../disk.ts";
import { describeFailure, type EntryName } from "../entry-failure.ts";
import { NoRoom, toStoreError } from "../errors.ts";
import { loadChunks, loadEntry } from "../log/wal-unloaded.ts";
import { copyState } from "../snapshots/snapshot-job.ts";
import type { Identity } from "../types.ts";
import { refuseHalfRecovered, STAGING_FOLDER, STATE_FILE } from "./directory.ts";
import { IDENTITY_FILE, loadIdentity } from "./identity.ts";
import { lockDirectory } from "./lock.ts";
import { readStore, type StoppedStore } from "./open.ts";
import { type EntryContent, findFailingEntries, readContent } from "./replay.ts";
import { readSkips, writeSkips } from "./skip-list.ts";

export interface SkipOptions extends EntryName {
  readonly directory: string;
  /** Skips the entry without first checking that applying it fails. */
  readonly force: boolean;
}

export interface SkipResult extends EntryContent {
  /** Whether an earlier call had already recorded this entry in skipped.json. */
  readonly repeated: boolean;
  /**
   * The digest of the state right after the skipped entry. Undefined if the call is a repeat and the node has since
   * applied later entries.
   */
  readonly digest: number | undefined;
}

/** The entry must not be skipped on this node. The message says why, and what to do instead. */
class SkipRefused extends Error {
  override readonly name: string = "SkipRefused";
}

/**
 * Skips a log entry: applies all earlier entries, takes a snapshot, and compacts the log up to and including the
 * skipped entry. Only a committed entry may be skipped. The hash `options.chain` proves that the entry is committed,
 * because a node prints that hash only for committed entries.
 * @throws {SkipRefused | IdentityError | CorruptionError | NewerFormatError} (rejects) no skip was stored.
 * @throws {NoRoom | StorageFailure} (rejects) the call can be repeated.
 */
export async function skipEntry(options: SkipOptions, disk: Disk = realDisk): Promise<SkipResult> {
  const { directory, index, chain } = options;
  if (!existsSync(join(directory, IDENTITY_FILE)))
    throw new SkipRefused(`${directory} is not the data directory of a node.`);
  using _lock = lockDirectory(directory);
  try {
    refuseHalfRecovered(directory);
    const identity = await loadIdentity(directory);
    if (identity?.formed !== true) throw new SkipRefused(`the node in ${directory} has no log yet.`);
    const read = (): Promise<StoppedStore> => readStore({ directory, identity, disk });
    let position = await read();
    const skips = await readSkips(disk, directory);
    const earlier = skips.find((skip) => skip.index === index && skip.chain === chain);
    const data =
      earlier === undefined
        ? (await findEntry(position, options)).data
        : Buffer.from(earlier.payload, "base64");
    if (earlier === undefined) {
      await dryRun(identity, position, options);
      await writeSkips(disk, directory, [
        ...skips,
        { index, chain, payload: Buffer.from(data).toString("base64") },
      ]);
      position = await read();
    }
    const digest = position.applied === index ? position.digest : undefined;
    return { ...readContent(data), repeated: earlier !== undefined, digest };
  } catch (error) {
    if (error instanceof SkipRefused || error instanceof NoRoom) throw error;
    throw toStoreError(`skip entry ${index} in ${directory}`, error);
  }
}

const NO_SKIP_NEEDED =
  "If the other nodes have skipped the entry, start this node after them: it receives their snapshot.";

/**
 * Returns the log entry to skip.
 * @throws {SkipRefused} if this node does not have the entry, or must not skip it.
 */
async function findEntry(
  log: StoppedStore,
  { index, chain }: EntryName,
): Promise<Extract<Entry, { kind: "command" }>> {
  const { base, unloaded = base, entries, applied, snapshot } = log;
  const entry = index > applied ? await loadEntry(log, index) : undefined;
  if (entry !== undefined && entry.chain !== chain) {
    throw new SkipRefused(
      `entry ${index} of this node does not have the chain hash ${chain}. Copy the index and the hash from the exit ` +
        `message or from \`raftally doctor --data\`. If they are correct, this node holds another entry there. ${NO_SKIP_NEEDED}`,
    );
  }
  if (entry !== undefined && entry.kind !== "command") {
    const kind = entry.kind === "configuration" ? "a configuration entry, which sets the members" : "empty";
    throw new SkipRefused(`entry ${index} is ${kind}. Only an entry with commands can be skipped.`);
  }
  // Check the snapshot's index too, because after a power failure state.db may be behind the latest snapshot.
  if (index <= Math.max(applied, snapshot?.index ?? 0)) {
    throw new SkipRefused(
      `this node has already applied entry ${index}, or has loaded a later snapshot. Unless that snapshot came from a ` +
        "node that had skipped the entry, do not skip it on any node: their counters would differ from this node's.",
    );
  }
  if (entry === undefined) {
    const last = entries.at(-1)?.index ?? unloaded.index;
    throw new SkipRefused(
      `the log of this node ends at entry ${last}, before entry ${index}. ${NO_SKIP_NEEDED}`,
    );
  }
  if (!(await isConfiguredAt(log, index))) {
    throw new SkipRefused(
      `this node was still joining at entry ${index} and cannot take a snapshot there. Skip the entry on the other ` +
        "nodes, and replace this node with a new one.",
    );
  }
  return entry;
}

/** The log of a node that has joined begins without a configuration. */
async function isConfiguredAt(log: StoppedStore, index: number): Promise<boolean> {
  if (!isNoConfiguration(log.position.configuration)) return true;
  for await (const chunk of loadChunks(log, log.position.index, index))
    if (chunk.some(({ kind }) => kind === "configuration")) return true;
  return false;
}

/**
 * Checks a skip before it is recorded, by replaying the log up to the entry on a copy of state.db. The skip is refused
 * if an earlier entry fails, because the node could then never reach the entry to skip. Without `force`, the skip is
 * also refused if the entry applies without an error, because this node would diverge from the others.
 * @throws {SkipRefused | NoRoom} (rejects)
 */
async function dryRun({ clusterId }: Identity, log: StoppedStore, options: SkipOptions): Promise<void> {
  const { directory, index, force } = options;
  const scratch = join(directory, STAGING_FOLDER);
  const path = join(scratch, STATE_FILE);
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { mode: 0o750 });
  try {
    await copyState(join(directory, STATE_FILE), path);
    const skip = force ? index : undefined;
    const [failure] = await findFailingEntries({
      path,
      clusterId,
      initial: NO_CONFIGURATION,
      log,
      through: index,
      skip,
    });
    if (failure === undefined) {
      if (force) return;
      throw new SkipRefused(
        `this version of Raftally applies entry ${index} without an error, so start the node instead. Add --force only ` +
          "if the other nodes have already skipped the entry, or if every node stops at it after each restart.",
      );
    }
    if (failure.index < index) {
      throw new SkipRefused(
        `an earlier entry has to be skipped first: ${describeFailure(failure)}. Run \`raftally doctor --data\` for the commands.`,
      );
    }
    if (failure.needsUpgrade) {
      throw new SkipRefused(
        `a newer version of Raftally wrote entry ${index}. Upgrade this node instead of skipping it.`,
      );
    }
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}
