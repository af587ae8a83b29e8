/** Describes the routes that change counters. */

import { z } from "zod";
import {
  ANY_REFUSALS,
  BODY_REFUSALS,
  CHANGE_REFUSALS,
  json,
  ONCE_REFUSALS,
  type Parameter,
  type RouteAnswer,
  type RouteOperation,
} from "./openapi-form.ts";
import { IDEMPOTENCY_KEY, IF_MATCH, KEY, ONCE } from "./openapi-shared.ts";

const COUNTER_REFUSALS = [
  ...ANY_REFUSALS,
  ...BODY_REFUSALS,
  ...CHANGE_REFUSALS,
  ...ONCE_REFUSALS,
  "INVALID_KEY",
] as const;

const place = { index: 7, term: 2 };
const row = { key: "visits", value: 5, revision: 12 };
const DIGITS = z.string().meta({ pattern: "^-?[0-9]+\\n$" });

function done(description: string, content: NonNullable<RouteAnswer["content"]>): RouteAnswer {
  return { description, headers: ["ETag", "Idempotency-Replayed"], content };
}

/** Clients that ask for plain text get the bare number. */
function counterDone(
  description: string,
  schema: string,
  examples: Readonly<Record<string, unknown>>,
): RouteAnswer {
  const bare = { text: DIGITS, examples: { number: "5\n" } };
  return done(description, { ...json(schema, examples), "text/plain": bare });
}

const IF_NONE_MATCH_ANY: Parameter = {
  name: "If-None-Match",
  in: "header",
  schema: z.enum(["*"]),
  description: "With `*`: only if the counter does not exist. Otherwise 412.",
};

const increment: RouteOperation = {
  method: "POST",
  path: "/v1/counters/:key/increment",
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
    "running job, a user who is online. `renew` moves the end of a member that is there; an increment without `hold` makes it stay.\n\n" +
    "With `per` each hour, day or month of a time zone (`zone`, or else UTC) has a counter of its own, such as " +
    "`visits:2026-12-24`, `visits:2026-12` or `visits:2026-12-24T15`. The cluster's time decides, and the answer has the key. When clocks " +
    "go back, the repeated hour is `…T02b`. `expires` then counts from the end of the period, and a refusal by `max` names that end.",
  parameters: [KEY, ...ONCE],
  body: {
    schema: "IncrementBody",
    required: false,
    examples: {
      five: { by: 5 },
      stock: { by: -3, min: 0 },
      quota: { by: 1, max: 100, onLimit: "saturate" },
      visitor: { once: "203.0.113.7" },
      rateLimit: { max: 100, expires: "1m" },
      idle: { expires: "30m", renew: true },
      reservation: { by: 2, once: "order-17", hold: "15m" },
      daily: { per: "day", zone: "Europe/Berlin", expires: "90d" },
    },
  },
  answers: {
    200: counterDone("The increment is on the disks of a majority.", "Incremented", {
      counted: { ...row, changed: true, ...place },
      saturated: { key: "quota", value: 100, revision: 31, changed: true, applied: 2, ...place },
      ending: { ...row, expiresAt: "2030-01-31T12:00:00.000Z", changed: true, ...place },
      daily: {
        ...row,
        key: "visits:2026-12-24",
        expiresAt: "2027-03-24T23:00:00.000Z",
        changed: true,
        ...place,
      },
    }),
  },
  refusals: [...COUNTER_REFUSALS, "COUNTER_OVERFLOW", "LIMIT_REACHED", "UPGRADE_PENDING"],
  curl: {
    options: `--json '{"by":5}' -H 'Idempotency-Key: "order-17"'`,
    target: "/v1/counters/visits/increment",
  },
};

const set: RouteOperation = {
  method: "PUT",
  path: "/v1/counters/:key",
  id: "setCounter",
  tag: "Counting",
  summary: "Set a counter, optionally only at a known revision",
  description:
    "With `If-Match` and the `ETag` of a read this is a compare-and-set. With `If-None-Match: *` it only creates.\n\n" +
    'Takes the end of the counter away, unless `expires` gives it a new one or is `"keep"`.',
  parameters: [KEY, IF_MATCH, IF_NONE_MATCH_ANY, ...ONCE],
  body: {
    schema: "SetBody",
    required: true,
    examples: { five: { value: 5 }, hour: { value: 5, expires: "1h" } },
  },
  answers: {
    200: counterDone("The counter is set.", "Changed", { set: { ...row, changed: true, ...place } }),
  },
  refusals: [...COUNTER_REFUSALS, "REVISION_MISMATCH", "UPGRADE_PENDING"],
  curl: { options: `-X PUT --json '{"value":5}'`, target: "/v1/counters/visits" },
};

