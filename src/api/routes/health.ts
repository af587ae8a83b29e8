/** The probes for Kubernetes and load balancers. */

import { leadsCheck, probeAnswer } from "../../service/index.ts";
import type { Call } from "../call.ts";
import { flag, query } from "../request/query.ts";
import { route } from "../route.ts";
import { textContent } from "./content.ts";
import { uncached } from "./respond.ts";

const VERBOSE = flag("Show a line for each check even if all pass.");
const VERBOSE_TEXT = "[+]leader ok\n[+]applied ok: 0 entries behind\nreadyz check passed\n";

const checkLive = route({
  method: "GET",
  path: "/livez",
  permission: "nothing",
  id: "checkLive",
  tag: "Health and metrics",
  summary: "Check whether the process is alive",
  description:
    "Does not depend on a majority. Otherwise a partition would make Kubernetes restart healthy nodes.",
  help: { request: "GET  /livez, /readyz", text: "?verbose; /readyz?leader: whether this node leads" },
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
  id: "checkReady",
  tag: "Health and metrics",
  summary: "Check whether the node can serve requests",
  description:
    "For load balancers and Kubernetes. Answers 503 with a line for each check while the node should not get requests. Use " +
    "`leader` for load balancers that send all requests to one node.",
  help: false,
  unlimited: true,
  query: query({ verbose: VERBOSE, leader: flag("Only the leader is ready.") }),
  responses: {
    200: { description: "The node can serve.", content: textContent(VERBOSE_TEXT) },
    503: {
      description: "The node cannot serve at the moment.",
      content: textContent("[-]leader failed: no leader is known\nreadyz check failed\n"),
    },
  },
  curl: { target: "/readyz?verbose" },
  async handle({ call, query: { verbose, leader } }, { service }) {
    const own = await service.checks();
    const checks = leader === undefined ? own : [...own, leadsCheck(await service.status())];
    return probeResponse(call, probeAnswer("readyz", checks, verbose !== undefined));
  },
});

function probeResponse(call: Call, { status, text }: ReturnType<typeof probeAnswer>): Response {
  return uncached(call, `${text}\n`, "text/plain; charset=utf-8", status);
}

export const HEALTH_ROUTES = [checkLive, checkReady];
