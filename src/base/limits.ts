/** The limits that nodes enforce, and that clients check before they send a request. */

export const INT64_MIN: bigint = -(2n ** 63n);
export const INT64_MAX: bigint = 2n ** 63n - 1n;
/** Maximum bytes of UTF-8 in a key or a `once` ID. */
export const KEY_BYTES_MAX = 512;
/** The maximum number of counters in one page of a listing or of `SCAN`, and in one response of `GET /v1/query`. */
export const PAGE_MAX = 1_000;
/** 1 to 32 characters of a-z, 0-9 and -, with no - at either end. */
export const NODE_ID: RegExp = /^[a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?$/;
