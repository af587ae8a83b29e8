/** The batch route: up to 1,000 operations, applied atomically. */

import { z } from "zod";
import { BATCH_MAX } from "../../../base/index.ts";
import type { Add, Batch, Change, ExpectedRevision } from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { check, customBody } from "../../request/body.ts";
import { counterKey, exactInteger } from "../../request/fields.ts";
import { describeJson, ownProperty, parseJson } from "../../request/json.ts";
import { NOT_NULL } from "../../request/nulls.ts";
import { IDEMPOTENT } from "../../request/parameters.ts";
import { checkPeriod, periodOptions, toPeriodChoice } from "../../request/period.ts";
import { route } from "../../route.ts";
import { batchText } from "../../steps/response-bodies.ts";
import { performWrite, toCommand, type WriteResponder, writeHeaders } from "../../steps/write.ts";
import { jsonContent, POSITION, ROW } from "../content.ts";
import {
  checkHoldChange,
  checkResize,
  confirmOptions,
  releaseOptions,
  resizeOptions,
  toResizeHold,
  toResolveHold,
} from "./hold-changes.ts";
import { checkCombination, incrementOptions, toAdd } from "./increment.ts";
import { expiryBody, revisionCondition, setBody, toSet, toSetExpiry } from "./writes.ts";

/** The `ifRevision` of a batch operation, which replaces the `If-Match` and `If-None-Match` headers. */
const revisionSchema: z.ZodType<ExpectedRevision> = z
  .unknown()
  .transform((value, context): ExpectedRevision => {
    if (value === "any") return value;
    const exact = exactInteger(value);
    if (exact !== undefined && exact >= 0n && exact <= BigInt(Number.MAX_SAFE_INTEGER)) return Number(exact);
    const message = `must be a revision, 0 or "any"; got ${describeJson(value)}`;
    context.issues.push({ code: "custom", input: value, message });
    return z.NEVER;
  })
  .meta({
    oneOf: [{ type: "integer", minimum: 0 }, { const: "any" }],
    description:
      'The revision that the counter must have. 0 requires that the counter does not exist, and "any" requires ' +
      "that it exists",
  });

/** Null may be meant as "must not exist", or come from NaN. Ignoring it would overwrite the counter. */
const ifRevision = revisionSchema.optional().meta(NOT_NULL);

const operationSchema = z.discriminatedUnion(
  "op",
  [
    z
      .strictObject({ op: z.literal("increment").optional(), key: counterKey, ...incrementOptions.shape })
      .superRefine(checkCombination),
    z
      .strictObject({ op: z.literal("set"), key: counterKey, ...setBody.shape, ifRevision })
      .superRefine(checkPeriod),
    z
      .strictObject({ op: z.literal("confirm"), key: counterKey, ...confirmOptions.shape })
      .superRefine(checkHoldChange),
    z
      .strictObject({ op: z.literal("release"), key: counterKey, ...releaseOptions.shape })
      .superRefine(checkHoldChange),
    z
      .strictObject({ op: z.literal("resize"), key: counterKey, ...resizeOptions.shape })
      .superRefine(checkResize),
    z
      .strictObject({ op: z.literal("expire"), key: counterKey, ...expiryBody.shape, ifRevision })
      .superRefine(checkPeriod),
    z
      .strictObject({ op: z.literal("delete"), key: counterKey, ...periodOptions, ifRevision })
      .superRefine(checkPeriod),
  ],
  { error: 'must be "increment", "set", "delete", "expire", "confirm", "release" or "resize"' },
);

/** The number of operations is checked by {@link refuseSize}, before the operations themselves. */
const batchBody = z.strictObject({
  operations: z.array(operationSchema).meta({ minItems: 1, maxItems: BATCH_MAX }),
});

/** @throws {ProblemError} INVALID_JSON, INVALID_BODY, INVALID_BATCH, INVALID_KEY. */
export function parseBatch(text: string): Batch {
  const common = parseCommonBatch(text);
  if (common !== undefined) return common;
  const input = parseJson(text);
  refuseSize(input);
  return { kind: "batch", changes: check(batchBody, input).operations.map(toChange) };
}

/** Refuses a batch of the wrong size before its operations are checked. */
function refuseSize(input: unknown): void {
  const operations = ownProperty(input, "operations");
  if (!Array.isArray(operations) || (operations.length > 0 && operations.length <= BATCH_MAX)) return;
  const detail = `a batch takes 1 to ${BATCH_MAX} operations; got ${operations.length}`;
  throw new ProblemError("INVALID_BATCH", detail);
}

function toChange(operation: z.output<typeof operationSchema>, position: number): Change {
  switch (operation.op) {
    case "set":
      return { ...toSet(operation.key, operation, { position }), ...revisionCondition(operation) };
    case "confirm":
    case "release":
      return toResolveHold(operation.key, operation.op, operation, { position });
    case "resize":
      return toResizeHold(operation.key, operation, { position });
    case "expire":
      return { ...toSetExpiry(operation.key, operation, { position }), ...revisionCondition(operation) };
    case "delete":
      return {
        kind: "delete",
        key: operation.key,
        ...toPeriodChoice(operation.key, operation, { position }),
        ...revisionCondition(operation),
      };
    default:
      return toAdd(operation.key, operation, { position });
  }
}

/*
 * The fast path for the batches that nearly all clients send: operations with only `key` and `by`, as JSON libraries
 * write them. For 1,000 operations, it saves 14% of a node's CPU time if they repeat 100 keys, and about 3% if all keys differ.
 */

