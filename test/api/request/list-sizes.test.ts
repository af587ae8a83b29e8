import { expect, it, vi } from "vitest";
import { z } from "zod";
import { check } from "../../../src/api/request/body.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { expectRefusal, message, OPERATOR } from "../kits/kit.ts";
import { LimitBench } from "../kits/limit-kit.ts";

it("body validation rejects an oversized nested list or record before it validates any of the items", () => {
  const validate = vi.fn(() => true);
  const list = z.array(z.unknown().refine(validate)).max(2);
  const record = z
    .record(z.string(), z.union([z.string(), list]).transform(String))
    .meta({ maxProperties: 2 });
  const schema = z.object({ outer: z.array(record.nullable()).max(2).optional() });
  for (const outer of [
    Array(3).fill({ a: [1] }),
    [{ a: [1], b: [1], c: [1] }],
    [{ a: [1] }, { a: [1, 2, 3] }],
  ])
    expect(() => check(schema, { outer })).toThrow();
  expect(validate).not.toHaveBeenCalled();
  check(schema, { outer: Array(2).fill({ a: [1, 2], b: "" }) });
  expect(validate).toHaveBeenCalledTimes(4);
});

const invalid = (length: number): unknown[] => Array(length).fill(false);

it.for([
  ["POST", "/v1/limit", { limits: invalid(17) }, "limits", 16],
  ["POST", "/v1/calls", { calls: invalid(257) }, "calls", 256],
  ["PUT", "/v1/plans/pro", { limits: { ...invalid(65) } }, "limits", 64],
  ["PUT", "/v1/policies/api", { notifyAt: invalid(11) }, "notifyAt", 10],
  ["POST", "/v1/tokens", { may: { read: invalid(101) } }, "may.read", 100],
  ["POST", "/v1/small-values", { values: invalid(1_001) }, "values", 1_000],
] as const)(
  "refuses an oversized list for its length, not for its invalid items: %s %s",
  async ([method, path, body, field, max]) => {
    const response = await new LimitBench().send(method, path, body, { Authorization: `Bearer ${OPERATOR}` });
    await expectRefusal(response, "INVALID_BODY", message("oversize list", field, max, max + 1));
  },
);

it.for([[invalid(2)], [["a"]], [["a", "b", "c"]], null, undefined])(
  "importing a value that is neither a string nor a list of string pairs (a Redis hash) gets INVALID_BODY, which names the field: %j",
  async (value) => {
    const response = await new LimitBench().send("POST", "/v1/small-values", {
      values: [{ key: "a", value }],
    });
    await expectRefusal(response, "INVALID_BODY", /^values\[0\]\.value /);
  },
);

it("every list and map in the schema of every request body has a maximum size", () => {
  const unlimited: string[] = [];
  for (const { id, body } of ROUTES) {
    if (body?.description === undefined) continue;
    JSON.stringify(
      z.toJSONSchema(body.description.schema, { io: "input", unrepresentable: "any" }),
      (name, part) => {
        const isList = part?.type === "array" || part?.propertyNames !== undefined;
        if (isList && (part.maxItems ?? part.maxProperties) === undefined) unlimited.push(`${id} ${name}`);
        return part;
      },
    );
  }
  expect(unlimited).toEqual([]);
});
