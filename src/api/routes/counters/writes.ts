import { z } from "zod";
import type { Add, ExpectedRevision, SetExpiry, SetValue } from "../../../state-machine/index.ts";
import { jsonBody, noBody } from "../../request/body.ts";
import { eventId, expiry, int64, integer } from "../../request/fields.ts";
import { conditional, IDEMPOTENT, KEY } from "../../request/parameters.ts";
import {
  checkEventPeriod,
  checkPeriod,
  parsePeriodParameters,
  periodOptions,
  periodParameters,
  toPeriodChoice,
} from "../../request/period.ts";
import { query } from "../../request/query.ts";
import { route } from "../../route.ts";
import { allocatedText, changedText } from "../../steps/response-bodies.ts";
import {
  CHANGE_RESPONDER,
  counterHeaders,
  onlyResult,
  performWrite,
  toCommand,
  type WriteResponder,
  writeHeaders,
} from "../../steps/write.ts";
import { counterDone, jsonContent, POSITION, ROW } from "../content.ts";
import { confirmHold, releaseHold, resizeHold } from "./hold-changes.ts";
import { toAdd } from "./increment.ts";

export function revisionCondition(operation: { readonly ifRevision?: ExpectedRevision | undefined }): {
  readonly ifRevision?: ExpectedRevision;
} {
  return operation.ifRevision === undefined ? {} : { ifRevision: operation.ifRevision };
}

export const setBody = z.strictObject({
  value: int64.describe("The new value"),
  withoutHolds: z
    .boolean()
    .describe(
      "If true, `value` excludes the holds, like a count of the items on a shelf, and the counter becomes `value` plus " +
        "`held`. A counter with holds needs true or false, unless the request names a revision",
    )
    .optional(),
  expires: expiry("keep").optional(),
  ...periodOptions,
});

export function toSet(
  key: string,
  body: z.output<typeof setBody>,
  details?: { readonly position: number },
): SetValue {
  const { value, withoutHolds, expires } = body;
  const set = {
    kind: "set",
    key,
    value,
    ...(withoutHolds && { withoutHolds }),
    ...(withoutHolds === undefined && { refusesHolds: true as const }),
    ...toPeriodChoice(key, body, details),
  } as const;
  if (expires === undefined) return set;
  return expires === "keep" ? { ...set, keepExpiry: true } : { ...set, expiry: expires, refusesPast: true };
}

const IN_PERIOD =
  "With `per`, the request applies to the counter of the current period, or of the period that contains `at`. " +
  "Send the same `per`, `zone` and `anchor` as in the increments.";
const TTL_IN_PERIOD = `${IN_PERIOD} A duration in \`expires\` is then measured from the end of the period.`;

const setCounter = route({
  method: "PUT",
  path: "/v1/counters/:key",
  permission: "write",
  shed: "first",
  id: "setCounter",
  tag: "Counting",
  summary: "Set a counter, with an optional revision check",
  description:
    "Sets the counter to `value`. For a compare-and-set, send the `ETag` of an earlier read in `If-Match`. " +
    "To create the counter only if it does not exist, send `If-None-Match: *`.\n\n" +
    'Setting a counter removes its expiry. Send `expires` to set a new expiry, or `"expires":"keep"` to keep ' +
    "the current expiry. If the new expiry is in the past, the request fails with `EXPIRY_PASSED`.\n\n" +
    TTL_IN_PERIOD,
  help: '{"value":5}; If-Match: "12" writes only at that revision; the same for DELETE',
  param: KEY,
  headers: conditional({ creates: true }),
  body: jsonBody({
    name: "SetBody",
    schema: setBody.superRefine(checkPeriod),
    missing: 'setting a counter needs a body such as {"value":5}',
    examples: {
      five: { value: 5 },
      hour: { value: 5, expires: "1h" },
      shelf: { value: 10, withoutHolds: true },
      today: { value: 0, per: "day", expires: "keep" },
    },
  }),
  responses: {
    200: counterDone("The counter is set.", "Changed", { set: { ...ROW, changed: true, ...POSITION } }),
  },
  errors: [
    "WRONG_TYPE",
    "COUNTER_HAS_HOLDS",
    "COUNTER_OVERFLOW",
    "REVISION_MISMATCH",
    "EXPIRY_PASSED",
    "POLICY_CONFLICT",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
  ],
  curl: { options: `-X PUT --json '{"value":5}'`, target: "/v1/counters/visits" },
  handle({ call, param: key, headers, body }, node) {
    const command = toCommand({ ...toSet(key, body), ...revisionCondition(headers) }, headers.idempotency);
    return performWrite({ call, command, responder: CHANGE_RESPONDER }, node);
  },
});

