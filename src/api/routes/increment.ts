/** The increment route, with the schema, the documentation and the conversion of its options. */

import { z } from "zod";
import type { Add } from "../../counter/index.ts";
import { parseJson } from "../json.ts";
import { checkPeriod, periodOptions, toPeriodChoice } from "../period.ts";
import { check, customBody } from "../request/body.ts";
import { expiry, int64, onceId, oneOf } from "../request/fields.ts";
import { IDEMPOTENT, KEY } from "../request/parameters.ts";
import { route } from "../route.ts";
import { CHANGE_RESPONDER, performWrite, toCommand } from "../write.ts";
import { counterDone, POSITION, ROW } from "./content.ts";

/** The options of an increment, alone or in a batch. */
export const incrementOptions = z.strictObject({
  by: int64.optional(),
  min: int64.optional(),
  max: int64.optional(),
  onLimit: oneOf(["reject", "saturate"]).optional(),
  once: onceId.optional(),
  expires: expiry().optional(),
  hold: expiry<never>(undefined, "When the member goes, and what it added is taken back").optional(),
  renew: z.boolean().optional(),
  ...periodOptions,
});

export type IncrementBody = z.output<typeof incrementOptions>;

/** Refuses options that contradict each other, or that need an option which is missing. */
export function checkCombination(body: IncrementBody, context: z.RefinementCtx): void {
  if (body.onLimit === "saturate" && body.min === undefined && body.max === undefined) {
    const message = "saturate needs a bound: give min, max or both";
    context.addIssue({ code: "custom", path: ["onLimit"], message });
  }
  const refuse = (field: string, message: string): void =>
    context.addIssue({ code: "custom", path: [field], message });
  if (body.renew === true && body.expires === undefined && body.hold === undefined)
    refuse("renew", "needs expires or hold, the end to renew");
  checkPeriod(body, context);
  if (body.hold !== undefined && body.once === undefined) refuse("hold", "needs once, the member that holds");
  if (body.hold !== undefined && body.expires !== undefined)
    refuse("hold", "does not go together with expires");
  if (body.min === undefined || body.max === undefined || body.min <= body.max) return;
  context.addIssue({ code: "custom", path: ["min"], message: `must not be above max; got ${body.min}` });
}

export const incrementBody = incrementOptions.superRefine(checkCombination);

/**
 * Converts the options of an increment to an `Add` operation. Absent options other than `by` are not filled in with
 * defaults, because the cluster compares a retry with the command that the client first sent.
 */
export function toAdd(key: string, body: IncrementBody, particulars?: { readonly position: number }): Add {
  const { by = 1n, min, max, once, hold } = body;
  const add: Draft<Add> = { kind: "add", key, by };
  if (min !== undefined) add.min = min;
  if (max !== undefined) add.max = max;
  // `"onLimit":"reject"` is the default and is left out, so that requests with and without that option produce the same
  // command.
  if (body.onLimit === "saturate") add.saturate = true;
  if (once !== undefined) add.once = once;
  let expiry: Add["expiry"] = hold ?? body.expires;
  if (expiry !== undefined) {
    if (body.renew === true) expiry = { ...expiry, renews: true };
    add.expiry = hold === undefined ? expiry : { ...expiry, holds: true };
  }
  if (body.per !== undefined) Object.assign(add, toPeriodChoice(key, body, particulars));
  return add;
}

type Draft<T> = { -readonly [Field in keyof T]: T[Field] };

/** Matches `{}` and `{"by":N}`, the bodies of most increments. */
const COMMON_BODY =
  /^[ \t\r\n]*\{[ \t\r\n]*(?:"by"[ \t\r\n]*:[ \t\r\n]*(-?(?:0|[1-9][0-9]{0,14}))[ \t\r\n]*)?\}[ \t\r\n]*$/;

/** The cache of parsed bodies is emptied when it has this many entries. */
const CACHED_BODIES_MAX = 256;
/** A longer body is not cached. */
const CACHED_CHARACTERS_MAX = 256;
/** Valid bodies by their text. A program usually sends the same few options with all of its keys. */
const cachedBodies = new Map<string, IncrementBody>();

/** Parses the body of an increment. Requests with the same text may share the result, so it must not be changed. */
function parseIncrement(text: string): IncrementBody {
  const common = COMMON_BODY.exec(text);
  if (common !== null) return { by: BigInt(common[1] ?? "1") };
  const cached = cachedBodies.get(text);
  if (cached !== undefined) return cached;
  const body = check(incrementBody, parseJson(text));
  // A body with a `once` ID or an event timestamp is rarely repeated, and would displace the other bodies.
  if (body.once === undefined && body.at === undefined && text.length <= CACHED_CHARACTERS_MAX) {
    if (cachedBodies.size >= CACHED_BODIES_MAX) cachedBodies.clear();
    cachedBodies.set(text, body);
  }
  return body;
}

