/**
 * Reservations, and the events that were recorded before cluster version 6 (see event-log.ts for later ones).
 * An event belongs to an ID in the table `members`, and is removed with it. A recorded event has a
 * second row, which finds it by its position in the statement.
 *
 *     :ID         [at, [label?, labels?]?] for a reservation, or [at, position, by, requested, time, value, held, revision, reserved?]
 *     #POSITION   [id]
 */

import type { Hash52 } from "../../../base/index.ts";
import type { EventState } from "../../types.ts";
import { decodeStoredLabels } from "../encoding/label-codec.ts";
import * as wire from "../encoding/wire.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";

interface EventChange {
  readonly event?: EventState | undefined;
  readonly storedEvent?: EventState | undefined;
}

export class EventRows extends PackedRows {
  event(set: string, id: string): EventState | undefined {
    const fields = this.fields(set, `:${id}`);
    return fields && decodeEvent(fields);
  }

  idAt(set: string, position: number): string {
    return wire.decodeString(this.fields(set, positionId(position))?.[0]);
  }

  /** The hash of the row that {@link put} would store. */
  hashReservation(set: string, id: string, event: EventState): Hash52 {
    return this.hash(set, `:${id}`, encodeEvent(event));
  }

  /** Stores, replaces or deletes an event. A recorded event is never replaced. */
  put(totals: Digest, set: string, id: string, { event, storedEvent }: EventChange): void {
    if (storedEvent === undefined && event !== undefined)
      this.insert(totals, set, `:${id}`, encodeEvent(event));
    else this.replace(totals, set, `:${id}`, event && encodeEvent(event));
    if (event?.record !== undefined)
      this.insert(totals, set, positionId(event.record.position), [wire.wireString(id)]);
  }

  remove(totals: Digest, set: string, id: string): void {
    const event = this.event(set, id);
    if (event !== undefined) this.replace(totals, set, `:${id}`, undefined);
    if (event?.record !== undefined) this.replace(totals, set, positionId(event.record.position), undefined);
  }
}

export const EVENTS: PackedTable<EventRows> = packedTable(
  "events",
  "event",
  (table, stored) => new EventRows(table, stored),
);

/** The letter gives the number of digits, so that a counter's rows are stored in the order of their positions. */
function positionId(position: number): string {
  const digits = `${position}`;
  return `#${(9 + digits.length).toString(36)}${digits}`;
}

function encodeEvent({ at, label, labels, record }: EventState): wire.Wire {
  if (record === undefined && labels !== undefined) return [at, [label && wire.wireString(label), labels]];
  if (record === undefined) return label === undefined ? [at] : [at, [wire.wireString(label)]];
  const { position, by, requested, time, value, held, revision, reserved } = record;
  const amounts = [by, requested].map(wire.wireInt64);
  const result = [value, held].map(wire.wireInt64);
  const tail = reserved === undefined ? [] : [wire.wireInt64(reserved)];
  return [at, position, ...amounts, time, ...result, revision, ...tail];
}

function decodeEvent(fields: readonly unknown[]): EventState {
  const [timestamp, position, by, requested, time, value, held, revision, reserved] = fields;
  const at = wire.decodeCount(timestamp);
  if (!wire.isSet(position)) return { at };
  if (Array.isArray(position)) {
    const label = wire.decodeOptional(position[0], wire.decodeString);
    return { at, label, labels: wire.decodeOptional(position[1], decodeStoredLabels) };
  }
  const record = {
    position: wire.decodeCount(position),
    by: wire.decodeInt64(by),
    requested: wire.decodeInt64(requested),
    reserved: wire.decodeOptional(reserved, wire.decodeInt64),
    time: wire.decodeCount(time),
    value: wire.decodeInt64(value),
    held: wire.decodeInt64(held),
    revision: wire.decodeCount(revision),
  };
  return { at, record };
}