export const expiryBody = z.strictObject({ expires: expiry("never"), ...periodOptions });

export function toSetExpiry(
  key: string,
  body: z.output<typeof expiryBody>,
  details?: { readonly position: number },
): SetExpiry {
  const { expires } = body;
  return {
    kind: "expire",
    key,
    expiry: expires === "never" ? undefined : expires,
    ...toPeriodChoice(key, body, details),
  };
}

const expireCounter = route({
  method: "PUT",
  path: "/v1/counters/:key/expiry",
  permission: "write",
  shed: "last",
  id: "expireCounter",
  tag: "Counting",
  summary: "Set or remove a counter's expiry (TTL)",
  description:
    'Makes the counter expire after a duration or at a timestamp. `"never"` removes the expiry. The ' +
    "counter keeps its value and gets a new revision. A timestamp in the past makes the counter expire " +
    `immediately.\n\n${TTL_IN_PERIOD}\n\n` +
    "Expiry uses the cluster's time, which a majority of the nodes agree on. A wrong clock on one node " +
    "therefore cannot make a counter expire early. A counter can expire up to 100 ms late. If the cluster " +
    "has no leader, no counter expires until a leader is elected.",
  help: '{"expires":"1h"} sets a TTL; increments also accept it: {"max":100,"expires":"1m"}',
  param: KEY,
  headers: conditional({ creates: false }),
  body: jsonBody({
    name: "ExpiryBody",
    schema: expiryBody.superRefine(checkPeriod),
    missing: 'an end needs a body such as {"expires":"1h"}',
    examples: {
      never: { expires: "never" },
      hour: { expires: "1h" },
      moment: { expires: "2030-01-31T00:00:00Z" },
    },
  }),
  responses: {
    200: counterDone("The expiry is set or removed.", "Changed", {
      ending: { ...ROW, expiresAt: "2030-01-31T12:00:00.000Z", changed: true, ...POSITION },
    }),
  },
  errors: [
    "WRONG_TYPE",
    "COUNTER_NOT_FOUND",
    "REVISION_MISMATCH",
    "POLICY_CONFLICT",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
  ],
  curl: { options: `-X PUT --json '{"expires":"1h"}'`, target: "/v1/counters/visits/expiry" },
  handle({ call, param: key, headers, body }, node) {
    const command = toCommand(
      { ...toSetExpiry(key, body), ...revisionCondition(headers) },
      headers.idempotency,
    );
    return performWrite({ call, command, responder: CHANGE_RESPONDER }, node);
  },
});

const deleteCounter = route({
  method: "DELETE",
  path: "/v1/counters/:key",
  permission: "write",
  shed: "last",
  id: "deleteCounter",
  tag: "Counting",
  summary: "Delete a counter",
  description:
    "Deletes the counter and its `once` IDs. The request also succeeds if the counter does not exist; " +
    `\`changed\` is then false.\n\n${IN_PERIOD}`,
  help: false,
  param: KEY,
  query: query(periodParameters),
  headers: conditional({ creates: false }),
  body: noBody("deleting a counter"),
  responses: {
    200: {
      description: "The counter is deleted, or did not exist.",
      content: jsonContent("Changed", {
        deleted: { key: "visits", value: 0, revision: 13, changed: true, ...POSITION },
      }),
    },
  },
  errors: ["REVISION_MISMATCH", "POLICY_CONFLICT", "CLOCK_SKEW", "UPGRADE_PENDING"],
  curl: { options: "-X DELETE", target: "/v1/counters/visits" },
  handle({ call, param: key, query: given, headers }, node) {
    const period = parsePeriodParameters(key, given);
    const command = toCommand(
      { kind: "delete", key, ...period, ...revisionCondition(headers) },
      headers.idempotency,
    );
    // The response has no ETag, because the counter is gone.
    const done: WriteResponder["done"] = (_, outcome, at) =>
      new Response(changedText(onlyResult(outcome), at), { headers: writeHeaders(call, outcome) });
    return performWrite({ call, command, responder: { positions: false, done } }, node);
  },
});

