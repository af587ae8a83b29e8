/** The probes for Kubernetes and load balancers. */

import type { Identified } from "../../../node/access/index.ts";
import { leadsCheck, probeAnswer } from "../../../node/service/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { flag, query } from "../../request/query.ts";
import { route } from "../../route.ts";
import { checkRoutePermission, readCredentials } from "../../steps/access.ts";
import { textContent } from "../content.ts";
import { uncached } from "../respond.ts";
import { fetchReport, NODE, NODE_ERRORS } from "./other-member.ts";

const VERBOSE = flag("List every check in the response, even if all checks pass.");
const VERBOSE_TEXT = "[+]leader ok\n[+]applied ok: 0 entries behind\nreadyz check passed\n";

const checkLive = route({
  method: "GET",
  path: "/livez",
  permission: "nothing",
  shed: "never",
  id: "checkLive",
  tag: "Health and metrics",
  summary: "Check whether the process is alive",
  description:
    "Use this route as a liveness probe. It succeeds even if the cluster has no majority, so that Kubernetes " +
    "does not restart healthy nodes during a network partition.",
  help: {
    request: "GET  /livez, /readyz",
    text: "?verbose; /readyz?leader: whether this node is the leader",
  },
  unlimited: true,
  query: query({ verbose: VERBOSE }),
  responses: { 200: { description: "The process is alive.", content: textContent("ok\n") } },
  curl: { target: "/livez" },
  handle({ call, query: { verbose } }) {
    const checks = [{ name: "process", ok: true, detail: "" }];
    return probeResponse(call, probeAnswer("livez", checks, verbose !== undefined));
  },
});

const checkReady = route({
  method: "GET",
  path: "/readyz",
  permission: "nothing",
  shed: "never",
  id: "checkReady",
  tag: "Health and metrics",
  summary: "Check whether the node can serve requests",
  description:
    "Use this route as a readiness probe or as a load balancer's health check. If the node is not ready " +
    "for requests, the status is 503, and the body has one line for each check. Add the `leader` parameter " +
    "if your load balancer should send all requests to the leader. With the `node` parameter, the request " +
    "needs the same authentication as `GET /v1/cluster`.",
  help: false,
  unlimited: true,
  query: query({
    verbose: VERBOSE,
    leader: flag("Report the node as ready only if it is the leader."),
    node: NODE,
  }),
  responses: {
    200: { description: "The node is ready.", content: textContent(VERBOSE_TEXT) },
    503: {
      description: "The node is not ready.",
      content: textContent("[-]leader failed: no leader is known\nreadyz check failed\n"),
    },
  },
  errors: [...NODE_ERRORS, "TOKEN_REQUIRED"],
  curl: { target: "/readyz?verbose" },
  async handle({ call, context, query: { verbose, leader, node } }, { service, authenticator }) {
    if (node !== undefined)
      requireKnown(await authenticator.identify(readCredentials(context, authenticator), "latest"));
    const report = node === undefined ? undefined : await fetchReport(call, service, node);
    const own = report?.checks ?? (await service.checks());
    const checks =
      leader === undefined ? own : [...own, leadsCheck(report?.status ?? (await service.status()))];
    return probeResponse(call, probeAnswer("readyz", checks, verbose !== undefined));
  },
});

/** The probes are public, but an anonymous client must not use them to query other members. */
function requireKnown(caller: Identified): void {
  if (caller === "unknown") throw new ProblemError("TOKEN_REQUIRED", "the cluster does not know this token");
  if ("kind" in caller) throw new ProblemError(caller.code, caller.detail);
  checkRoutePermission(caller, "known");
}

function probeResponse(call: Call, { status, text }: ReturnType<typeof probeAnswer>): Response {
  return uncached(call, `${text}\n`, "text/plain; charset=utf-8", status);
}

export const HEALTH_ROUTES = [checkLive, checkReady];
