/** Many serializers write an absent field as null. reference/null-fields.ts describes this rule in the OpenAPI document. */

import { z } from "zod";
import { ownProperty } from "./json.ts";

/** The `meta` of an optional field that refuses null, because the client may mean something other than its absence. */
export const NOT_NULL = { not: { type: "null" } } as const;

/** Deletes the nulls of optional fields from parsed JSON, unless the schema gives them a meaning. */
export function deleteNulls(schema: z.core.$ZodType, input: unknown): void {
  if (typeof input !== "object" || input === null) return;
  if (schema instanceof z.ZodObject) {
    for (const [name, field] of Object.entries<z.ZodType>(schema.shape)) {
      const value = ownProperty(input, name);
      if (value === null && isAbsentIfNull(field)) Reflect.deleteProperty(input, name);
      else deleteNulls(field, value);
    }
  } else if (schema instanceof z.ZodUnion) {
    const own = schema.options.filter((option) => mayMatch(schema, option, input));
    for (const option of own) deleteNulls(option, input);
    // A client with one type for all variants sends the fields of the others as null.
    for (const [name, value] of Object.entries(input))
      if (value === null && hasField(schema.options, name) && !hasField(own, name))
        Reflect.deleteProperty(input, name);
  } else if (schema instanceof z.ZodPipe) deleteNulls(schema.in, input);
  else if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable)
    deleteNulls(schema.unwrap(), input);
  else if (schema instanceof z.ZodArray || schema instanceof z.ZodRecord) {
    const item = "element" in schema ? schema.element : schema.valueType;
    for (const value of Object.values(input)) deleteNulls(item, value);
  }
}

/** Variants can have a field of the same name, and differ in whether it may be null. */
function mayMatch(union: z.ZodUnion, option: z.core.$ZodType, input: object): boolean {
  if (!(union instanceof z.ZodDiscriminatedUnion && option instanceof z.ZodObject)) return true;
  const { discriminator } = union.def;
  return z.safeParse(option.shape[discriminator], ownProperty(input, discriminator) ?? undefined).success;
}

function hasField(options: readonly z.core.$ZodType[], name: string): boolean {
  return options.some((option) => option instanceof z.ZodObject && Object.hasOwn(option.shape, name));
}

function isAbsentIfNull(field: z.ZodType): boolean {
  return (
    field instanceof z.ZodOptional &&
    !(field.unwrap() instanceof z.ZodNullable) &&
    field.meta()?.["not"] === undefined
  );
}
