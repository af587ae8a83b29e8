/**
 * Writes entries in batches. Each batch also counts itself, in a counter of the import: both happen or neither does. So whoever begins
 * again, after a day even, goes on behind the last batches, and nothing counts twice.
 */

import { type Operation, type RaftallyClient, Refused } from "../../client/index.ts";
import type { Entry } from "./check.ts";
import { knownCounters } from "./known.ts";
import { ImportError } from "./table.ts";

/** `add` counts on; `set` replaces; `absent` leaves counters that exist as they are. */
export type Manner = "add" | "set" | "absent";

/** One place in a batch is for the counter of the import. */
const ENTRIES_MAX = 999;
/** While the nodes work on one batch, the next one is read and sent. */
const LANES = 2;
/** The counter of an import that was given up goes by itself. */
const MARKER_TTL = "720h";
/**
 * Entries that are put in order of key before they are sent. For every batch a node writes each page of its database that has one of
 * the keys, and neighbours share pages.
 */
const ORDERED = 200 * ENTRIES_MAX;

export interface Sending {
  readonly client: RaftallyClient;
  readonly manner: Manner;
  /** How the keys of the counters of the import begin. */
  readonly marker: string;
  /** Hears how many entries are done. */
  readonly onDone: (entries: number) => void;
  /** Hears how many entries of a batch were not written, because their counters existed. */
  readonly onLeftOut: (entries: number) => void;
}

/** @returns how many entries an earlier attempt had written. @throws {ImportError} for an entry that is refused. */
export async function send(entries: AsyncIterable<readonly Entry[]>, sending: Sending): Promise<number> {
  const { client, marker, onDone } = sending;
  const lanes: readonly Lane[] = await Promise.all(
    Array.from({ length: LANES }, async (_, at) => {
      const key = `${marker}:${at}`;
      return { marker: key, before: Number((await client.get(key))?.value ?? 0n), sent: Promise.resolve() };
    }),
  );
  const arrived = (): Promise<unknown> => Promise.all(lanes.map(({ sent }) => sent));
  let [batches, done] = [0, 0];
  let latest = "";
  const flush = async (batch: readonly Entry[]): Promise<void> => {
    const [lane, first, last] = [lanes[batches % LANES], batch[0], batch.at(-1)];
    if (lane === undefined || first === undefined || last === undefined) return;
    // Of two entries with one key the later one has to arrive later.
    await (first.key <= latest ? arrived() : lane.sent);
    latest = last.key;
    const number = Math.floor(batches / LANES);
    if (number >= lane.before) lane.sent = write(batch, { ...sending, marker: lane.marker, number });
    // Whoever awaits it hears of its failure.
    lane.sent.catch(() => undefined);
    batches += 1;
    done += batch.length;
    onDone(done);
  };
  try {
    for await (const some of ordered(entries)) {
      for (let at = 0; at < some.length; at += ENTRIES_MAX) await flush(some.slice(at, at + ENTRIES_MAX));
    }
    await arrived();
  } finally {
    await Promise.allSettled(lanes.map(({ sent }) => sent));
  }
  // Everything is written. Whoever heard of a failure here would import it again.
  await client.batch(lanes.map(({ marker: key }) => ({ op: "delete", key }))).catch(() => undefined);
  const before = lanes.reduce((sum, lane) => sum + lane.before, 0);
  return Math.min(done, before * ENTRIES_MAX);
}

/** Batches that follow one another. Those of two lanes are on their way at the same time. */
interface Lane {
  /** The counter of its batches. */
  readonly marker: string;
  /** How many an earlier attempt had written. */
  readonly before: number;
  sent: Promise<void>;
}

/** {@link ORDERED} at a time, and the rest at the end. Equal keys stay in the order of the file. */
async function* ordered(
  entries: AsyncIterable<readonly Entry[]>,
): AsyncGenerator<readonly Entry[], void, void> {
  let some: Entry[] = [];
  const inOrder = (): readonly Entry[] => some.sort((a, b) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1));
  for await (const arrived of entries) {
    for (const entry of arrived) {
      some.push(entry);
      if (some.length < ORDERED) continue;
      yield inOrder();
      some = [];
    }
  }
  yield inOrder();
}

async function write(
  batch: readonly Entry[],
  { client, manner, marker, number, onLeftOut }: Sending & { readonly number: number },
): Promise<void> {
  const counted: Operation = { key: marker, by: 1, max: number + 1, expires: MARKER_TTL };
  for (;;) {
    const entries = manner === "absent" ? await missing(batch, client) : batch;
    try {
      await client.batch([counted, ...entries.map((entry) => operationOf(entry, manner))]);
      onLeftOut(batch.length - entries.length);
      return;
    } catch (error) {
      if (!(error instanceof Refused) || error.position === undefined) throw error;
      // This batch has counted itself before: its answer was lost.
      if (error.position === 0 && error.code === "LIMIT_REACHED") return;
      // Somebody has made one of them meanwhile.
      if (manner === "absent" && error.code === "REVISION_MISMATCH") continue;
      const entry = entries[error.position - 1];
      if (entry === undefined) throw error;
      throw new ImportError(
        `Line ${entry.line} is refused: ${error.message.replace(/\.$/, "")}. Its batch is not written; others may be.`,
        "the same command once the counter allows it: it goes on from there. A changed file begins anew",
      );
    }
  }
}

function operationOf({ key, value, expires }: Entry, manner: Manner): Operation {
  const end = expires === undefined ? {} : { expires };
  if (manner === "add") return { key, by: value, ...end };
  return { op: "set", key, value, ...end, ...(manner === "absent" ? { ifRevision: 0 } : {}) };
}

/** Those that do not exist yet; of several with one key, the first. */
async function missing(batch: readonly Entry[], client: RaftallyClient): Promise<readonly Entry[]> {
  const entries = [...new Map(batch.toReversed().map((entry) => [entry.key, entry])).values()].toReversed();
  const keys = entries.map(({ key }) => key);
  const existing = new Set((await knownCounters(keys, client)).map(({ key }) => key));
  return entries.filter(({ key }) => !existing.has(key));
}
