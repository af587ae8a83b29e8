/**
 * The recorded events of all counters, in the order of their serials.
 *
 *     event  [chain, id, at, time - at, position, by, value, revision, [serial - link ...], held?, requested?, reserved?, label?, labels?]
 */

import { crc32c, type Hash52, hash52 } from "../../../base/index.ts";
import type { EventRecord } from "../../types.ts";
import * as wire from "../encoding/wire.ts";
import { WireWriter } from "../encoding/wire-writer.ts";
import { decodeInteger, type Range, type StoredRows, type Table } from "../tables/table.ts";
import type { LoggedLabels } from "./label-references.ts";

export interface LoggedEvent {
  /** `Chain.first`. */
  readonly chain: number;
  readonly id: string;
  readonly at: number;
  readonly label: string | undefined;
  readonly labels?: LoggedLabels | undefined;
  readonly record: EventRecord;
  /** See chains.ts. */
  readonly links: readonly number[];
}

export interface LogRow {
  readonly serial: number;
  readonly bytes: Uint8Array;
}

interface LogChanges {
  readonly first: number;
  readonly bytes: Uint8Array;
  /** The offset at which each event ends. */
  readonly ends: readonly number[];
  readonly hashes: readonly Hash52[];
  readonly deleted: readonly number[];
}

export const EVENT_LOG: Table<LogRow, LogChanges, LogRows> = {
  name: "event_log",
  format: 5,
  schema:
    "CREATE TABLE event_log (serial INTEGER PRIMARY KEY, event BLOB NOT NULL, hash INTEGER NOT NULL) STRICT;",
  columns: ["serial", "event"],
  keyColumns: 1,
  hexColumn: "event",
  isPaged: true,
  isInsertOnly: true,
  count: ({ eventRows = 0 }) => eventRows,
  decode([number, bytes]) {
    const serial = decodeInteger(number);
    return serial !== undefined && bytes instanceof Uint8Array ? { serial, bytes } : undefined;
  },
  hash: ({ serial, bytes }) => hash52(["event_log", serial, bytes.length, crc32c(bytes)]),
  open: (stored, { eventSerial = 0 }) => new LogRows(stored, eventSerial),
  write({ first, bytes, ends, hashes, deleted }, writer) {
    writer.put([...ends.keys()], (at, to) =>
      to.push(first + at, bytes.subarray(at && ends[at - 1], ends[at]), hashes[at]),
    );
    for (const serial of deleted) writer.delete(serial);
  },
};

const BY_SERIAL: Range<LogRow> = { table: EVENT_LOG, equal: [], order: ["serial"] };
const DELETION_BYTES = 40;

/** The changes of one flush. The events share a buffer, so the garbage collector has no object to move for each. */
class Batch {
  readonly first: number;
  readonly out: WireWriter = new WireWriter();
  readonly ends: number[] = [];
  readonly hashes: Hash52[] = [];
  readonly deleted: Set<number> = new Set();

  constructor(first: number) {
    this.first = first;
  }

  /** The buffer grows by doubling, and the flush copies it. */
  get bytes(): number {
    return 3 * this.out.length + DELETION_BYTES * this.deleted.size;
  }

  row(serial: number): LogRow {
    const at = serial - this.first;
    return { serial, bytes: this.out.view(at === 0 ? 0 : this.ends[at - 1], this.ends[at]) };
  }
}

export class LogRows {
  readonly #stored: StoredRows;
  #dirty: Batch;
  #flushing: Batch | undefined;

  constructor(stored: StoredRows, nextSerial: number) {
    this.#stored = stored;
    this.#dirty = new Batch(nextSerial);
  }

  get dirtyRows(): number {
    return this.#dirty.ends.length + this.#dirty.deleted.size;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + (this.#flushing?.bytes ?? 0);
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  get(serial: number): LogRow | undefined {
    for (const batch of [this.#dirty, this.#flushing]) {
      if (batch?.deleted.has(serial)) return undefined;
      if (batch !== undefined && serial >= batch.first) return batch.row(serial);
    }
    return this.#stored.get(EVENT_LOG, serial);
  }

  existing(serial: number): LogRow {
    return this.get(serial) ?? this.#stored.damaged(EVENT_LOG);
  }

  /** Call this only before the first change. */
  *storedFrom(first: number): Generator<LogRow> {
    for (let after: number | undefined = first - 1; after !== undefined;) {
      const page: readonly LogRow[] = this.#stored.range(BY_SERIAL, [after]);
      yield* page;
      after = page.at(-1)?.serial;
    }
  }

  /** Stores an event under the next serial, and returns the hash of its row. */
  append(event: LoggedEvent): Hash52 {
    const { first, out, ends, hashes } = this.#dirty;
    const serial = first + ends.length;
    writeEvent(out, serial, event);
    ends.push(out.length);
    const hash = EVENT_LOG.hash(this.#dirty.row(serial));
    hashes.push(hash);
    return hash;
  }

  delete(serial: number): void {
    this.#dirty.deleted.add(serial);
  }

  beginFlush(): LogChanges {
    const { first, out, ends, hashes, deleted } = this.#dirty;
    this.#flushing = this.#dirty;
    this.#dirty = new Batch(first + ends.length);
    return { first, bytes: out.view().slice(), ends, hashes, deleted: [...deleted] };
  }

  endFlush(): void {
    this.#flushing = undefined;
  }
}

const REQUIRED_FIELDS = 9;

function writeEvent(
  out: WireWriter,
  serial: number,
  { chain, id, at, label, labels, record, links }: LoggedEvent,
): void {
  const { by, held, requested, reserved } = record;
  const withoutLabels =
    label !== undefined ? 4 : reserved !== undefined ? 3 : requested !== by ? 2 : Number(held !== 0n);
  const optional = labels === undefined ? withoutLabels : 5;
  out.array(REQUIRED_FIELDS + optional);
  out.number(chain);
  out.string(id);
  out.number(at);
  out.number(record.time - at);
  out.number(record.position);
  out.int64(by);
  out.int64(record.value);
  out.number(record.revision);
  out.array(links.length);
  for (const link of links) out.number(serial - link);
  if (optional > 0) out.int64(held);
  if (optional > 1) out.int64(requested);
  if (optional > 2) out.int64(reserved);
  if (optional > 3) out.string(label);
  if (optional > 4) out.value(labels);
}

export function decodeEvent({ serial, bytes }: LogRow): LoggedEvent {
  const [
    chain,
    id,
    timestamp,
    delay,
    position,
    by,
    value,
    revision,
    links,
    held,
    requested,
    reserved,
    label,
    labels,
  ] = wire.unpackArray(bytes);
  const at = wire.decodeCount(timestamp);
  return {
    chain: wire.decodeCount(chain),
    id: wire.decodeString(id),
    at,
    label: wire.decodeOptional(label, wire.decodeString),
    labels: wire.decodeOptional(labels, decodeLabels),
    record: {
      position: wire.decodeCount(position),
      by: wire.decodeInt64(by),
      requested: wire.decodeInt64(requested ?? by),
      reserved: wire.decodeOptional(reserved, wire.decodeInt64),
      time: at + Number(delay),
      value: wire.decodeInt64(value),
      held: wire.decodeInt64(held ?? 0),
      revision: wire.decodeCount(revision),
    },
    links: wire.decodeArray(links).map((distance) => serial - wire.decodeCount(distance)),
  };
}

function decodeLabels(value: unknown): LoggedLabels {
  return wire
    .decodeArray(value)
    .map((label) => (typeof label === "string" ? label : wire.decodeCount(label)));
}
