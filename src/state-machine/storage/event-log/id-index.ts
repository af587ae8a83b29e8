/**
 * Finds the serials at which an event ID may be logged. A node that has restarted leaves removed events out of its next run, so
 * runs are not in the digest. The number of each segment's events is, and it says which runs and events must exist.
 */

import { crc32c, digestAdd, digestRemove, type Hash52, hash52 } from "../../../base/index.ts";
import type { OpenTotals, Totals } from "../../types.ts";
import { type MapRows, type MapTable, mapTable } from "../tables/map-rows.ts";
import { decodeInteger, type OpenRows, type StoredRows, type WorkingSetOptions } from "../tables/table.ts";
import type { Chain } from "./chains.ts";
import { decodeEvent, EVENT_LOG } from "./log-rows.ts";
import {
  countParts,
  foldFilter,
  OpenSegment,
  Probe,
  SEGMENT_EVENTS_MAX,
  segmentSize,
  segmentStart,
  toWords,
} from "./run-format.ts";

/** A segment without events has no row and no run. */
interface Segment {
  readonly start: number;
  readonly events: number;
}

interface RunPart {
  /** The start of the segment, plus the number of the part. */
  readonly number: number;
  readonly bytes: Uint8Array;
}

const ROW_BYTES = 200;

export const SEGMENTS: MapTable<Segment> = mapTable<Segment>({
  name: "event_segments",
  format: 5,
  schema:
    "CREATE TABLE event_segments (start INTEGER PRIMARY KEY, events INTEGER NOT NULL, hash INTEGER NOT NULL) STRICT;",
  columns: ["start", "events"],
  encode: ({ start, events }) => [start, events],
  decode(columns) {
    const [start, events] = columns.map(decodeInteger);
    return start === undefined || events === undefined ? undefined : { start, events };
  },
  bytes: () => ROW_BYTES,
  hash: ({ start, events }) => hash52(["event_segments", start, events]),
});

export const RUNS: MapTable<RunPart> = mapTable<RunPart>({
  name: "event_runs",
  format: 5,
  schema:
    "CREATE TABLE event_runs (number INTEGER PRIMARY KEY, part BLOB NOT NULL, hash INTEGER NOT NULL) STRICT;",
  columns: ["number", "part"],
  isIndex: true,
  count: ({ runParts = 0 }) => runParts,
  encode: ({ number, bytes }) => [number, bytes],
  decode([key, bytes]) {
    const number = decodeInteger(key);
    return number !== undefined && bytes instanceof Uint8Array ? { number, bytes } : undefined;
  },
  bytes: ({ bytes }) => ROW_BYTES + bytes.length,
  hash: ({ number, bytes }) => hash52(["event_runs", number, bytes.length, crc32c(bytes)]),
});

interface Run {
  readonly start: number;
  /** Loaded on first use. */
  filter: DataView | undefined;
  /** The start of the open segment at the last use. */
  usedAt: number;
}

/** The share of the working set's memory for the filters that do not fit into the spare memory. */
const FILTER_SHARE = 1 / 2;

function hashId(chain: number, id: string): Hash52 {
  return hash52([chain, id]);
}

export class IdIndex {
  readonly #segments: MapRows<Segment>;
  readonly #parts: MapRows<RunPart>;
  readonly #filterBytesMax: number;
  readonly #spareBytes: number;
  #filterBytes = 0;
  /** Newest first. */
  #runs: Run[] = [];
  #open: OpenSegment;
  /** The number of events that {@link countAdded} has yet to add to the open segment's row. */
  #uncounted = 0;