export const incrementCounter = route({
  method: "POST",
  path: "/v1/counters/:key/increment",
  permission: "increment",
  id: "incrementCounter",
  tag: "Counting",
  summary: "Add to a counter, optionally within bounds",
  description:
    "Adds 1, or `by`, which may be negative. A counter that was never written starts at 0. The answer has the value that " +
    "exactly this increment produced.\n\n" +
    "`min` and `max` bound the result. An increment that would pass them is refused with LIMIT_REACHED; one that moves " +
    'towards a bound is not. With `"onLimit":"saturate"` it adds as much as fits instead, and `applied` says how much. ' +
    "An increment by 0 with a bound tests the value. `once` names a member, such as a " +
    "visitor or an item: each member counts only once for this key, for as long as the counter exists.\n\n" +
    "With `expires` the counter ends after a duration or at a moment, and the next increment begins a new one at 0. A counter that " +
    "has an end keeps it, so a window begins with its first count; with `renew` each increment that changes it moves the end. Together with " +
    "`max` this is a quota or a rate limit in one request: the refusal has `value`, `remaining`, `expiresAt` and `Retry-After`.\n\n" +
    "With `hold` the `once` member goes after that time, and what it added is taken back, whatever the bounds: a reservation, a " +
    "running job, a user who is online. `renew` moves the end of a member that is there; an increment without `hold` makes it stay. " +
    "Repeating a hold does not change its amount: the `hold` of the response has the amount and expiry that are in effect. " +
    "A timestamp in `expires` or `hold` that has already passed is refused with EXPIRY_PASSED.\n\n" +
    "With `per`, each period of a time zone (`zone`, or else UTC) has a separate counter: `visits:2026-12-24T1504` for a minute, " +
    "`…:2026-12-24T15`, `…:2026-12-24`, `…:2026-W52` (ISO weeks), `…:2026-12` or `…:2026`. The cluster's time decides, and the response has " +
    "the key. When clocks go back, the repeated hour is `…T02b`. `expires` then counts from the end of the period, and a refusal by `max` " +
    "names that end.\n\n" +
    "With `anchor`, months start on a subscription's day and time, and have names such as `…:2026-12@31T093000`. With `at`, an event's " +
    "own timestamp selects the period. The event is refused with EVENT_TOO_LATE if the period's end plus `expires` has passed.",
  help: 'add 1, or {"by":5,"min":0,"max":100,"onLimit":"saturate","once":"member"}',
  param: KEY,
  headers: IDEMPOTENT,
  body: customBody(
    {
      name: "IncrementBody",
      schema: incrementBody,
      default: {},
      examples: {
        five: { by: 5 },
        stock: { by: -3, min: 0 },
        quota: { by: 1, max: 100, onLimit: "saturate" },
        visitor: { once: "203.0.113.7" },
        rateLimit: { max: 100, expires: "1m" },
        idle: { expires: "30m", renew: true },
        reservation: { by: 2, once: "order-17", hold: "15m" },
        daily: { per: "day", zone: "Europe/Berlin", expires: "90d" },
        billed: {
          per: "month",
          anchor: "2026-01-31T09:30:00Z",
          at: "2026-03-02T17:00:00Z",
          once: "event-17",
        },
      },
    },
    parseIncrement,
  ),
  responses: {
    200: counterDone("The increment is on the disks of a majority.", "Incremented", {
      counted: { ...ROW, changed: true, ...POSITION },
      saturated: { key: "quota", value: 100, revision: 31, changed: true, applied: 2, ...POSITION },
      ending: { ...ROW, expiresAt: "2030-01-31T12:00:00.000Z", changed: true, ...POSITION },
      daily: {
        ...ROW,
        key: "visits:2026-12-24",
        expiresAt: "2027-03-24T23:00:00.000Z",
        changed: true,
        ...POSITION,
      },
    }),
  },
  errors: [
    "COUNTER_OVERFLOW",
    "LIMIT_REACHED",
    "EXPIRY_PASSED",
    "EVENT_TOO_LATE",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
  ],
  curl: {
    options: `--json '{"by":5}' -H 'Idempotency-Key: "order-17"'`,
    target: "/v1/counters/visits/increment",
  },
  handle({ call, param: key, headers: idempotency, body }, node) {
    const command = toCommand(toAdd(key, body), idempotency);
    return performWrite({ call, command, responder: CHANGE_RESPONDER }, node);
  },
});