const expire: RouteOperation = {
  method: "PUT",
  path: "/v1/counters/:key/expiry",
  id: "expireCounter",
  tag: "Counting",
  summary: "Say when a counter ends",
  description:
    'The counter ends after a duration or at a moment, or with `"never"` not at all. Its value stays. This is a change with a ' +
    "revision. A moment that has passed ends it at once.\n\n" +
    "Ends follow the time of the cluster, on which a majority of the nodes agrees; no single wrong clock can end a counter. " +
    "They come up to 100 ms late, or when the next leader is there.",
  parameters: [KEY, IF_MATCH, ...ONCE],
  body: {
    schema: "ExpiryBody",
    required: true,
    examples: {
      never: { expires: "never" },
      hour: { expires: "1h" },
      moment: { expires: "2030-01-31T00:00:00Z" },
    },
  },
  answers: {
    200: counterDone("The counter has this end.", "Changed", {
      ending: { ...row, expiresAt: "2030-01-31T12:00:00.000Z", changed: true, ...place },
    }),
  },
  refusals: [...COUNTER_REFUSALS, "COUNTER_NOT_FOUND", "REVISION_MISMATCH", "UPGRADE_PENDING"],
  curl: { options: `-X PUT --json '{"expires":"1h"}'`, target: "/v1/counters/visits/expiry" },
};

const HOLD = {
  tag: "Counting",
  parameters: [KEY, ...ONCE],
  body: { schema: "MemberBody", required: true, examples: { order: { once: "order-17" } } },
  refusals: [...COUNTER_REFUSALS, "HOLD_NOT_FOUND", "UPGRADE_PENDING"],
} as const;

const confirm: RouteOperation = {
  ...HOLD,
  method: "POST",
  path: "/v1/counters/:key/confirm",
  id: "confirmHold",
  summary: "Keep what a member holds",
  description:
    "What an increment with `hold` has added stays, and its member counts for good. Refused with HOLD_NOT_FOUND once the time " +
    "of the hold is over.",
  answers: {
    200: counterDone("The hold is confirmed.", "Changed", { kept: { ...row, changed: true, ...place } }),
  },
  curl: { options: `--json '{"once":"order-17"}'`, target: "/v1/counters/visits/confirm" },
};

const release: RouteOperation = {
  ...HOLD,
  method: "POST",
  path: "/v1/counters/:key/release",
  id: "releaseHold",
  summary: "Give back what a member holds",
  description:
    "What an increment with `hold` has added is taken back at once, and its member may count again. `changed` is false if it was " +
    "given back before.",
  answers: {
    200: counterDone("The hold has ended.", "Changed", { given: { ...row, changed: true, ...place } }),
  },
  curl: { options: `--json '{"once":"order-17"}'`, target: "/v1/counters/visits/release" },
};

const remove: RouteOperation = {
  method: "DELETE",
  path: "/v1/counters/:key",
  id: "deleteCounter",
  tag: "Counting",
  summary: "Delete a counter",
  description:
    "Deletes the counter and its `once` members. Deleting a counter that does not exist is no error; `changed` says " +
    "whether it existed.",
  parameters: [KEY, IF_MATCH, ...ONCE],
  answers: {
    200: {
      description: "The counter does not exist.",
      headers: ["Idempotency-Replayed"],
      content: json("Changed", {
        deleted: { key: "visits", value: 0, revision: 13, changed: true, ...place },
      }),
    },
  },
  refusals: [
    ...COUNTER_REFUSALS.filter((code) => !["INVALID_JSON", "UNSUPPORTED_MEDIA_TYPE"].includes(code)),
    "REVISION_MISMATCH",
  ],
  curl: { options: "-X DELETE", target: "/v1/counters/visits" },
};