  /** Reads the events of the open segment. */
  constructor(
    rows: OpenRows,
    stored: StoredRows,
    { eventSerial = 0, eventRows = 0 }: Totals,
    { bytesMax, spareBytes = 0 }: WorkingSetOptions,
  ) {
    this.#segments = rows(SEGMENTS);
    this.#parts = rows(RUNS);
    this.#filterBytesMax = spareBytes + bytesMax * FILTER_SHARE;
    this.#spareBytes = spareBytes;
    this.#open = new OpenSegment(segmentStart(eventSerial));
    if (eventRows === 0) return;
    let found = 0;
    for (const { start, events } of stored.all(SEGMENTS)) {
      if (start === this.#open.start) continue;
      this.#runs.unshift({ start, filter: undefined, usedAt: 0 });
      found += events;
    }
    for (const row of rows(EVENT_LOG).storedFrom(this.#open.start)) {
      if (++found > eventRows) break;
      const { chain, id } = decodeEvent(row);
      this.#open.add(row.serial, hashId(chain, id));
    }
    if (found !== eventRows) stored.damaged(EVENT_LOG);
  }

  /** Excludes the spare memory. */
  get bytes(): number {
    return Math.max(0, this.#filterBytes - this.#spareBytes) + this.#open.bytes;
  }

  /** Passes `read` each serial that may be the chain's event with this ID, until it returns an event. Recent events come first. */
  find<Event>(
    { first, links }: Chain,
    id: string,
    read: (serial: number) => Event | undefined,
  ): Event | undefined {
    const hash = hashId(first, id);
    const last = links[0] ?? first;
    for (const serial of last >= this.#open.start ? this.#open.findSerials(hash) : []) {
      const event = read(serial);
      if (event !== undefined) return event;
    }
    const probe = new Probe(hash);
    const oldest = segmentStart(first);
    for (const run of this.#runs) {
      const { start } = run;
      if (start < oldest) break;
      if (start > last) continue;
      run.usedAt = this.#open.start;
      if (!probe.mayBeIn(run.filter ?? this.#loadFilter(run))) continue;
      const bucket = toWords(this.#parts.existing(start + probe.part(start)).bytes);
      for (const offset of probe.findOffsets(bucket)) {
        const event = read(start + offset);
        if (event !== undefined) return event;
      }
    }
    return undefined;
  }

  add(totals: OpenTotals, serial: number, chain: number, id: string): void {
    const { start } = this.#open;
    this.#open.add(serial, hashId(chain, id));
    this.#uncounted++;
    totals.eventRows = (totals.eventRows ?? 0) + 1;
    if (serial + 1 < start + segmentSize(start)) return;
    this.countAdded(totals);
    for (const [part, bytes] of this.#open.toRun().entries())
      this.#parts.put(start + part, { number: start + part, bytes });
    totals.runParts = (totals.runParts ?? 0) + countParts(start);
    this.#runs.unshift({ start, filter: undefined, usedAt: 0 });
    this.#open = new OpenSegment(serial + 1);
  }

  /** Must follow a series of calls to {@link add}. */
  countAdded(totals: OpenTotals): void {
    if (this.#uncounted > 0) this.#count(totals, this.#open.start, this.#uncounted);
    this.#uncounted = 0;
  }

  /** A run keeps the hashes of removed events until its last event is removed. */
  remove(totals: OpenTotals, serial: number): void {
    const start = segmentStart(serial);
    totals.eventRows = (totals.eventRows ?? 0) - 1;
    if (this.#count(totals, start, -1) > 0 || start === this.#open.start) return;
    for (let part = 0; part < countParts(start); part++) this.#parts.put(start + part, undefined);
    totals.runParts = (totals.runParts ?? 0) - countParts(start);
    for (const run of this.#runs) if (run.start === start) this.#setFilter(run, undefined);
    this.#runs = this.#runs.filter((run) => run.start !== start);
  }

  /** Returns the new number of the segment's events. */
  #count(totals: OpenTotals, start: number, change: number): number {
    const before = this.#segments.get(start);
    const after = { start, events: (before?.events ?? 0) + change };
    if (before !== undefined) totals.digest = digestRemove(totals.digest, SEGMENTS.hash(before));
    if (after.events > 0) totals.digest = digestAdd(totals.digest, SEGMENTS.hash(after));
    this.#segments.put(start, after.events > 0 ? after : undefined);
    return after.events;
  }

  /** If the filters in use exceed their memory, the largest are halved. Lookups then read more buckets, but not all of them. */
  #loadFilter(run: Run): DataView {
    const filter = toWords(this.#parts.existing(run.start).bytes);
    this.#setFilter(run, filter);
    for (const other of this.#runs)
      if (other.usedAt < this.#open.start - SEGMENT_EVENTS_MAX) this.#setFilter(other, undefined);
    const size = (one: Run): number => one.filter?.byteLength ?? 0;
    while (this.#filterBytes > this.#filterBytesMax) {
      const largest = this.#runs.reduce((one, other) => (size(other) >= size(one) ? other : one));
      const folded = largest.filter && foldFilter(largest.filter);
      if (folded === undefined) break;
      this.#setFilter(largest, folded);
    }
    return filter;
  }

  #setFilter(run: Run, filter: DataView | undefined): void {
    this.#filterBytes += (filter?.byteLength ?? 0) - (run.filter?.byteLength ?? 0);
    run.filter = filter;
  }
}
