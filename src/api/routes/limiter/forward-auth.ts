/** The limit check for nginx's `auth_request`, Caddy's `forward_auth` and Traefik's `forwardAuth`. */

import { z } from "zod";
import { LABEL_VALUE_BYTES_MAX, rateLimitHeaders } from "../../../base/index.ts";
import { escapeSubject } from "../../../node/service/index.ts";
import { isRefusal } from "../../../state-machine/index.ts";
import { problemResponse } from "../../http/problem.ts";
import { labelHeaders, parseLabelHeaders } from "../../request/label-headers.ts";
import { choice, query, wholeNumber } from "../../request/query.ts";
import { POLICY } from "../../request/rules.ts";
import { HEADER_NAME, parseSubjectHeader } from "../../request/subject-header.ts";
import { type Parameter, route } from "../../route.ts";
import type { Checked } from "../../steps/check-limits.ts";
import { decidingVerdict, isConcurrent, performLimit, remainingAmount } from "../../steps/limit.ts";
import { READ_ERRORS } from "../../steps/read.ts";

const TOKEN: Parameter = {
  name: "Raftally-Token",
  in: "header",
  required: true,
  schema: z.string(),
  example: "none",
  before: "labels",
  description:
    "The gateway's API token, without `Bearer`. If authentication is off, send any value. The header is " +
    "required even then, so that a web page cannot call this route.",
};

export const gateRequest = route({
  method: "GET",
  path: "/v1/policies/:policy/gate",
  permission: "limit",
  shed: "last",
  forwardAuth: true,
  id: "gateRequest",
  tag: "Limiting",
  summary: "Check a policy for a gateway such as nginx, Caddy or Traefik",
  description:
    "Counts one request of a gateway's client, and gives the result as a status and as the headers `RateLimit` " +
    "and `RateLimit-Policy`. The route accepts every method, ignores the body, and never redirects. Headers " +
    "such as `Authorization`, `Origin` and `Idempotency-Key` belong to the gateway's client, and have no effect.\n\n" +
    "Every error has a status of 500 or above, so that a gateway cannot mistake it for a refusal. A wrong token, " +
    "URL or policy name is `GATEWAY_MISCONFIGURED`, and so is a concurrency limit, a policy with a `measure`, a missing label that the policy lists, or a repeated header of the subject or a label. The node's `--rate-limit` and the token's rate limit " +
    "cause `OVERLOADED`.",
  help: "?header=X-Real-IP: 200 or 429, for nginx, Caddy and Traefik",
  param: POLICY,
  query: query({
    header: z
      .string("is missing")
      .regex(HEADER_NAME, "must be the name of a header, such as X-Real-IP")
      .meta({
        example: "X-Real-IP",
        description:
          "The request header that holds the subject. If that header is missing or empty, the subject is " +
          "`-`. The subject of a credential, such as `Authorization`, `Cookie` or `X-Api-Key`, is its SHA-256 hash.",
      }),
    hash: choice(["true"]).optional().meta({ description: "Hash the subject, whatever the header's name." }),
    cost: wholeNumber(1, Number.MAX_SAFE_INTEGER)
      .default(1)
      .meta({ description: "How much the request uses." }),
    refusal: choice(["429", "403"])
      .default("429")
      .meta({ description: "The status of a refusal. nginx needs 403." }),
    labels: labelHeaders.optional().meta({
      description:
        "The request header that holds each named label, as in `project:X-Project,key:X-Api-Key`. A label has the same value as " +
        `a subject from that header, and the SHA-256 hash if that has over ${LABEL_VALUE_BYTES_MAX} bytes. If the header is missing ` +
        "or empty, the check lacks the label, and fails if the policy lists its name. The gateway must set each header, " +
        "or pass on a credential that your application verifies. `key:X-Key-Id:plain` stores the value as it is, and `:hash` stores " +
        "its hash. One of them is required if a word such as `key` or `session` is inside the header's name, but does not end it.",
    }),
  }),
  // http/forward-auth.ts reads the token, before the caller is identified.
  headers: { parameters: [TOKEN], parse: () => undefined },
  responses: {
    200: { description: "The request is allowed, and was counted." },
    403: { description: "The same as 429, with `refusal=403`.", headers: ["Retry-After"] },
    429: {
      description: "The request is refused. `Retry-After` is absent if the cost can never fit.",
      headers: ["Retry-After"],
    },
  },
  errors: [
    ...READ_ERRORS,
    "GATEWAY_MISCONFIGURED",
    "POLICY_CHANGED",
    "CLOCK_SKEW",
    "UPGRADE_PENDING",
    "OUTCOME_UNKNOWN",
    "DISK_FULL",
    "INTERNAL",
  ],
  curl: {
    options: "-i -H 'Raftally-Token: none' -H 'X-Real-IP: 203.0.113.7'",
    target: "/v1/policies/api/gate?header=X-Real-IP",
  },
  async handle({ call, param: policy, query: { header, hash, labels: headers, cost, refusal } }, node) {
    const name = header.toLowerCase();
    const subject = escapeSubject(parseSubjectHeader(call, name, hash !== undefined));
    const labels = headers && parseLabelHeaders(call, headers, hash && name);
    const limit = { policy, subject, cost: BigInt(cost), labels };
    let slotId: string | undefined;
    const response = await performLimit(
      call,
      { operation: { kind: "limit", limits: [limit] } },
      node,
      (checked) => {
        if (!checked.verdicts.some(isConcurrent))
          return respondToGateway(policy, checked, Number(refusal), call.requestId());
        slotId = checked.verdicts[0]?.slot?.id;
        const detail = "This policy limits concurrent calls, but a gateway does not report when a call ends.";
        return problemResponse("GATEWAY_MISCONFIGURED", { detail }, call.requestId());
      },
    );
    if (slotId === undefined) return response;
    // Reading the algorithm before the check would slow down the gateways that are configured correctly.
    const operation = { kind: "limit", limits: [{ ...limit, event: slotId }], change: "release" } as const;
    await performLimit(call, { operation }, node, () => response);
    return response;
  },
});

/** The response has no body, because nginx closes the connection instead of reading one. */
function respondToGateway(policy: string, checked: Checked, refusal: number, requestId: string): Response {
  const verdict = decidingVerdict(checked.verdicts);
  const { capacity: limit, windowMs = null, resetAt, retryAfterMs = null } = verdict;
  const allowed = !isRefusal(verdict);
  const resetAfterMs = resetAt === undefined ? null : Math.max(0, resetAt - checked.time);
  const remaining = remainingAmount(verdict);
  const headers = {
    ...rateLimitHeaders(policy, { allowed, limit, remaining, windowMs, resetAfterMs, retryAfterMs }),
    "Cache-Control": "no-store",
    "Content-Length": "0",
    "X-Request-Id": requestId,
  };
  return new Response(null, { status: allowed ? 200 : refusal, headers });
}
