/** Walks the schemas of all request bodies, and sends null for each optional field. */

import { expect, it } from "vitest";
import { z } from "zod";
import type { JsonSchema } from "../../../src/api/reference/openapi-document.ts";
import { check } from "../../../src/api/request/body.ts";
import { KEPT_FIELDS } from "../../../src/base/index.ts";
import { validatorAt } from "../kits/contract.ts";
import { OPERATIONS } from "../kits/operations-list.ts";

interface Pair {
  readonly field: string;
  readonly absent: unknown;
  readonly nulled: unknown;
}

/** The smallest value that fits the JSON Schema. "1h" is a valid key, name, ID and duration. */
function smallest(schema: JsonSchema): unknown {
  const [variant] = schema.oneOf ?? schema.anyOf ?? [];
  if (variant !== undefined) return smallest(variant);
  if (schema.items !== undefined) return [smallest(schema.items)];
  if (schema.type !== "object")
    return schema.const ?? schema.enum?.[0] ?? (schema.type === "integer" ? 1 : "1h");
  return Object.fromEntries(
    (schema.required ?? []).map((name) => [
      name,
      name === "from" ? "2030-01-01T00:00:00Z" : smallest(schema.properties?.[name] ?? {}),
    ]),
  );
}

function pairs(schema: JsonSchema): Pair[] {
  const { properties = {}, required, items, additionalProperties: values, oneOf, anyOf } = schema;
  const within = (inner: JsonSchema, wrap: (value: unknown) => unknown): Pair[] =>
    pairs(inner).map(({ field, absent, nulled }) => ({ field, absent: wrap(absent), nulled: wrap(nulled) }));
  const absent = smallest(schema) as object;
  return [
    ...(oneOf ?? anyOf ?? []).flatMap(pairs),
    ...(items ? within(items, (item) => [item]) : []),
    ...(typeof values === "object" ? within(values, (api) => ({ api })) : []),
    ...Object.entries(properties).flatMap(([field, inner]) => [
      ...(required?.includes(field) ? [] : [{ field, absent, nulled: { ...absent, [field]: null } }]),
      ...within(inner, (value) => ({ ...absent, [field]: value })),
    ]),
  ];
}

function parse(schema: z.ZodType, input: unknown): unknown {
  try {
    return check(schema, structuredClone(input));
  } catch (error) {
    return `${error}`;
  }
}

const CASES = OPERATIONS.flatMap(({ method, path, body }) => {
  if (body === undefined) return [];
  const plain = z.toJSONSchema(body.schema, { io: "input", unrepresentable: "any" }) as JsonSchema;
  const isPatch = method === "PATCH" && !/^\/v1\/(?:cluster|webhooks)\//.test(path);
  // These describe the change itself, and a scheduled change is replaced as a whole.
  const isOption = ({ field, absent }: Pair) =>
    ["newPeriod", "asOf", "force"].includes(field) || "next" in Object(absent);
  const isKept = ({ field }: Pair) =>
    body.name === "BudgetBody"
      ? field === "notifyAt"
      : method === "PUT" && /:(?:policy|subject)$/.test(path) && KEPT_FIELDS.some((name) => name === field);
  return pairs(plain).map((pair) => ({
    ...pair,
    ...body,
    removes: isPatch ? !isOption(pair) : isKept(pair),
  }));
});

function refusesNull(body: string, field: string, nulled: unknown): boolean {
  if (field === "by" || field === "cost" || field === "estimate")
    return !/confirm/i.test(body + JSON.stringify(nulled));
  return field === "ifRevision" || (body === "PolicyPatch" && field === "max");
}

it("null in an optional body field is parsed as if the field were absent, except where it removes a value, or is refused, as in ifRevision", () => {
  expect(CASES.length).toBeGreaterThan(150);
  for (const { name, schema, field, absent, nulled, removes } of CASES) {
    const [parsed, label] = [parse(schema, nulled), `${name} ${JSON.stringify(nulled)}`];
    // A plan's entry accepts a null `max` only beside another field.
    if (refusesNull(name, field, nulled) || (name === "PlanBody" && field === "max"))
      expect(parsed, label).toContain(field);
    else if (removes && (name === "PolicyBody" || name === "BudgetBody"))
      expect(parsed, label).toEqual({ max: 1n, [field]: null });
    // The body of a shared call is left to its own route.
    else if (removes || field === "body") expect(parsed, label).toEqual(nulled);
    else expect(parsed, label).toStrictEqual(parse(schema, absent));
  }
});

it("the OpenAPI document allows null in the same fields as the request validation", () => {
  for (const { name, field, absent, nulled } of CASES) {
    const validate = validatorAt("components", "schemas", name);
    expect(validate(nulled), `${name} ${field}`).toBe(validate(absent) && !refusesNull(name, field, nulled));
  }
});

it("an operation of a batch may have null in the fields of other operations, but in no unknown field", () => {
  const schema = CASES.find(({ name }) => name === "BatchBody")?.schema ?? z.never();
  const release = { op: "release", key: "a", event: "e" };
  const parseRelease = (more: object): unknown => parse(schema, { operations: [{ ...release, ...more }] });
  expect(parseRelease({})).toMatchObject({ operations: [release] });
  expect(parseRelease({ by: null, min: null, value: null, ifRevision: null })).toEqual(parseRelease({}));
  expect(parseRelease({ typo: null })).toContain("typo");
});
