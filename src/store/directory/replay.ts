/** Replays the log on a scratch copy of the state, to find the entries that would stop the node. Blocks the thread. */

import { NEWEST_VERSION } from "../../base/index.ts";
import { type DecodedPayload, decodePayload } from "../../counter/index.ts";
import { type Entry, versionOf } from "../../raft/index.ts";
import { blameEntry, EntryFailure, type EntryFailureDetails } from "../entry-failure.ts";
import { StateDatabase } from "../state/state-database.ts";
import type { StateWorkerOptions } from "../state/state-protocol.ts";
import { WAL_BYTES_MAX } from "../state/state-store.ts";

/** The number of entries applied per call. Their payloads may be in memory twice. */
export const CHUNK_ENTRIES = 1_000;
/** The replay ends after this many failures: a bug that fails every entry would otherwise list the whole log. */
const FAILURES_MAX = 10;

export interface FailingEntry extends EntryFailureDetails {
  /** Whether the cluster had a version at this entry that this program does not support. */
  readonly needsUpgrade: boolean;
  /** Whether the entry fails only when its rows are written to SQLite, which is after the leader has responded. */
  readonly failsAtCommit: boolean;
}

export interface ReplayOptions extends Omit<StateWorkerOptions, "walBytesMax"> {
  /** The log. Entries that the copy has already applied are ignored. */
  readonly entries: readonly Entry[];
  /** The index of an entry to skip without trying it. */
  readonly skip: number | undefined;
}

/**
 * Returns the failing entries in log order. The replay skips each of them, as the operator would.
 * @throws {Error} if the copy is damaged or cannot be written.
 */
export function findFailingEntries({ entries, skip, ...file }: ReplayOptions): FailingEntry[] {
  const open = (): StateDatabase => new StateDatabase({ ...file, walBytesMax: WAL_BYTES_MAX });
  const failures: FailingEntry[] = [];
  let state = open();
  try {
    let rest = entries.filter(({ index }) => index > state.position.index);
    let size = CHUNK_ENTRIES;
    while (rest.length > 0 && failures.length < FAILURES_MAX) {
      const chunk = rest.slice(0, size);
      const failure = tryChunk(state, chunk, skip);
      if (failure !== undefined) {
        state.discard();
        state = open();
        if (chunk.length > 1) {
          // Retry with the entries before the failure. A failed commit does not identify its entry, so that takes a bisection.
          const before = failure.failsAtCommit ? chunk.length >> 1 : failure.index - state.position.index - 1;
          size = Math.max(1, before);
          continue;
        }
        failures.push(failure);
        state.apply(chunk, false, failure.index);
        state.commit();
        size = CHUNK_ENTRIES;
      }
      rest = rest.slice(chunk.length);
    }
    return failures;
  } finally {
    state.discard();
  }
}

function tryChunk(
  state: StateDatabase,
  chunk: readonly Entry[],
  skip: number | undefined,
): FailingEntry | undefined {
  let failsAtCommit = false;
  try {
    state.apply(chunk, false, skip);
    failsAtCommit = true;
    state.commit();
    return undefined;
  } catch (error) {
    const blamed = failsAtCommit ? blameEntry(error, state.position) : error;
    if (!(blamed instanceof EntryFailure)) throw blamed;
    const needsUpgrade = versionOf(state.position.configuration) > NEWEST_VERSION;
    return { ...blamed.details, needsUpgrade, failsAtCommit };
  }
}

/** The writes that are lost if an entry is skipped. */
export interface EntryContent {
  /** Undefined if the entry cannot be decoded. */
  readonly commands: number | undefined;
  /**
   * The plain increments of an entry that holds nothing else; otherwise empty. The leader acknowledges such an entry when
   * it is committed, without waiting for the state machine.
   */
  readonly increments: readonly { readonly key: string; readonly by: bigint }[];
}

export function readContent(data: Uint8Array): EntryContent {
  let items: DecodedPayload["items"];
  try {
    items = decodePayload(data).items;
  } catch {
    return { commands: undefined, increments: [] };
  }
  const runs = items.filter((item) => item.kind === "run");
  const commands = runs.reduce((sum, { count }) => sum + count, items.length - runs.length);
  if (runs.length < items.length) return { commands, increments: [] };
  return { commands, increments: runs.map(({ key, by, count }) => ({ key, by: by * BigInt(count) })) };
}
