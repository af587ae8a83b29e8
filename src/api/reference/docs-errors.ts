/** The cause and the remedy of each error code, for /docs/errors and the last table of docs/reference/api.md. */

import type { ErrorCode } from "../../base/index.ts";

interface ErrorExplanation {
  /** The cause, in one or two sentences. */
  readonly when: string;
  /** What to do, in one or two sentences. */
  readonly todo: string;
  /** A typical `detail`. */
  readonly example: string;
}

function explain(when: string, todo: string, example: string): ErrorExplanation {
  return { when, todo, example };
}

const SAME_KEY = "Retry, writes with the same idempotency key or place in the session.";

export const EXPLANATIONS: Readonly<Record<ErrorCode, ErrorExplanation>> = {
  INVALID_JSON: explain(
    "The body is not JSON in UTF-8, is nested too deeply, or has a field twice.",
    "Correct the body; `detail` says what is wrong and what arrived. On Windows, escape each double quote in an argument of " +
      "`curl.exe` with a backslash: `-d '{\\\"by\\\":5}'` in Windows PowerShell and in PowerShell before 7.3, " +
      '`-d "{\\"by\\":5}"` in cmd.exe. Later versions of PowerShell work like other shells: `-d \'{"by":5}\'`.',
    'the field "by" is given twice',
  ),
  INVALID_BODY: explain(
    "The body is JSON, but a field is missing, unknown, of the wrong type or out of range.",
    "Correct the field that `detail` names. Unknown fields are refused, so that typos do not go unnoticed.",
    "by must be an integer; got 1.5",
  ),
  INVALID_KEY: explain(
    "The key is empty, longer than 512 bytes, `.` or `..`, contains a control character, or has invalid percent-encoding.",
    "Percent-encode the key as one path segment, with slashes as `%2F`.",
    'the key must not be "."',
  ),
  INVALID_QUERY: explain(
    "A query parameter is unknown, given twice, out of range or wrongly encoded.",
    "Correct the parameter that `detail` names.",
    'unknown query parameter "limt"; known: prefix, limit',
  ),
  INVALID_HEADER: explain(
    "A header that affects the request is invalid, or this route does not support it.",
    "Correct or remove the header that `detail` names.",
    "give either Idempotency-Key or Raftally-Session, not both",
  ),
  MALFORMED_REQUEST: explain(
    "The request is not HTTP/1.1, or did not arrive completely in time.",
    "Check the sender: a proxy may speak another protocol, the URL may contain a raw character, or the connection broke.",
    "the request target must be percent-encoded ASCII",
  ),
  INVALID_BATCH: explain(
    "A batch is empty or has more than 1,000 operations.",
    "Split it. Each part is then atomic by itself.",
    "a batch takes 1 to 1,000 operations; got 1,001",
  ),
  BODY_TOO_LARGE: explain(
    "The body is longer than 1 MiB.",
    "Send smaller requests.",
    "the body is longer than 1048576 bytes",
  ),
  UNSUPPORTED_MEDIA_TYPE: explain(
    "The body is compressed, or its Content-Type is not application/json in UTF-8. Browser pages may also send text/plain.",
    "Send `Content-Type: application/json`, as `curl --json` does.",
    "a body needs Content-Type: application/json; got text/plain",
  ),
  ROUTE_NOT_FOUND: explain(
    "No route has this path. A slash at the end makes a different path.",
    "Compare the path with /docs/reference/api. A slash in a key is `%2F`. If a proxy decodes it, configure the proxy to keep paths as they " +
      "are: in nginx, use a `proxy_pass` without a path.",
    "there is no /v1/counter; GET / lists the routes",
  ),
  METHOD_NOT_ALLOWED: explain(
    "The path exists, but not for this method. GET never changes a counter, except for badges, which are off by default.",
    "Use a method from the `Allow` header.",
    "GET does not fit /v1/counters/visits/increment; allowed: POST",
  ),
  QUERY_TOO_LARGE: explain(
    "The query scans so many counters that it takes too long.",
    "Use a narrower prefix or glob, or list the counters by key, page by page.",
    "the question took longer than 2 s; narrow it by a prefix",
  ),
  FOREIGN_ORIGIN: explain(
    "A web page of another origin tried to make a change. Only pages from the cluster's own nodes may, and those of origins that `--allow-origin` names.",
    "Send the request from a server, serve the page under the origin of a node, or allow its origin with `--allow-origin`. " +
      "Pages with `Origin: null` cannot be allowed, because any page can claim that: files, sandboxed frames, and in some " +
      "browsers pages with the Referrer-Policy no-referrer.",
    "https://example.org is not the origin of a node of this cluster",
  ),
  TOKEN_REQUIRED: explain(
    "Access is required here, and the request has no token, or one that the cluster does not know: it may have ended or been revoked.",
    "Send `Authorization: Bearer TOKEN`. An operator makes tokens with `raftally token create`.",
    "the cluster does not know this token; it may have ended or been revoked",
  ),
  NOT_ALLOWED: explain(
    "The token has no right to this, or not for these keys. `prefixes` says how the keys begin that it may ask for. Nothing was " +
      "looked up, so this does not tell whether the counter exists.",
    "Ask for less, or ask an operator for a token with this right.",
    'the token shop may count in keys that begin with "stock:"',
  ),
  PREFIX_IN_USE: explain(
    "The Redis databases 1 to 15 are stored under the prefix `__db:`, and existing counters have that prefix.",
    "Rename or delete those counters, and enable the databases again.",
    "databases need the prefix __db:, which the counter __db:1:visits uses",
  ),
  TOKEN_EXISTS: explain(
    "Names of tokens are unique.",
    "Choose another name, or revoke the token first.",
    "there is a token named shop; revoke it first, or choose another name",
  ),
  TOKEN_NOT_FOUND: explain(
    "There is no token of this name: it may have been revoked already.",
    "GET /v1/tokens lists them.",
    "there is no token named shop",
  ),
  TOO_MANY_REQUESTS: explain(
    "The client has exceeded `--rate-limit` or the rate limit of its token, or its tenant has used its share of the node's streams. " +
      "For a rate limit, `RateLimit` says how much is left, and `RateLimit-Policy` gives the limit.",
    "Wait for `Retry-After`, or combine increments into batches.",
    "more than 100 requests in 10 s",
  ),
  UPGRADE_PENDING: explain(
    "What this version adds, such as counters that end (`expires`), can be used once every member of the cluster runs it. A member " +
      "that is down counts as an older one.",
    "Upgrade or start the members that `detail` names, or remove them from the cluster.",
    "this can be used once every member runs this version; the cluster waits for n3",
  ),
  COUNTER_NOT_FOUND: explain(
    "The counter was never written, it was deleted, or it has ended. A counter that was set to 0 exists.",
    "Treat it as 0 if that fits. Increments do.",
    '"visits" has never been written, was deleted, or has ended',
  ),
  HOLD_NOT_FOUND: explain(
    "The hold has ended, was given back, or was never made; or it was confirmed and cannot be given back.",
    "Hold again, which is refused if nothing is left.",
    "There is no such hold: it has ended, was given back, or was never made.",
  ),
  HOLD_TOO_SMALL: explain(
    "The `by` of a confirmation is not between 0 and the held amount. The hold is unchanged.",
    "Give `by` the same sign as the hold. To use more than is held, resize the hold first.",
    "The hold is for -2, so -3 cannot be confirmed.",
  ),
  EXPIRY_PASSED: explain(
    "The `expires` or `hold` of an increment is a timestamp that has passed, so the count would be lost at once.",
    "Send a later timestamp, or a duration. To delete a counter, use `DELETE`.",
    "The expiry is in the past, so the count would be lost at once.",
  ),
  EVENT_TOO_LATE: explain(
    "The increment has `at` and `expires`, and the end of that period plus `expires` has passed.",
    "Bill the event in another way. Choose an `expires` that is longer than events can be late.",
    "The counter of the period 2026-10 has expired.",
  ),
  CLOCK_SKEW: explain(
    "The node's clock is so far from the cluster's time that the node chose the wrong months for an `anchor`.",
    "Retry at another node, and correct this node's clock. `raftally doctor` compares the clocks.",
    "The node's clock is too far from the cluster's time to find the period.",
  ),
  SETTINGS_LIMIT: explain(
    "A setting of the cluster, such as an access token, has a name or a value that is too long, or there are 1,000 already.",
    "Remove settings that are not needed, or shorten this one.",
    "There are 1000 settings, the most possible.",
  ),
  COUNTER_OVERFLOW: explain(
    "The result would not fit a signed 64-bit integer. Counters never wrap around.",
    "Set or delete the counter, or use another key.",
    "The counter is at 9223372036854775807; adding 1 would pass the largest 64-bit integer.",
  ),
  LIMIT_REACHED: explain(
    "The result would pass the `min` or `max` of this request. For example, the stock or the quota is used up.",
    "Usually nothing: this is the answer. `remaining` says how much would still fit. If the counter ends (`expiresAt`), a new " +
      'one begins after `Retry-After`. To take what is left instead, send `"onLimit":"saturate"`.',
    "The counter is at 10; adding -100 would bring it to -90, below the minimum of 0.",
  ),
  REVISION_MISMATCH: explain(
    "The condition on the revision (`If-Match`, `If-None-Match: *`, `ifRevision`) is false: another client changed the counter first.",
    "Read the counter again and decide again. An increment often needs no condition.",
    "The counter is at revision 13, not 12.",
  ),
  IDEMPOTENCY_KEY_REUSED: explain(
    "This idempotency key or place in a session belongs to a different request.",
    "Use a new key for each request, and the same key only for its retries.",
    "this idempotency key was used for another request",
  ),
  IDEMPOTENCY_CAPACITY: explain(
    "Too many writes with keys arrived within a minute, so the cluster cannot remember another key for as long as it promises. " +
      "Or the session has 256 unanswered requests, or remembers 4 MiB of responses.",
    "Wait and retry with the same key, or use a session, which needs far less memory. In a session, retry with the current `first`.",
    "no room for another idempotency key",
  ),
  SESSION_EXPIRED: explain(
    "The session was unused for too long, or its outcomes below `first` are forgotten. This attempt changed nothing.",
    "Open a new session. Before you repeat the write, read the counter to see whether an earlier attempt counted.",
    "session 12 has expired",
  ),
  NOT_LEADER: explain(
    "This node is not the leader, and writes go to the leader. `Location` is the URL of the same request there.",
    "Follow the redirect with the same method and body, as `curl -L` does. To avoid redirects, send `Prefer: forward` or start the nodes with `--writes forward`.",
    "n2 leads: ask it at http://127.0.0.1:4001",
  ),
  NO_LEADER: explain(
    "There was no leader for three seconds. An election is under way, or no majority of the nodes is connected.",
    `${SAME_KEY} If this persists, check /readyz?verbose of each node.`,
    "no leader is known; an election may be under way",
  ),
  OVERLOADED: explain(
    "Too many requests are waiting in this node, or its disk has no room for a backup. It did not start this one.",
    "Wait for `Retry-After`, with some jitter, and send fewer requests. A batch takes up to 1,000 increments.",
    "too many writes are waiting",
  ),
  SHUTTING_DOWN: explain(
    "The node is about to stop and takes no new requests.",
    "Ask another node.",
    "this node is shutting down",
  ),
  READ_TIMEOUT: explain(
    "A linearizable read needs an answer from a majority, or had to wait for `minIndex`. That took more than three seconds.",
    "Retry, here or at another node. With `consistency=stale` the node answers with what it has.",
    "no majority confirmed the read within 3 s",
  ),
  STATE_DIVERGED: explain(
    "The counters of this node differ from those of the majority, so it does not serve. This should never happen.",
    "Ask another node. Replace this one (`/docs/operations`), and keep its data directory as evidence.",
    "the digest at entry 2048 differs from that of n1 and n3",
  ),
  OUTCOME_UNKNOWN: explain(
    "The write was proposed, but not confirmed in time: the leader changed, or the majority was lost. The same code reports a membership change or a leadership transfer that may still take effect.",
    "Retry with the same idempotency key: the write counts once. Without a key, read the counter, or list the members, before you retry.",
    "the write was not confirmed by a majority within 5 s",
  ),
  MEMBER_NOT_FOUND: explain(
    "The cluster has no member with this id.",
    "GET /v1/cluster/members lists them.",
    "n9 is no member; the members are n1, n2, n3",
  ),
  MEMBER_UNREACHABLE: explain(
    "The request named another member with `node`, and that member is down or cut off from the node that you asked.",
    "Retry later, or ask through another node.",
    "this node has no connection to n2",
  ),
  ID_USED: explain(
    "The id belongs to a member, or belonged to one that was removed. Ids are never reused.",
    "Start the new node with a new id and an empty data directory.",
    "n2 was a member and has been removed",
  ),
  ALREADY_CHANGING: explain(
    "Another membership change or a leadership transfer is under way. There can be only one at a time.",
    "Wait and retry. GET /v1/cluster/members shows the progress of the other change.",
    "another change is under way",
  ),
  WOULD_LOSE_QUORUM: explain(
    "After this change, the reachable voters would not be a majority, and the cluster would stop.",
    "First restart or replace the nodes that are down. `dryRun=true` shows the numbers.",
    "of 2 voters 1 can be reached, which is no majority",
  ),
  NOT_CAUGHT_UP: explain(
    "A learner gets a vote only once it has almost the whole log. Earlier it would slow down the others.",
    "Wait until `catchUp` disappears from GET /v1/cluster/members?from=leader, then retry.",
    "n4 has 80 % of the log",
  ),
  INVALID_CHANGE: explain(
    "The change does not fit the current membership. For example, a voter cannot be promoted, and the last voter cannot leave.",
    "Check GET /v1/cluster/members.",
    "n1 is a voter already",
  ),
  TRANSFER_FAILED: explain(
    "The successor is unreachable, or its log did not catch up within an election timeout. It was not told to take over.",
    "Check that the node is reachable and has caught up, then retry.",
    "The log of n2 did not catch up in time. n1 is the leader.",
  ),
  INTERNAL: explain(
    "An unexpected error. The node's log has the details under the request id in `instance`.",
    "Check the log and report the bug. A write may have counted: retry only with the same idempotency key.",
    "an unexpected error; the node's log has it under this request id",
  ),
};
