/** The response headers that the OpenAPI document describes. */

import type { HeaderObject } from "./openapi-document.ts";

const words = { type: "string" };
const whole = { type: "integer" };

/** Response headers by name. */
export const HEADERS: Readonly<Record<string, HeaderObject>> = {
  "X-Request-Id": {
    description: "The request's own id if it has 1 to 128 safe characters, otherwise a generated one.",
    schema: words,
    example: "8e03c1d2-1",
  },
  "Raftally-Forwarded-By": {
    description: "The node that forwarded the request to the leader.",
    schema: words,
    example: "n1",
  },
  RateLimit: {
    description: "What is left of your share, with `--rate-limit`.",
    schema: words,
    example: '"default";r=37;t=4',
  },
  "RateLimit-Policy": {
    description: "Your share, with `--rate-limit`.",
    schema: words,
    example: '"default";q=100;w=10',
  },
  ETag: { description: "The counter's revision, in quotes.", schema: words, example: '"12"' },
  "Idempotency-Replayed": {
    description: "This is the answer to an earlier attempt.",
    schema: { type: "string", enum: ["true"] },
    example: "true",
  },
  "Raftally-Age-Ms": {
    description: "For stale reads: ms since the node last heard from a leader, or `unknown` if it never has.",
    schema: { type: "string", pattern: "^([0-9]+|unknown)$" },
    example: "11",
  },
  "Retry-After": { description: "Wait this many seconds before a retry.", schema: whole, example: 1 },
  Location: {
    description: "The same path and query on the leader; or what was made.",
    schema: { type: "string", format: "uri-reference" },
    example: "http://127.0.0.1:4001/v1/counters/visits/increment",
  },
  Link: {
    description: "The next page.",
    schema: words,
    example: '</v1/counters?cursor=MWhpdHM>; rel="next"',
  },
  "WWW-Authenticate": { description: "How to send a token.", schema: words, example: "Bearer" },
  Allow: { description: "The methods that the route takes.", schema: words, example: "GET, HEAD" },
  "Content-Disposition": {
    description: "A name for the file.",
    schema: words,
    example: 'attachment; filename="raftally-c1-42.backup"',
  },
  "Content-Length": { description: "The length in bytes.", schema: whole, example: 24576 },
  "Raftally-Backup-Index": {
    description: "The last log entry that the backup includes.",
    schema: whole,
    example: 42,
  },
  "Raftally-Backup-Term": { description: "The term of that entry.", schema: whole, example: 3 },
  "Raftally-Backup-Digest": { description: "The digest of the counters.", schema: words, example: "1234" },
  "Raftally-Backup-Sha256": {
    description: "The checksum of the snapshot inside the file.",
    schema: { type: "string", pattern: "^[0-9a-f]{64}$" },
    example: "0".repeat(64),
  },
};

/** The headers that every response may have. */
export const ANY_HEADERS: readonly string[] = [
  "X-Request-Id",
  "Raftally-Forwarded-By",
  "RateLimit",
  "RateLimit-Policy",
];
