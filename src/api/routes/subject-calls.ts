import { CALLS_MAX } from "../../base/index.ts";
import { check, customBody } from "../request/body.ts";
import { parseJson } from "../request/json.ts";
import { NOT_IDEMPOTENT } from "../request/parameters.ts";
import { callList, subjectCall, uncheckedList } from "../request/shared-call.ts";
import { perNode, route } from "../route.ts";
import { CallList, type SharedRoutes, toSharedRoute } from "../steps/call-list.ts";
import { jsonContent } from "./content.ts";
import { listEvents } from "./counters/statement.ts";
import { assignPlan } from "./plans/assign-plan.ts";
import { readSubjectLimits } from "./plans/subject-limits.ts";

const sharedRoutes = perNode(
  (node): SharedRoutes => ({
    routes: [readSubjectLimits, assignPlan, listEvents].map((declaration) =>
      toSharedRoute(declaration, node),
    ),
    schema: subjectCall,
    notFound: "a call must be GET or PATCH /v1/subjects/SUBJECT, or GET /v1/counters/KEY/events",
  }),
);

const EXAMPLE = {
  calls: [
    { method: "PATCH", path: "/v1/subjects/acme", body: { plan: "pro" } },
    { method: "GET", path: "/v1/subjects/initech?limits=false" },
  ],
};

/** Subject calls are not part of `/v1/calls`, because a proxy may open that route to clients that must not reach subjects. */
export const runSubjectCalls = route({
  method: "POST",
  path: "/v1/subject-calls",
  permission: "known",
  shed: "eachCall",
  id: "runSubjectCalls",
  tag: "Limiting",
  summary: "Read or change many subjects in one request",
  description:
    `Like \`POST /v1/calls\`, for up to ${CALLS_MAX} calls that read a subject, change its plan, or read a statement. ` +
    "Each call needs the permission of its own route.",
  help: '{"calls":[{"method":"PATCH","path":"/v1/subjects/acme","body":{...}},...]}',
  headers: NOT_IDEMPOTENT,
  body: customBody(
    {
      name: "SubjectCallsBody",
      schema: callList(subjectCall),
      missing: 'this route needs a body such as {"calls":[{"method":"GET","path":"/v1/subjects/acme"}]}',
      examples: { two: EXAMPLE },
    },
    (text) => check(uncheckedList, parseJson(text)).calls,
  ),
  responses: {
    200: {
      description: "The result of each call.",
      content: jsonContent("CallResults", {
        one: { results: [{ call: 0, status: 200, body: { subject: "acme", plan: "pro", changed: true } }] },
      }),
    },
  },
  errors: ["INVALID_HEADER", "FOREIGN_ORIGIN"],
  curl: { options: `--json '${JSON.stringify(EXAMPLE)}'`, target: "/v1/subject-calls" },
  handle({ context, call, body: calls }, node) {
    return new CallList({ context, outer: call, node }, sharedRoutes(node), calls).run();
  },
});
