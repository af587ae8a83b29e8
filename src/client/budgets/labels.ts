/** The named labels of a check or an event. */

import { LABEL_VALUE_BYTES_MAX } from "../../base/index.ts";
import type { FieldType } from "../encoding/shape.ts";

/**
 * Up to five values by their names, such as `{ project: "web", key: "k1" }`. A value has 1 to 64 bytes. Null means none, and
 * satisfies a name that the policy lists. An undefined value omits its name.
 */
export type Labels = Readonly<Record<string, string | null | undefined>>;

const UNPRINTABLE = /[\p{Cc}\p{Cs}]/u;
/** A UTF-16 code unit takes at most 3 bytes in UTF-8. */
const UNIT_BYTES_MAX = 3;

/** Whether a node accepts the value. */
export function isLabelValue(value: unknown): boolean {
  if (typeof value !== "string" || value === "" || UNPRINTABLE.test(value)) return false;
  return (
    value.length * UNIT_BYTES_MAX <= LABEL_VALUE_BYTES_MAX ||
    new TextEncoder().encode(value).length <= LABEL_VALUE_BYTES_MAX
  );
}

/** A Map or a Headers object would otherwise pass as no labels. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return Object.prototype.toString.call(value) === "[object Object]";
}

export const LABELS: FieldType = {
  expected: 'an object whose values are strings or null, such as { project: "web" }',
  accepts: (labels) =>
    isPlainObject(labels) && Object.values(labels).every((value) => typeof (value ?? "") === "string"),
};

/** Applies `changes` to a copy of `labels`. Without a defined change, it returns `labels` itself. */
export function mergeLabels(labels: Labels | undefined, changes: Labels | undefined): Labels | undefined {
  if (changes === undefined) return labels;
  let merged: Record<string, string | null | undefined> | undefined;
  for (const name of Object.keys(changes)) {
    if (changes[name] === undefined) continue;
    merged ??= { ...labels };
    merged[name] = changes[name];
  }
  return merged ?? labels;
}

export function areEqualLabels(one: Labels = {}, other: Labels = {}): boolean {
  return Object.keys({ ...one, ...other }).every((name) => one[name] === other[name]);
}
