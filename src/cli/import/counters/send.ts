/**
 * Writes imported entries in batches. Each batch atomically increments a marker, a temporary counter that records how
 * many batches have been written. A rerun, even a day later, reads the markers and resumes after the last written
 * batch, so nothing counts twice.
 */

import { type Operation, type RaftallyClient, Refused } from "../../../client/index.ts";
import { ImportError } from "../report/findings.ts";
import { type Entry, hasExpired } from "../values/entries.ts";
import { knownCounters } from "./known.ts";

/** `add` increments; `set` replaces the value, `held` one with holds, and `shelf` one without; `absent` keeps existing counters. */
export type WriteMode = "add" | "set" | "held" | "shelf" | "absent";

/** A batch holds at most 1,000 operations, and one of them increments the marker. */
const ENTRIES_MAX = 999;
/** Two batches are in flight, so that the next one is read and sent while the nodes apply the current one. */
const LANES = 2;
/** Markers and receipts expire, so that they do not pile up. */
export const MARKER_TTL = "720h";
/**
 * Entries are sorted by key in chunks of this many batches before they are sent. Sorting saves disk writes, because a node
 * rewrites every database page that a batch touches, and neighbouring keys share pages.
 */
const ORDERED_BATCHES = 200;

export interface Markers {
  /** The start of the markers' keys. */
  readonly prefix: string;
  /** The key of the counter that is created once all entries are written, if a second run must be refused. */
  readonly receipt: string | undefined;
  /**
   * Whether each batch has a *guard* in place of one entry: an operation that fails if the receipt exists. A run that
   * finishes deletes the markers, so only the guard keeps a concurrent run from writing its remaining batches again.
   */
  readonly isGuarded: boolean;
}

export interface Sending {
  readonly client: RaftallyClient;
  readonly mode: WriteMode;
  readonly markers: Markers;
  /** The word for an entry's position in messages: "Line" or "Item". */
  readonly unit: string;
  /** Called with the number of entries that are done. */
  readonly onDone: (entries: number) => void;
  /** Called with the number of entries in a batch that were skipped because their counters exist. */
  readonly onExisting: (entries: number) => void;
  /** Called for each entry that was skipped because its expiry had passed. */
  readonly onExpired: (entry: Entry) => void;
}

/**
 * Writes all entries to the cluster.
 * @returns how many of them an earlier run of the same import had already written.
 * @throws {ImportError} if the cluster refuses an entry.
 */
export async function send(entries: AsyncIterable<readonly Entry[]>, sending: Sending): Promise<number> {
  const { client, markers, onDone } = sending;
  const { prefix, receipt, isGuarded } = markers;
  const size = isGuarded ? ENTRIES_MAX - 1 : ENTRIES_MAX;
  const lanes: readonly Lane[] = await Promise.all(
    Array.from({ length: LANES }, async (_, at) => {
      const marker = `${prefix}:${at}`;
      const before = Number((await client.get(marker))?.value ?? 0n);
      return { marker, before, guardedKey: isGuarded ? receipt : undefined, sent: Promise.resolve() };
    }),
  );
  const arrived = (): Promise<unknown> => Promise.all(lanes.map(({ sent }) => sent));
  let batches = 0;
  let done = 0;
  let latest = "";
  const flush = async (batch: readonly Entry[]): Promise<void> => {
    const lane = lanes[batches % LANES];
    const first = batch[0];
    const last = batch.at(-1);
    if (lane === undefined || first === undefined || last === undefined) return;
    // Entries with the same key must be applied in file order. So if this batch may share a key with a batch in flight,
    // wait for all batches in flight.
    await (first.key <= latest ? arrived() : lane.sent);
    latest = last.key;
    const number = Math.floor(batches / LANES);
    if (number >= lane.before) lane.sent = write(batch, { ...sending, lane, number });
    // Avoid an unhandled rejection. The failure surfaces where the promise is awaited.
    lane.sent.catch(() => undefined);
    batches += 1;
    done += batch.length;
    onDone(done);
  };
  try {
    for await (const some of ordered(entries, ORDERED_BATCHES * size)) {
      for (let at = 0; at < some.length; at += size) await flush(some.slice(at, at + size));
    }
    await arrived();
  } finally {
    await Promise.allSettled(lanes.map(({ sent }) => sent));
  }
  // The receipt exists before the markers are gone, so a rerun always finds one of them.
  if (receipt !== undefined) await writeReceipt(receipt, client);
  // Ignore a failure to delete the markers: all entries are written, and an error would make the user import again.
  await client.batch(lanes.map(({ marker: key }) => ({ op: "delete", key }))).catch(() => undefined);
  const before = lanes.reduce((sum, lane) => sum + lane.before, 0);
  return Math.min(done, before * size);
}