const HEAD = /[ \t\r\n]*\{[ \t\r\n]*"operations"[ \t\r\n]*:[ \t\r\n]*\[/y;

/**
 * Matches one operation and the comma or bracket after it. A key of printable ASCII without escapes is always valid,
 * except for `.` and `..`.
 */
const OPERATION =
  /[ \t\r\n]*\{[ \t\r\n]*"key"[ \t\r\n]*:[ \t\r\n]*"([ !#-[\]-~]{1,512})"[ \t\r\n]*(?:,[ \t\r\n]*"by"[ \t\r\n]*:[ \t\r\n]*(-?(?:0|[1-9][0-9]{0,14}))[ \t\r\n]*)?\}[ \t\r\n]*([,\]])/y;

const TAIL = /[ \t\r\n]*\}[ \t\r\n]*$/y;

/**
 * Parses a batch whose operations have only `key` and `by`. Returns undefined for any other text, valid or not; the
 * caller then uses the general parser. Identical operations share one entry in the result's `changes`, and `order` then
 * gives the entry of each operation.
 */
export function parseCommonBatch(text: string): Batch | undefined {
  HEAD.lastIndex = 0;
  if (!HEAD.test(text)) return undefined;
  const changes: Add[] = [];
  const order = new Uint16Array(BATCH_MAX);
  let size = 0;
  /** Maps each combination of key and amount to the index of its entry in `changes`. */
  const known = new Map<string, number>();
  OPERATION.lastIndex = HEAD.lastIndex;
  for (;;) {
    const found = OPERATION.exec(text);
    if (found === null || size === BATCH_MAX) return undefined;
    const [, key = "", by = "1", next] = found;
    if (key === "." || key === "..") return undefined;
    // The backslash is a safe separator, because OPERATION matches no key that contains one.
    const signature = by === "1" ? key : `${key}\\${by}`;
    let index = known.get(signature);
    if (index === undefined) {
      index = changes.length;
      known.set(signature, index);
      changes.push({ kind: "add", key, by: by === "1" ? 1n : BigInt(by) });
    }
    order[size++] = index;
    if (next === "]") break;
  }
  TAIL.lastIndex = OPERATION.lastIndex;
  if (!TAIL.test(text)) return undefined;
  if (changes.length === size) return { kind: "batch", changes };
  return { kind: "batch", changes, order: order.slice(0, size) };
}

const BATCH_RESPONDER: WriteResponder = {
  positions: true,
  // The body is converted to a buffer, which takes less memory than a string concatenated from thousands of pieces. When many
  // requests share a log entry, all their responses are built before the first is sent.
  done: (call, outcome, at) =>
    new Response(Buffer.from(batchText(outcome, at)), { status: 200, headers: writeHeaders(call, outcome) }),
};

export const writeBatch = route({
  method: "POST",
  path: "/v1/batch",
  bulk: true,
  permission: "increment",
  shed: "first",
  id: "writeBatch",
  tag: "Counting",
  summary: "Apply up to 1,000 operations atomically",
  description:
    "Applies 1 to 1,000 operations in order. If one operation fails, none of them is applied. `position` " +
    "in the error is then the zero-based index of the failed operation.\n\n" +
    "The `op` field sets the type of an operation: `increment` (the default), `set`, `delete`, `expire`, " +
    "`confirm`, `release` or `resize`. Each operation has a `key` and the fields of the corresponding " +
    "route. `set`, `delete` and `expire` also accept `ifRevision`, which is the revision that the counter " +
    'must have. Set `ifRevision` to 0 if the counter must not exist, or to `"any"` if it must exist.\n\n' +
    "Operations that share an `event` must be all new or all repeats; otherwise the batch fails with " +
    "`EVENT_CONFLICT`. Different events are deduplicated one by one. Two increments with the same `key` and `once` ID " +
    "fail with `EVENT_CONFLICT` unless both add 1, or the second makes the hold of the first permanent.\n\n" +
    "If the batch exceeds several quotas, the error describes the quota that resets last. " +
    "`Retry-After` gives the earliest time at which the whole batch fits.",
  help: '{"operations":[{"key":"a","by":1}, ...]}, all or nothing',
  headers: IDEMPOTENT,
  body: customBody(
    {
      name: "BatchBody",
      schema: batchBody,
      missing: 'a batch needs a body such as {"operations":[{"key":"hits","by":1}]}',
      examples: {
        two: { operations: [{ key: "a" }, { key: "b", by: -2 }] },
        three: {
          operations: [
            { key: "items:acme", by: 5 },
            { op: "set", key: "price", value: 3, ifRevision: 7 },
            { op: "expire", key: "price", expires: "24h" },
            { op: "delete", key: "old" },
          ],
        },
        conditional: { operations: [{ op: "set", key: "price", value: 4, ifRevision: "any" }] },
      },
    },
    parseBatch,
  ),
  responses: {
    200: {
      description: "All operations are applied.",
      content: jsonContent("BatchDone", { one: { results: [{ ...ROW, changed: true }], ...POSITION } }),
    },
  },
  errors: [
    "INVALID_KEY",
    "INVALID_BATCH",
    "WRONG_TYPE",
    "COUNTER_HAS_HOLDS",
    "COUNTER_OVERFLOW",
    "LIMIT_REACHED",
    "REVISION_MISMATCH",
    "COUNTER_NOT_FOUND",
    "HOLD_NOT_FOUND",
    "HOLD_TOO_SMALL",
    "EXPIRY_PASSED",
    "EVENT_TOO_LATE",
    "EVENT_CONFLICT",
    "POLICY_CONFLICT",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
  ],
  curl: {
    options: `--json '{"operations":[{"key":"a"},{"key":"b","by":-2}]}'`,
    target: "/v1/batch",
  },
  handle: ({ call, headers: idempotency, body }, node) =>
    performWrite({ call, command: toCommand(body, idempotency), responder: BATCH_RESPONDER }, node),
});
