import { z } from "zod";
import { nodeId } from "../../../node/service/index.ts";
import { namesJson } from "../../request/headers.ts";
import { query } from "../../request/query.ts";
import { route } from "../../route.ts";
import { mayReadAll } from "../../steps/access.ts";
import { FRESHNESS, READ_ERRORS } from "../../steps/read.ts";
import { jsonContent } from "../content.ts";
import { allLabels, LABELS_FORMAT } from "../counters/compat.ts";
import { memberError, NODE, NODE_ERRORS, requireIdentified } from "./other-member.ts";

const METRICS_QUERY = query(FRESHNESS);
const PROMETHEUS_QUERY = query({ node: NODE });

export const readMetrics = route({
  method: "GET",
  path: "/metrics",
  permission: "known",
  shed: "never",
  id: "readMetrics",
  tag: "Health and metrics",
  summary: "Get Prometheus metrics",
  description:
    "Returns the node's metrics in the Prometheus text format. With `Accept: application/json`, the route " +
    "instead returns the first 1,000 counters in key order. This JSON format is for scripts written for " +
    "other counter services. Only a request for JSON accepts `consistency` and `minIndex`, and it does not " +
    "accept `node`.",
  help: "Prometheus metrics",
  unlimited: true,
  query: {
    get parameters() {
      return [...(METRICS_QUERY.parameters ?? []), ...(PROMETHEUS_QUERY.parameters ?? [])];
    },
    errors: ["INVALID_QUERY"],
    parse: (call) => (namesJson(call.header("accept")) ? METRICS_QUERY : PROMETHEUS_QUERY).parse(call),
  },
  errorFormat: LABELS_FORMAT,
  responses: {
    200: {
      description: "The metrics, or the counters as JSON.",
      headers: ["Link", "Raftally-Age-Ms"],
      content: {
        "text/plain": {
          schema: z.string().meta({ description: "The Prometheus text format, version 0.0.4" }),
          examples: { some: "# TYPE raftally_has_leader gauge\nraftally_has_leader 1\n" },
        },
        ...jsonContent("LabelValues", { two: { a: 5, b: 7 } }),
      },
    },
  },
  errors: [...READ_ERRORS, ...NODE_ERRORS],
  curl: { target: "/metrics" },
  async handle({ call, query: given }, { service, metrics }) {
    if ("consistency" in given) return allLabels(call, service, given);
    const headers = {
      "Content-Type": "text/plain; version=0.0.4; charset=utf-8",
      "Cache-Control": "no-store",
      Vary: "Accept",
      "X-Request-Id": call.requestId(),
    };
    if (given.node === undefined) return new Response(await metrics.text(mayReadAll(call)), { headers });
    requireIdentified(call);
    const result = await service.memberMetrics(nodeId(given.node), mayReadAll(call));
    if (result.kind === "failed") throw memberError(result);
    return new Response(result.text, { headers });
  },
});
