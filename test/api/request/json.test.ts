import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { NumberToken, parseJson } from "../../../src/api/request/json.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { duplicateName } from "../../../src/base/index.ts";
import { cases } from "../../support/cases.ts";

describe("parseJson", () => {
  it.each([
    ["a number with a fraction", '{"a":1,"a":1.5}'],
    ["white space before the colon", '{"a"\n:1,"a" :2}'],
    ["an escaped name", '{"a":1,"\\u0061":2}'],
    ["an object in a list", '{"events":[{"b":1},{"a":1,"a":2}]}'],
    ["an object as the first value", '{"a":{"b":1},"a":2}'],
  ])("refuses a duplicate name with %s", (_, text) => {
    expect(() => parseJson(text)).toThrow('the field "a" is given twice');
  });

  it("refuses random JSON exactly if a search finds a duplicate name", async () => {
    const gap = fc.constantFrom("", "", " ", "\n");
    const name = fc.constantFrom('"a"', '"b"', '"\\u0061"', '"__proto__"', '"\\":"');
    const { json } = fc.letrec<{ json: string }>((nested) => ({
      json: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom("null", "1", "1.5", "9007199254740993", '"08:00"', '":"', '"a : b"'),
        fc.array(nested("json"), { maxLength: 3 }).map((items) => `[${items.join()}]`),
        fc
          .array(fc.tuple(name, gap, fc.constant(":"), nested("json")), { maxLength: 3 })
          .map((fields) => `{${fields.map((parts) => parts.join("")).join()}}`),
      ),
    }));
    await fc.assert(
      fc.property(json, (text) => {
        if (duplicateName(text) === undefined) parseJson(text);
        else expect(() => parseJson(text)).toThrow("is given twice");
      }),
      { numRuns: cases(1_000) },
    );
  });

  it.each([
    [" 1.0", new NumberToken("1.0")],
    ["[ -1e3]", [new NumberToken("-1e3")]],
    ["[null,1E3]", [null, new NumberToken("1E3")]],
    ['{"a" :\n1.0}', { a: new NumberToken("1.0") }],
  ])("keeps the source text of the number in %j", (text, value) => {
    expect(parseJson(text)).toStrictEqual(value);
  });
});

describe("a compiled schema", () => {
  const bodies = ROUTES.flatMap(({ id, body }) => (body?.description ? [{ id, ...body.description }] : []));
  const others = [undefined, null, 0, -1, 2n ** 63n, new NumberToken("1.5"), "", "1m", true, [], {}];

  /** Returns `value`, and its copies in which one part is replaced, removed or added. */
  function variants(value: unknown): unknown[] {
    if (typeof value !== "object" || value === null) return [value, ...others];
    const changed = [...Object.entries(value), ["unknown", 1] as const].flatMap(([name, part]) =>
      variants(part).map((other) => {
        const entries = Object.entries({ ...value, [name]: other }).filter(([, one]) => one !== undefined);
        return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries.reverse());
      }),
    );
    return [value, ...changed, ...others];
  }

  it.each(bodies)(
    "gives the same results as the schema of $id, in the same order",
    ({ schema, examples }) => {
      const compiled = z.compile(schema);
      for (const input of Object.values(examples).flatMap(variants)) {
        const [expected, actual] = [schema.safeParse(input), compiled.safeParse(input)];
        expect(actual.success).toBe(expected.success);
        expect(Object.entries(actual.data ?? {})).toStrictEqual(Object.entries(expected.data ?? {}));
      }
    },
  );
});