const allocate: RouteOperation = {
  method: "POST",
  path: "/v1/counters/:key/allocate",
  id: "allocateNumbers",
  tag: "Counting",
  summary: "Reserve a range of unique numbers",
  description:
    "Allocates `count` consecutive numbers, `from` to `to`, starting at 1 for a new counter. No other request gets any of " +
    "them. A retry with the same idempotency key gets the same numbers. `max` is the last number to allocate. A client that " +
    "dies leaves a gap. Numbers stay unique as long as nobody decreases or deletes the counter.",
  parameters: [KEY, ...ONCE],
  body: {
    schema: "AllocateBody",
    required: true,
    examples: { hundred: { count: 100 }, limited: { count: 1, max: 9999 } },
  },
  answers: {
    200: done(
      "These numbers are yours.",
      json("Allocated", {
        hundred: { key: "orders", from: 1, to: 100, count: 100, value: 100, revision: 3, ...place },
      }),
    ),
  },
  refusals: [...COUNTER_REFUSALS, "COUNTER_OVERFLOW", "LIMIT_REACHED"],
  curl: { options: `--json '{"count":100}'`, target: "/v1/counters/orders/allocate" },
};

const batch: RouteOperation = {
  method: "POST",
  path: "/v1/batch",
  id: "writeBatch",
  tag: "Counting",
  summary: "Apply up to 1,000 operations, all or none",
  description:
    "1 to 1,000 operations, applied in order and atomically. `op` is `increment` (the default), `set`, `delete`, `expire`, " +
    "`confirm` or `release`. `set`, `delete` and `expire` take `ifRevision`: the revision that the counter must have, 0 if it must not exist, or " +
    '`"any"` if it must exist. If the batch is refused, `position` says which operation was the reason.',
  parameters: ONCE,
  body: {
    schema: "BatchBody",
    required: true,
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
  answers: {
    200: {
      description: "All operations are applied.",
      headers: ["Idempotency-Replayed"],
      content: json("BatchDone", { one: { results: [{ ...row, changed: true }], ...place } }),
    },
  },
  refusals: [
    ...ANY_REFUSALS,
    ...BODY_REFUSALS,
    ...CHANGE_REFUSALS,
    ...ONCE_REFUSALS,
    "INVALID_KEY",
    "INVALID_BATCH",
    "COUNTER_OVERFLOW",
    "LIMIT_REACHED",
    "REVISION_MISMATCH",
    "COUNTER_NOT_FOUND",
    "HOLD_NOT_FOUND",
    "UPGRADE_PENDING",
  ],
  curl: {
    options: `--json '{"operations":[{"key":"a"},{"key":"b","by":-2}]}'`,
    target: "/v1/batch",
  },
};

const session: RouteOperation = {
  method: "POST",
  path: "/v1/sessions",
  id: "openSession",
  tag: "Counting",
  summary: "Open a session, for clients that write a lot",
  description:
    "A session replaces idempotency keys: the cluster remembers a few bytes for each session instead of a key for each " +
    "write. Takes no body. When the session has expired, retries are refused with SESSION_EXPIRED and never applied twice.",
  parameters: [IDEMPOTENCY_KEY],
  answers: {
    201: {
      description: "The session is open.",
      headers: ["Idempotency-Replayed"],
      content: json("Session", { opened: { session: 12, ...place } }),
    },
  },
  refusals: [
    ...ANY_REFUSALS,
    ...BODY_REFUSALS,
    ...CHANGE_REFUSALS,
    "IDEMPOTENCY_KEY_REUSED",
    "IDEMPOTENCY_CAPACITY",
  ],
  curl: { options: "-X POST", target: "/v1/sessions" },
};

const passedOn: RouteOperation = {
  method: "POST",
  path: "/v1/operations",
  id: "carryOutOperation",
  tag: "Counting",
  summary: "Carry out what another node passes on",
  description:
    "For nodes, which pass the commands of their Redis clients on to the leader. Programs use the routes above: the form of " +
    "`operation` changes with the version. It holds at most 10,000 operations with 700 KB of keys; each change of a batch counts.",
  parameters: [...ONCE],
  body: {
    schema: "OperationBody",
    required: true,
    examples: { increment: { operation: "kguRkwCmdmlzaXRzAQ==" } },
  },
  answers: {
    200: {
      description: "What became of it.",
      headers: ["Idempotency-Replayed"],
      content: json("CarriedOut", { counted: { outcome: "lAECkZMBAJMBAcPLQnm0iBbAAAA=", ...place } }),
    },
  },
  refusals: [...COUNTER_REFUSALS, "REVISION_MISMATCH", "UPGRADE_PENDING"],
  curl: { options: `--json '{"operation":"kguRkwCmdmlzaXRzAQ=="}'`, target: "/v1/operations" },
};

export const WRITE_OPERATIONS: readonly RouteOperation[] = [
  increment,
  set,
  expire,
  confirm,
  release,
  remove,
  allocate,
  batch,
  session,
  passedOn,
];
