/** Replays the log on a scratch copy of the state, to find the entries that would stop the node. Blocks the thread. */

import { NEWEST_VERSION } from "../../base/index.ts";
import { type Entry, versionOf } from "../../raft/index.ts";
import { type DecodedPayload, decodePayload } from "../../state-machine/index.ts";
import { blameEntry, EntryFailure, type EntryFailureDetails } from "../entry-failure.ts";
import { CHUNK_ENTRIES, type LoadableLog, loadChunks } from "../log/wal-unloaded.ts";
import { StateDatabase } from "../state/state-database.ts";
import type { StateWorkerOptions } from "../state/state-protocol.ts";
import { WAL_BYTES_MAX } from "../state/state-store.ts";

/** The cache of a command that replays a stopped node's log. It fits the lowest memory limit of a node. */
export const OFFLINE_CACHE_BYTES = 33_554_432;
/** The replay ends after this many failures: a bug that fails every entry would otherwise list the whole log. */
const FAILURES_MAX = 10;

export interface FailingEntry extends EntryFailureDetails {
  /** Whether the cluster version at this entry is newer than this program supports. */
  readonly needsUpgrade: boolean;
  /**
   * Whether the entry fails only when its rows are written to SQLite. By then the leader has already responded to the
   * client.
   */
  readonly failsAtFlush: boolean;
}

export interface ReplayOptions extends Omit<StateWorkerOptions, "walBytesMax" | "load"> {
  /** Entries that the copy of state.db already includes are ignored. */
  readonly log: LoadableLog;
  /** The last index to replay; the end of the log by default. */
  readonly through?: number;
  readonly skip: number | undefined;
}

/**
 * Returns the failing entries in log order. The replay skips each of them and continues, as `raftally skip-entry` would.
 * @throws {Error} if the copy of state.db is damaged or cannot be written.
 */
export async function findFailingEntries({
  log,
  through,
  skip,
  ...file
}: ReplayOptions): Promise<FailingEntry[]> {
  const open = (): StateDatabase =>
    new StateDatabase({ ...file, cacheBytes: OFFLINE_CACHE_BYTES, walBytesMax: WAL_BYTES_MAX });
  const failures: FailingEntry[] = [];
  let state = open();
  const replay = (loaded: readonly Entry[]): void => {
    let rest = loaded;
    let size = CHUNK_ENTRIES;
    while (rest.length > 0 && failures.length < FAILURES_MAX) {
      const chunk = rest.slice(0, size);
      const failure = tryChunk(state, chunk, skip);
      if (failure !== undefined) {
        state.discard();
        state = open();
        if (chunk.length > 1) {
          // Retry with only the entries before the failing one. A failed flush does not tell which entry caused
          // it, so in that case halve the chunk.
          const before = failure.failsAtFlush ? chunk.length >> 1 : failure.index - state.position.index - 1;
          size = Math.max(1, before);
          continue;
        }
        failures.push(failure);
        state.apply(chunk, false, failure.index);
        state.flush();
        size = CHUNK_ENTRIES;
      }
      rest = rest.slice(chunk.length);
    }
  };
  try {
    for await (const loaded of loadChunks(log, state.position.index, through)) {
      replay(loaded);
      if (failures.length >= FAILURES_MAX) break;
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
  let failsAtFlush = false;
  try {
    state.apply(chunk, false, skip);
    failsAtFlush = true;
    state.flush();
    return undefined;
  } catch (error) {
    const blamed = failsAtFlush ? blameEntry(error, state.position) : error;
    if (!(blamed instanceof EntryFailure)) throw blamed;
    const needsUpgrade = versionOf(state.position.configuration) > NEWEST_VERSION;
    return { ...blamed.details, needsUpgrade, failsAtFlush };
  }
}

/** The writes that are lost if an entry is skipped. */
export interface EntryContent {
  /** The number of commands in the entry. Undefined if the entry cannot be decoded. */
  readonly commands: number | undefined;
  /**
   * The entry's increments, if it contains only plain increments. Empty for any other entry. Clients may have been told
   * that these increments succeeded, because leaders on earlier releases acknowledge them once their entry is committed,
   * without waiting for the state machine.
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
