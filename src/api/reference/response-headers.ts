import type { HeaderObject } from "./openapi-document.ts";

const words = { type: "string" };
const whole = { type: "integer" };

export const HEADERS: Readonly<Record<string, HeaderObject>> = {
  "X-Request-Id": {
    description:
      "The request's `X-Request-Id` if that has 1 to 128 letters, digits or characters from `_.~:@/+=-`. " +
      "Otherwise, an ID that the node generated.",
    schema: words,
    example: "8e03c1d2-1",
  },
  "Raftally-Forwarded-By": {
    description: "The node that forwarded the request to the leader.",
    schema: words,
    example: "n1",
  },
  RateLimit: {
    description: "The client's remaining requests, if a rate limit applies.",
    schema: words,
    example: '"default";r=37;t=4',
  },
  "RateLimit-Policy": {
    description: "The client's rate limit, if one applies.",
    schema: words,
    example: '"default";q=100;w=10',
  },
  ETag: { description: "The counter's revision, in quotes.", schema: words, example: '"12"' },
  "Idempotency-Replayed": {
    description: "Present if this is the stored response to an earlier attempt of the same request.",
    schema: { type: "string", enum: ["true"] },
    example: "true",
  },
  "Raftally-Age-Ms": {
    description:
      "Only for stale reads: the time in ms since the node last heard from a leader, or `unknown` if the " +
      "node has never heard from a leader.",
    schema: { type: "string", pattern: "^([0-9]+|unknown)$" },
    example: "11",
  },
  "Retry-After": { description: "Wait this many seconds before a retry.", schema: whole, example: 1 },
  Location: {
    description:
      "For a redirect, the URL of the same request on the leader. Otherwise, the URL of the created resource.",
    schema: { type: "string", format: "uri-reference" },
    example: "http://127.0.0.1:4001/v1/counters/visits/increment",
  },
  Link: {
    description: "The URL of the next page.",
    schema: words,
    example: '</v1/counters?cursor=MWhpdHM>; rel="next"',
  },
  "WWW-Authenticate": {
    description: "The authentication scheme for sending a token.",
    schema: words,
    example: "Bearer",
  },
  Allow: { description: "The HTTP methods that the route supports.", schema: words, example: "GET, HEAD" },
  "Content-Disposition": {
    description: "A suggested name for the file.",
    schema: words,
    example: 'attachment; filename="raftally-c1-42.backup"',
  },
  "Content-Length": { description: "The length in bytes.", schema: whole, example: 24576 },
  "Raftally-Backup-Index": {
    description: "The index of the last log entry that the backup includes.",
    schema: whole,
    example: 42,
  },
  "Raftally-Backup-Term": {
    description: "The Raft term of the last log entry that the backup includes.",
    schema: whole,
    example: 3,
  },
  "Raftally-Backup-Digest": {
    description: "The checksum of the counters in the backup.",
    schema: words,
    example: "1234",
  },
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
