import { CALLS_MAX } from "../../base/index.ts";
import { check, customBody } from "../request/body.ts";
import { parseJson } from "../request/json.ts";
import { NOT_IDEMPOTENT } from "../request/parameters.ts";
import { callList, sharedCall, splitUsualCalls, uncheckedList } from "../request/shared-call.ts";
import { perNode, route } from "../route.ts";
import { CallList, type SharedRoutes, toSharedRoute } from "../steps/call-list.ts";
import { recordUsage } from "./billing/record-usage.ts";
import { jsonContent, POSITION, ROW } from "./content.ts";
import { confirmHold, releaseHold, resizeHold } from "./counters/hold-changes.ts";
import { incrementCounter } from "./counters/increment.ts";
import { checkLimit } from "./limiter/limit.ts";

const sharedRoutes = perNode(
  (node): SharedRoutes => ({
    routes: [checkLimit, recordUsage, incrementCounter, confirmHold, releaseHold, resizeHold].map(
      (declaration) => toSharedRoute(declaration, node),
    ),
    schema: sharedCall,
    notFound:
      "path must be /v1/limit, /v1/usage, or /v1/counters/KEY/increment, /confirm, /release or /resize",
  }),
);

const EXAMPLE = {
  calls: [
    { path: "/v1/counters/visits/increment", headers: { "idempotency-key": "visit-17" }, body: { by: 5 } },
    { path: "/v1/limit", body: { key: "logins:ada", max: 5, window: "15m" } },
  ],
};

export const runCalls = route({
  method: "POST",
  path: "/v1/calls",
  permission: "calls",
  shed: "eachCall",
  id: "runCalls",
  tag: "Counting",
  summary: "Send independent limit checks, usage, increments and changes of holds in one request",
  description:
    `Runs up to ${CALLS_MAX} calls concurrently, in no particular order. Unlike in a batch, each call succeeds or fails ` +
    "alone. It has the permission check, status and body that its own route would give it, and counts as one request " +
    "under `--rate-limit`, in the metrics, and for the maximum amount of the `increment` permission. A call can be retried on either route with the same idempotency key.\n\n" +
    "The results are listed in the order in which the calls finish, and `call` is the position in the request. Each " +
    "result is on its own line, after a comma unless it is the first. If a call is slow, the response is streamed, so a " +
    "client that reads lines gets the other results within 20 ms.\n\n" +
    "At a follower, a call gets the status 307 and the leader's URL in `leader.url`. Send `Prefer: forward` to avoid " +
    "that. An empty list changes nothing, and shows whether a node or a proxy knows this route.",
  help: '{"calls":[{"path":"/v1/limit","body":{...}},...]}',
  headers: NOT_IDEMPOTENT,
  body: customBody(
    {
      name: "CallsBody",
      schema: callList(sharedCall),
      missing: 'this route needs a body such as {"calls":[{"path":"/v1/counters/visits/increment"}]}',
      examples: { two: EXAMPLE, probe: { calls: [] } },
    },
    (text) => splitUsualCalls(text) ?? check(uncheckedList, parseJson(text)).calls,
  ),
  responses: {
    200: {
      description: "The result of each call.",
      content: jsonContent("CallResults", {
        one: { results: [{ call: 0, status: 200, body: { ...ROW, changed: true, ...POSITION } }] },
      }),
    },
  },
  errors: ["INVALID_HEADER", "FOREIGN_ORIGIN"],
  curl: { options: `--json '${JSON.stringify(EXAMPLE)}'`, target: "/v1/calls" },
  handle({ context, call, body: calls }, node) {
    return new CallList({ context, outer: call, node }, sharedRoutes(node), calls).run();
  },
});
