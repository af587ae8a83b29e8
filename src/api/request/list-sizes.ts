/** Counts the lists of a body before their items are validated. Zod validates every item first, however many there are. */

import type { z } from "zod";
import { ownProperty } from "./json.ts";

export interface OversizeList {
  readonly path: readonly PropertyKey[];
  readonly length: number;
  readonly max: number;
}

/** An array declares its maximum with `max` or `length`, and a record with `maxProperties` in its `meta`. */
function maxLength(schema: z.ZodArray | z.ZodRecord): number {
  const checks = schema.def.checks?.map(({ _zod }) => _zod.def as { maximum?: number; length?: number });
  const declared = checks?.map(({ maximum, length }) => maximum ?? length).find((max) => max !== undefined);
  return declared ?? Number(schema.meta()?.["maxProperties"] ?? Number.POSITIVE_INFINITY);
}

/** Runs for every item of every body, so it avoids `instanceof`, which is slow for zod's classes. */
export function findOversizeList(part: z.core.$ZodType, input: unknown): OversizeList | undefined {
  if (typeof input !== "object" || input === null) return undefined;
  const { def } = (part as z.core.$ZodTypes)._zod;
  switch (def.type) {
    case "object":
      for (const name in input) {
        const value = (input as Readonly<Record<string, unknown>>)[name];
        const field = typeof value === "object" ? ownProperty(def.shape, name) : undefined;
        const found = field === undefined ? undefined : findOversizeList(field as z.ZodType, value);
        if (found !== undefined) return { ...found, path: [name, ...found.path] };
      }
      return undefined;
    case "optional":
    case "nullable":
      return findOversizeList(def.innerType, input);
    case "pipe":
      return findOversizeList(def.in, input);
    case "union":
      return def.options.map((option) => findOversizeList(option, input)).find(Boolean);
    case "array":
      return Array.isArray(input) ? findInList(part as z.ZodArray, def.element, input) : undefined;
    case "record":
      return Array.isArray(input) ? undefined : findInList(part as z.ZodRecord, def.valueType, input);
    default:
      return undefined;
  }
}

function findInList(
  list: z.ZodArray | z.ZodRecord,
  item: z.core.$ZodType,
  input: object,
): OversizeList | undefined {
  const names = Array.isArray(input) ? undefined : Object.keys(input);
  const { length } = names ?? (input as unknown[]);
  const max = maxLength(list);
  if (length > max) return { path: [], length, max };
  for (let at = 0; at < length; at++) {
    const step = names?.[at] ?? at;
    const found = findOversizeList(item, (input as Readonly<Record<PropertyKey, unknown>>)[step]);
    if (found !== undefined) return { ...found, path: [step, ...found.path] };
  }
  return undefined;
}