/** The value is 0, so that no sum changes. An increment by 0 would create no counter, and a `count` token may not set one. */
async function writeReceipt(key: string, client: RaftallyClient): Promise<void> {
  await client.batch([
    { key, by: 1, expires: MARKER_TTL },
    { key, by: -1 },
  ]);
}

/** A sequence of batches that are sent one after the other. An import runs several lanes concurrently. */
interface Lane {
  /** The key of the counter that counts this lane's batches. */
  readonly marker: string;
  /** The number of this lane's batches that an earlier run of the same import had written. */
  readonly before: number;
  /** The receipt, while this lane's batches have a guard. */
  guardedKey: string | undefined;
  sent: Promise<void>;
}

/** Sorts the entries by key in chunks. Entries with equal keys keep the order of the file. */
async function* ordered(
  entries: AsyncIterable<readonly Entry[]>,
  chunkSize: number,
): AsyncGenerator<readonly Entry[], void, void> {
  let some: Entry[] = [];
  const inOrder = (): readonly Entry[] => some.sort((a, b) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1));
  for await (const arrived of entries) {
    for (const entry of arrived) {
      some.push(entry);
      if (some.length < chunkSize) continue;
      yield inOrder();
      some = [];
    }
  }
  yield inOrder();
}

async function write(
  batch: readonly Entry[],
  sending: Sending & { readonly lane: Lane; readonly number: number },
): Promise<void> {
  const { client, mode, lane, number, unit, onExisting, onExpired } = sending;
  const counted: Operation = { key: lane.marker, by: 1, max: number + 1, expires: MARKER_TTL };
  for (let now = Date.now(); ; now = Math.max(now, Date.now())) {
    // An expiry in the past would be refused.
    const live = batch.filter((entry) => !hasExpired(entry, now));
    const entries = mode === "absent" ? await missing(live, client) : live;
    const key = lane.guardedKey;
    const guard: readonly Operation[] = key === undefined ? [] : [{ op: "delete", key, ifRevision: 0 }];
    try {
      await client.batch([counted, ...entries.map((entry) => operationOf(entry, mode)), ...guard]);
      onExisting(live.length - entries.length);
      for (const entry of batch) if (hasExpired(entry, now)) onExpired(entry);
      return;
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      // A token that may not delete needs no guard, because its runs leave their markers.
      if (key !== undefined && error.code === "NOT_ALLOWED") {
        lane.guardedKey = undefined;
        continue;
      }
      // The receipt exists, so a concurrent run has written this batch.
      if (key !== undefined && error.code === "REVISION_MISMATCH") return;
      if (error.position === undefined) throw error;
      // Operation 0 increments the marker. If it is already at its `max`, this batch was written before and only the
      // response was lost.
      if (error.position === 0 && error.code === "LIMIT_REACHED") return;
      // With --if-absent, a revision mismatch means that another client has just created one of the counters. Retry
      // without that counter.
      if (mode === "absent" && error.code === "REVISION_MISMATCH") continue;
      const entry = entries[error.position - 1];
      if (entry === undefined) throw error;
      if (error.code !== "EXPIRY_PASSED" || typeof entry.expires !== "number")
        throw new ImportError(
          `${unit} ${entry.line} was refused: ${error.message.replace(/\.$/, "")}. Other rows may have been written.`,
          "fix the counter and run the same command to resume. A changed file is imported from the start",
        );
      // The entry expired on its way, or the cluster's clock is ahead. Retry without the entries that expire by then.
      now = entry.expires;
    }
  }
}

function operationOf({ key, value, expires }: Entry, mode: WriteMode): Operation {
  const expiry =
    expires === undefined ? {} : { expires: typeof expires === "number" ? new Date(expires) : expires };
  if (mode === "add") return { key, by: value, ...expiry };
  if (mode === "shelf" || mode === "held")
    return { op: "set", key, value, ...expiry, withoutHolds: mode === "shelf" };
  return { op: "set", key, value, ...expiry, ...(mode === "absent" ? { ifRevision: 0 } : {}) };
}

/** The entries whose counters do not exist yet. */
async function missing(entries: readonly Entry[], client: RaftallyClient): Promise<readonly Entry[]> {
  const keys = entries.map(({ key }) => key);
  const existing = new Set((await knownCounters(keys, client)).map(({ key }) => key));
  return entries.filter(({ key }) => !existing.has(key));
}