const ALLOCATE_MAX = 1_000_000_000;

const allocateNumbers = route({
  method: "POST",
  path: "/v1/counters/:key/allocate",
  permission: "count",
  shed: "first",
  id: "allocateNumbers",
  tag: "Counting",
  summary: "Reserve a range of unique numbers",
  description:
    "Allocates `count` consecutive numbers, and returns the first as `from` and the last as `to`. For a " +
    "new counter, the first number is 1. No other request gets any of these numbers, as long as the " +
    "counter is never decreased or deleted. A retry with the same idempotency key gets the same numbers. " +
    "`max` is the highest number that may be allocated. If a client crashes before it uses its numbers, " +
    "the sequence has a gap.\n\n" +
    "With `event`, a repeat gets the same numbers for as long as the counter exists. It fails with " +
    "`EVENT_CONFLICT` if `count` differs, or if the ID is held or was counted by `once`.\n\n" +
    "With `per`, the numbers restart at 1 in each period, and `key` in the response includes the period, " +
    "as in `invoices:2026`.",
  help: '{"count":100}: a range of unique numbers',
  param: KEY,
  headers: IDEMPOTENT,
  body: jsonBody({
    name: "AllocateBody",
    schema: z
      .strictObject({
        count: integer(1n, BigInt(ALLOCATE_MAX)).meta({
          type: "integer",
          minimum: 1,
          maximum: ALLOCATE_MAX,
          description: "How many numbers to allocate",
        }),
        max: int64.describe("The highest number that may be allocated").optional(),
        event: eventId.optional(),
        ...periodOptions,
      })
      .superRefine(checkEventPeriod),
    missing: 'handing out numbers needs a body such as {"count":100}',
    examples: {
      hundred: { count: 100 },
      limited: { count: 1, max: 9999 },
      invoice: { count: 1, event: "order-17" },
      yearly: { count: 1, per: "year", zone: "Europe/Berlin" },
    },
  }),
  responses: {
    200: {
      description: "The numbers are allocated.",
      headers: ["ETag"],
      content: jsonContent("Allocated", {
        hundred: { key: "orders", from: 1, to: 100, count: 100, value: 100, revision: 3, ...POSITION },
      }),
    },
  },
  errors: [
    "WRONG_TYPE",
    "COUNTER_OVERFLOW",
    "LIMIT_REACHED",
    "EVENT_CONFLICT",
    "POLICY_CONFLICT",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
  ],
  curl: { options: `--json '{"count":100}'`, target: "/v1/counters/orders/allocate" },
  handle({ call, param: key, headers: idempotency, body }, node) {
    const { count, ...options } = body;
    const increment = toAdd(key, { ...options, by: count });
    const { event } = increment;
    const add: Add = event === undefined ? increment : { ...increment, event: { ...event, allocates: true } };
    const done: WriteResponder["done"] = (_, outcome, at) =>
      new Response(allocatedText(onlyResult(outcome), count, at), { headers: counterHeaders(call, outcome) });
    return performWrite(
      { call, command: toCommand(add, idempotency), responder: { positions: false, done } },
      node,
    );
  },
});

export const WRITE_ROUTES = [
  setCounter,
  expireCounter,
  confirmHold,
  releaseHold,
  resizeHold,
  deleteCounter,
  allocateNumbers,
];
