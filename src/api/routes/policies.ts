import { z } from "zod";
import { type Policy, type PolicySettings, policyConflict, policyProblem } from "../../counter/index.ts";
import type { NodeService } from "../../service/index.ts";
import { ProblemError } from "../http/problem.ts";
import { jsonBody, noBody } from "../request/body.ts";
import { describeSettings, fieldSchemas, POLICY, toSettings } from "../request/rules.ts";
import { route } from "../route.ts";
import { LINEARIZABLE, READ_ERRORS, readAsCaller, readState } from "../steps/read.ts";
import { exactJson } from "../steps/response-bodies.ts";
import {
  changeRule,
  listingNeeds,
  mayInspect,
  RULE_CHANGE,
  RULE_ERRORS,
  readRules,
  requirePolicy,
} from "../steps/rules.ts";
import { jsonContent } from "./content.ts";
import { uncached } from "./respond.ts";

const EXAMPLE = { name: "api", max: 100, algorithm: "sliding", window: "1m", enforce: true, overrides: 0 };
const FIELDS = fieldSchemas("policy");

function describePolicy({ name, settings, overrides }: Pick<Policy, "name" | "settings" | "overrides">) {
  return { name, max: settings.max, algorithm: settings.algorithm, ...describeSettings(settings), overrides };
}

async function hasCounters(service: NodeService, name: string): Promise<boolean> {
  const first = { kind: "list", prefix: `${name}:`, after: undefined, limit: 1 } as const;
  return (await readState(service, first, LINEARIZABLE)).answer.rows.length > 0;
}

const putPolicy = route({
  method: "PUT",
  path: "/v1/policies/:policy",
  ...RULE_CHANGE,
  id: "putPolicy",
  tag: "Limiting",
  summary: "Create or replace a policy",
  description:
    "A policy is a named rule that limits each subject separately. It needs `max`, and `window` or `per`. A change " +
    "applies to every call that starts after this response, and keeps what each subject has used. `per`, `window` " +
    "and `algorithm` cannot be changed.\n\n" +
    "A new `anchor` or `zone` applies at once to a subject that has no usage in its running period. For any other " +
    "subject it applies when that period ends, beginning with one short period.\n\n" +
    "A closed period has no holds, and takes no more usage through the policy. It stays closed if `lateEvents` is " +
    "raised or removed. If `lateEvents` is set or lowered, the periods that are overdue close at once; their " +
    "counters keep their holds until these expire. Requests to the counters themselves ignore closing.",
  help: '{"max":100,"window":"1m","algorithm":"sliding"}; also GET and DELETE',
  param: POLICY,
  body: jsonBody({
    name: "PolicyBody",
    schema: z.strictObject({
      ...FIELDS,
      max: FIELDS.max.unwrap(),
      adopt: z
        .boolean()
        .describe("Create the policy even if counters have its prefix, and count in them")
        .optional(),
    }),
    missing: 'a policy needs a body such as {"max":100,"window":"1m"}',
    examples: {
      sliding: { max: 100, window: "1m", algorithm: "sliding" },
      bucket: { max: 10, window: "1s", algorithm: "bucket", burst: 50 },
      monthly: { max: 1_000_000, per: "month", expires: "400d", lateEvents: "3d" },
    },
  }),
  responses: {
    200: {
      description: "The policy is stored.",
      content: jsonContent("Policy", { stored: { ...EXAMPLE, changed: true } }),
    },
  },
  errors: [...RULE_ERRORS, "POLICY_CONFLICT"],
  curl: {
    options: `-X PUT --json '{"max":100,"window":"1m","algorithm":"sliding"}'`,
    target: "/v1/policies/api",
  },
  async handle(request, node) {
    const { call, param: name, body: fields } = request;
    const settings = { algorithm: "fixed", enforce: true, ...toSettings(fields) } as PolicySettings;
    const problem = policyProblem(settings);
    if (problem !== undefined) throw new ProblemError("INVALID_BODY", problem);
    const { policy, policies, time } = await readRules(call, node, { policy: name }, "change");
    const mayCreate = fields.adopt || (policy === undefined && !(await hasCounters(node.service, name)));
    const operation = { kind: "policy", name, settings, mayCreate } as const;
    const body = describePolicy({ name, settings, overrides: policy?.overrides ?? 0 });
    const conflict = policyConflict({ before: policy, policies, time }, operation);
    return await changeRule(request, { operation, before: policy?.settings, conflict, body }, node);
  },
});

const deletePolicy = route({
  method: "DELETE",
  path: "/v1/policies/:policy",
  ...RULE_CHANGE,
  id: "deletePolicy",
  tag: "Limiting",
  summary: "Delete a policy and its overrides",
  description:
    "The policy's counters stay. Later checks against the policy fail with `POLICY_NOT_FOUND`. A new policy that " +
    "adopts the counters does not know when their periods closed, so an invoice job gets those periods again.",
  help: false,
  param: POLICY,
  body: noBody("deleting a policy"),
  responses: {
    200: {
      description: "The policy is deleted, or did not exist.",
      content: jsonContent("RuleDeleted", { deleted: { changed: true } }),
    },
  },
  errors: RULE_ERRORS,
  curl: { options: "-X DELETE", target: "/v1/policies/api" },
  async handle(request, node) {
    const { policy } = await readRules(request.call, node, { policy: request.param }, "change");
    const operation = { kind: "policy", name: request.param, settings: undefined, mayCreate: false } as const;
    return await changeRule(request, { operation, before: policy?.settings }, node);
  },
});

const readPolicy = route({
  method: "GET",
  path: "/v1/policies/:policy",
  permission: "rules",
  id: "readPolicy",
  tag: "Limiting",
  summary: "Read a policy",
  description: "The permission must cover the prefix `POLICY:`.",
  help: false,
  param: POLICY,
  responses: { 200: { description: "The policy.", content: jsonContent("Policy", { sliding: EXAMPLE }) } },
  errors: [...RULE_ERRORS, "POLICY_NOT_FOUND"],
  curl: { target: "/v1/policies/api" },
  async handle({ call, param: name }, node) {
    const { policy } = await readRules(call, node, { policy: name }, "inspect");
    return uncached(call, exactJson(describePolicy(requirePolicy(policy))));
  },
});

const listPolicies = route({
  method: "GET",
  path: "/v1/policies",
  permission: "rules",
  id: "listPolicies",
  tag: "Limiting",
  summary: "List the policies",
  description: "Lists, by name, the policies whose prefix the caller's permissions cover.",
  responses: {
    200: { description: "The policies.", content: jsonContent("Policies", { one: { policies: [EXAMPLE] } }) },
  },
  errors: READ_ERRORS,
  curl: { target: "/v1/policies" },
  async handle({ call }, { service }) {
    const read = { ...LINEARIZABLE, needs: () => listingNeeds(call) };
    const { answer } = await readAsCaller(call, service, { kind: "policies" }, read);
    const policies = answer.policies.filter(({ name }) => mayInspect(call, `${name}:`)).map(describePolicy);
    return uncached(call, exactJson({ policies }));
  },
});

export const POLICY_ROUTES = [putPolicy, readPolicy, listPolicies, deletePolicy];
