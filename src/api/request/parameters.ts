import { z } from "zod";
import type { ErrorCode } from "../../base/index.ts";
import type { ExpectedRevision, IdempotencyToken } from "../../state-machine/index.ts";
import { parseKey, pathOf } from "../http/target.ts";
import type { Input, Parameter, PathInput } from "../route.ts";
import { expectedRevision, parseIdempotencyToken, refuseConditions, refuseRetries } from "./headers.ts";

const KEY_PARAMETER: Parameter = {
  name: "key",
  in: "path",
  required: true,
  schema: z.string().meta({ minLength: 1 }),
  example: "visits",
  description:
    "The counter's key: 1 to 512 bytes of UTF-8 without control characters. The keys `.` and `..` are not " +
    "allowed. Percent-encode the key as one path segment, with a slash as `%2F`. Use `:` to group keys, as " +
    "in `items:acme`.",
};

/** The counter key, which is the path segment after `/v1/counters/`. */
export const KEY: PathInput<string> = {
  parameters: [KEY_PARAMETER],
  errors: ["INVALID_KEY"],
  parse: (call) => parseKey(pathOf(call.target)),
};

const IDEMPOTENCY_KEY: Parameter = {
  name: "Idempotency-Key",
  in: "header",
  schema: z.string(),
  example: '"order-17"',
  description:
    "A unique string that you choose for this request: 1 to 255 ASCII characters, with or without double " +
    "quotes (RFC 8941). The request is applied only once, no matter how often you send it with the same " +
    "idempotency key. A retry gets the response to the first attempt, with the header " +
    "`Idempotency-Replayed: true`. The cluster remembers each idempotency key for at least 10 minutes, or " +
    "for at least 1 minute if the storage for these keys is full. A request that was refused with " +
    "`LIMIT_REACHED` runs again if the counter has reset since, or had holds, unless it had `Raftally-Retry`. " +
    "`X-Idempotency-Key` is an alias.",
};

const SESSION: Parameter = {
  name: "Raftally-Session",
  in: "header",
  schema: z.string(),
  example: "id=12, seq=3, first=3",
  description:
    "An alternative to `Idempotency-Key` for clients with a high write rate. Example: `id=12, seq=3, first=3`. " +
    "`id` is the session's ID from `POST /v1/sessions`, and `seq` is the sequence number of this request. " +
    "`first` is the lowest sequence number for which the client has not received a response.",
};

const RETRY: Parameter = {
  name: "Raftally-Retry",
  in: "header",
  schema: z.enum(["true", "false"]),
  example: "true",
  description:
    "Send `true` when you repeat a request after a timeout, a lost connection or `OUTCOME_UNKNOWN`. If a limit " +
    "refuses this attempt, the refusal is final: it is written to disk and remembered like any other response, so " +
    "a delayed earlier attempt cannot count. To try again later, use a new idempotency key or sequence number. " +
    "The header is ignored without `Idempotency-Key` or `Raftally-Session`.",
};

const IF_MATCH: Parameter = {
  name: "If-Match",
  in: "header",
  schema: z.string(),
  example: '"12"',
  description:
    "Write only if the counter still has this revision. Send one strong `ETag` value (without the prefix " +
    "`W/`), or send `*` to require only that the counter exists. If the condition is false, the status is " +
    "412.",
};

const IF_NONE_MATCH_ANY: Parameter = {
  name: "If-None-Match",
  in: "header",
  schema: z.enum(["*"]),
  description:
    "Send `*` to write only if the counter does not exist. If the counter exists, the status is 412.",
};

const KEY_ERRORS: readonly ErrorCode[] = ["IDEMPOTENCY_KEY_REUSED", "IDEMPOTENCY_CAPACITY"];
const TOKEN_ERRORS: readonly ErrorCode[] = [...KEY_ERRORS, "SESSION_EXPIRED"];

/** Accepts `Idempotency-Key` or `Raftally-Session`, and refuses `If-Match` and `If-None-Match`. */
export const IDEMPOTENT: Input<IdempotencyToken | undefined> = {
  parameters: [IDEMPOTENCY_KEY, SESSION, RETRY],
  errors: TOKEN_ERRORS,
  parse(call) {
    refuseConditions(call);
    return parseIdempotencyToken(call, true);
  },
};

/** Accepts `Idempotency-Key`, and refuses `Raftally-Session`, `If-Match` and `If-None-Match`. */
export const IDEMPOTENT_BY_KEY: Input<IdempotencyToken | undefined> = {
  parameters: [IDEMPOTENCY_KEY, RETRY],
  errors: KEY_ERRORS,
  parse(call) {
    refuseConditions(call);
    return parseIdempotencyToken(call, false);
  },
};

/** Refuses `Idempotency-Key`, `Raftally-Session`, `If-Match` and `If-None-Match`. */
export const NOT_IDEMPOTENT: Input<void> = {
  parse(call) {
    refuseConditions(call);
    refuseRetries(call);
  },
};

export interface ConditionalHeaders {
  readonly ifRevision: ExpectedRevision | undefined;
  readonly idempotency: IdempotencyToken | undefined;
}

/** Accepts `If-Match`, and an idempotency key or a session. With `creates` it also accepts `If-None-Match: *`. */
export function conditional({ creates }: { readonly creates: boolean }): Input<ConditionalHeaders> {
  return {
    parameters: [IF_MATCH, ...(creates ? [IF_NONE_MATCH_ANY] : []), IDEMPOTENCY_KEY, SESSION, RETRY],
    errors: TOKEN_ERRORS,
    parse: (call) => ({
      ifRevision: expectedRevision(call, creates),
      idempotency: parseIdempotencyToken(call, true),
    }),
  };
}

/** One optional header, which the handler receives unchecked. */
export function header(parameter: Omit<Parameter, "in" | "schema">): Input<string | undefined> {
  const { name, ...rest } = parameter;
  const lowerCase = name.toLowerCase();
  return {
    parameters: [{ name, in: "header", schema: z.string(), ...rest }],
    parse: (call) => call.header(lowerCase),
  };
}
