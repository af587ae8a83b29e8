/** The limits that nodes and clients share. */

export const INT64_MIN: bigint = -(2n ** 63n);
export const INT64_MAX: bigint = 2n ** 63n - 1n;
/** Maximum bytes of UTF-8 in a key or a `once` ID. */
export const KEY_BYTES_MAX = 512;
/** The maximum number of counters in one page of a listing or of `SCAN`, and in one response of `GET /v1/query`. */
export const PAGE_MAX = 1_000;
/** 1 to 32 characters of a-z, 0-9 and -, with no - at either end. */
export const NODE_ID: RegExp = /^[a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?$/;
/**
 * The end of the year 9999 in Unix ms, which is the latest time that RFC 3339 can express. A Redis TTL can reach further.
 * Such an expiry is printed and imported as this time.
 */
export const TIMESTAMP_MS_MAX = 253_402_300_799_999;
/** The `expiresAt` of a hold that never expires, because released clients require the field. */
export const NEVER_TIMESTAMP = "9999-12-31T23:59:59.999Z";
/** The maximum number of changes in a batch. */
export const BATCH_MAX = 1_000;
/** The maximum number of limits in one check. */
export const LIMITS_MAX = 16;
/** The maximum number of events in one request to `POST /v1/usage`. */
export const USAGE_MAX = 1_000;
/** The maximum number of calls in one request to `POST /v1/calls`. */
export const CALLS_MAX = 256;
/** The most that one request may add with the `increment` permission, summed over all of its counters. */
export const INCREMENT_MAX = 100;
/** The maximum size of an HTTP request body. */
export const BODY_BYTES_MAX = 1_048_576;
/** The longest duration that the API accepts: 100 years. */
export const DURATION_MS_MAX = 3_155_760_000_000;
/** The longest delay of `setTimeout`. A timer with a longer delay fires immediately. */
export const TIMER_MS_MAX = 2_147_483_647;
export const TOKEN_NAME: RegExp = /^[a-z0-9][a-z0-9._-]{0,63}$/;
/** The syntax of a bearer token (RFC 6750, section 2.1). */
export const BEARER_TOKEN: RegExp = /^[A-Za-z0-9._~+/-]+=*$/;
/** Completes the sentence "The token must be …". */
export const BEARER_TOKEN_RULE =
  'letters, digits and - . _ ~ + / =, without "Bearer " before it or a # comment after it';

/** An import from Redis takes expiries this close as equal, because it computes them from the remaining TTL. */
export const REDIS_EXPIRY_TOLERANCE_MS = 2_000;

/** The default time limit for a read of many counters, ms. */
export const SCAN_MS = 12_000;
/** How long clients wait for a scan by default. A node responds within `SCAN_MS` plus its read timeout of 3 s. */
export const SCAN_WAIT_MS = 16_000;
export const WEBHOOK_CONCURRENCY_MAX = 32;
export const WEBHOOK_SECRET_PREFIX = "whsec_";
