/**
 * Selects the items that the logs of releases 0.1.0 and 0.2.0 can contain. `encoding/releases.slow.test.ts` compares the
 * selection with the decoders of those releases.
 */

import type { Item, Operation } from "../../../src/state-machine/index.ts";

type Part = Operation | Extract<Operation, { kind: "list" }>["operations"][number];
type Fields = Readonly<Partial<Record<Part["kind"], readonly string[]>>>;

/** The kinds of operations that a format has, each with its fields that came later. */
const SECOND_FORMAT: Fields = {
  add: ["at", "resolved", "counterExpiry", "event"],
  set: ["per", "withoutHolds"],
  delete: ["per"],
  expire: ["per"],
  resolveHold: ["by", "per"],
  setting: ["ifValue"],
  batch: [],
  list: [],
  read: [],
  openSession: [],
};

const FIRST_FORMAT: Fields = {
  add: ["at", "resolved", "counterExpiry", "event", "per", "strict", "expiry"],
  set: ["per", "withoutHolds", "expiry", "keepExpiry"],
  delete: ["per"],
  batch: [],
  openSession: [],
};

/** The values of `per` in the second format: an hour, day or month, and a time zone. */
const SECOND_FORMAT_PER = /^(?:hour|day|month) [^ ]+$/;

export function fitsFirstFormat(item: Item): boolean {
  return fitsItem(item, FIRST_FORMAT);
}

export function fitsSecondFormat(item: Item): boolean {
  return fitsItem(item, SECOND_FORMAT);
}

function fitsItem(item: Item, format: Fields): boolean {
  if (item.kind === "run") return true;
  const { operation, idempotency, tenant } = item.command;
  return tenant === undefined && !idempotency?.isRetry && fitsOperation(operation, format);
}

function fitsOperation(operation: Part, format: Fields): boolean {
  const later = format[operation.kind];
  if (later === undefined || later.some((field) => Reflect.get(operation, field) !== undefined)) return false;
  if (operation.kind === "batch") return operation.changes.every((one) => fitsOperation(one, format));
  if (operation.kind === "list") return operation.operations.every((one) => fitsOperation(one, format));
  return operation.kind !== "add" || operation.per === undefined || SECOND_FORMAT_PER.test(operation.per);
}
