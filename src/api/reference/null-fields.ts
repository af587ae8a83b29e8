/** Describes in JSON Schema that null can stand for an absent field (see request/nulls.ts). */

import type { JsonSchema } from "./openapi-document.ts";

const ABSENT: JsonSchema = { type: "null", title: "Absent" };

export function allowNulls(schema: JsonSchema): JsonSchema {
  const { properties, required, items, additionalProperties: values, anyOf, oneOf } = schema;
  const fields = Object.entries(properties ?? {}).map(([name, field]) => {
    const hasOwnRule = field.not !== undefined || field.anyOf?.some(({ type }) => type === "null");
    if (hasOwnRule || required?.includes(name)) return [name, allowNulls(field)];
    const { description, ...type } = allowNulls(field);
    return [name, { ...(description && { description }), anyOf: [type, ABSENT] }];
  });
  return {
    ...schema,
    ...(properties && { properties: Object.fromEntries(fields) }),
    ...(items && { items: allowNulls(items) }),
    ...(typeof values === "object" && { additionalProperties: allowNulls(values) }),
    ...(anyOf && { anyOf: anyOf.map(allowNulls) }),
    ...(oneOf && { oneOf: oneOf.map(allowNulls) }),
  };
}

/** The manual states the rule once, instead of at each field. */
export function withoutAbsentNull(field: JsonSchema): JsonSchema {
  const { anyOf: [type, other] = [], ...rest } = field;
  return other?.title === ABSENT.title ? { ...type, ...rest } : field;
}
