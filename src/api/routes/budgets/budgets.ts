/** The routes for budgets. */

import { z } from "zod";
import { defined, KEPT_THRESHOLDS_VERSION, PAGE_MAX } from "../../../base/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { describeSubject, isShortened } from "../../../node/service/index.ts";
import {
  type BudgetResult,
  budgetNameProblem,
  decodeBudgetResult,
  type PutBudget,
} from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { decodeStrictly, pathOf } from "../../http/target.ts";
import { jsonBody, noBody } from "../../request/body.ts";
import { pageCursor } from "../../request/cursor.ts";
import { checkedString } from "../../request/fields.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { fieldSchemas, POLICY, SUBJECT, type SubjectPath, toSettings } from "../../request/rules.ts";
import { type PathInput, type RouteServices, route } from "../../route.ts";
import { remainingInBudget } from "../../steps/budget-bodies.ts";
import { previewChange, type RuleRequest, SUBJECT_CHANGE } from "../../steps/change-rule.ts";
import { LINEARIZABLE, readAsCaller, readState } from "../../steps/read.ts";
import { type DoneOutcome, exactJson } from "../../steps/response-bodies.ts";
import { inspectionNeed, RULE_ERRORS, requirePolicy } from "../../steps/rules.ts";
import { readUsage } from "../../steps/subject-usage.ts";
import { performWrite, toCommand, writeHeaders } from "../../steps/write.ts";
import { jsonContent } from "../content.ts";
import { readOverride } from "../limiter/subjects.ts";
import { uncached } from "../respond.ts";

const PATH = "/v1/policies/:policy/subjects/:subject/budgets";
/** The position of the budget's name in the path, split at slashes. */
const NAME_SEGMENT = 7;
const PAGE_DEFAULT = 100;

const TARGET = "/v1/policies/tokens/subjects/acme/budgets";
const EXAMPLE = { name: "project=web", max: 5_000, notifyAt: [80] };
/** This text replaces the description of a policy's `notifyAt`, in the list and in the field. */
const NOTIFY_AT =
  "Up to 10 percentages of `max`, each from 1 to 1,000. If it is omitted, the budget keeps its percentages. Null removes them";

type BudgetPath = SubjectPath & { readonly name: string };

const BUDGET: PathInput<BudgetPath> = {
  parameters: [
    ...(SUBJECT.parameters ?? []),
    {
      name: "budget",
      in: "path",
      required: true,
      schema: z.string().meta({ minLength: 1 }),
      example: "total",
      description:
        "A label as `NAME=VALUE`, percent-encoded as one path segment, or `total` for all of the subject's usage.",
    },
  ],
  errors: ["INVALID_KEY"],
  parse(call) {
    const name = decodeStrictly(pathOf(call.target).split("/")[NAME_SEGMENT] ?? "");
    const problem = typeof name === "object" ? name.problem : budgetNameProblem(name);
    if (typeof name === "string" && problem === undefined) return { ...SUBJECT.parse(call), name };
    throw new ProblemError("INVALID_KEY", `the name of the budget ${problem}`);
  },
};

const PAGE = {
  limit: wholeNumber(1, PAGE_MAX)
    .default(PAGE_DEFAULT)
    .meta({ example: PAGE_DEFAULT, description: "The maximum number of budgets to return." }),
  cursor: z.string().optional().meta({ description: "The `next` value of the previous page." }),
};

/** @param listing - identifies the listing, so that no other accepts the cursor. */
function encodeCursor(listing: string, after: string | undefined): string | undefined {
  return after === undefined ? undefined : pageCursor.encode([listing, after]);
}

function decodeCursor(listing: string, cursor: string | undefined): string | undefined {
  if (cursor === undefined) return undefined;
  const [own, ...after] = pageCursor.decode(cursor);
  if (own === listing && after.length > 0) return after.join("\0");
  throw new ProblemError("INVALID_QUERY", "cursor must be the `next` of a page of these budgets");
}

function toResult({ encoded }: DoneOutcome): BudgetResult {
  return decodeBudgetResult(defined(encoded, "budget: a change has a result"));
}

async function changeBudget(
  { call, param, query: { dryRun }, headers }: RuleRequest<BudgetPath>,
  { settings, keepsNotifyAt }: Pick<PutBudget, "settings" | "keepsNotifyAt">,
  node: RouteServices,
): Promise<Response> {
  const { name } = param;
  const { named } = await readOverride(call, node, param, "change");
  const fullSubject = isShortened(named.subject) ? param.subject : undefined;
  const canKeep = node.service.cluster.view.clusterVersion >= KEPT_THRESHOLDS_VERSION;
  const operation: PutBudget = {
    kind: "budget",
    ...named,
    name,
    settings: settings && { ...settings, fullSubject },
    ...(keepsNotifyAt && canKeep && { keepsNotifyAt }),
  };
  const done = (call: Call, outcome: DoneOutcome): Response => {
    const { after, hasChanged } = toResult(outcome);
    const body = { ...(after && { name, ...after }), changed: hasChanged };
    return new Response(exactJson(body), { headers: writeHeaders(call, outcome) });
  };
  if (dryRun !== "true") {
    const command = toCommand(operation, headers);
    const audited = (outcome: DoneOutcome) => (toResult(outcome).hasChanged ? {} : undefined);
    return await performWrite({ call, command, responder: { positions: false, done }, audited }, node);
  }
  return done(call, await previewChange(node, operation));
}

const CHANGE = { path: `${PATH}/:budget`, ...SUBJECT_CHANGE, tag: "Limiting", param: BUDGET } as const;
const CHANGE_ERRORS = [...RULE_ERRORS, "POLICY_NOT_FOUND", "POLICY_CHANGED"] as const;
const FIELDS = fieldSchemas("policy");

const putBudget = route({
  method: "PUT",
  ...CHANGE,
  id: "putBudget",
  summary: "Cap a subject's usage under one label, or in total",
  description:
    "A budget caps the usage of one label, such as `project=web`, in each of the subject's periods. The budget `total` caps all of the " +
    "subject's usage. A budget only refuses checks and stores notices: `included`, `granted` and `overage` are the same without it. " +
    "The policy needs `per` and no `measure`, and must list the label's name in its `labels`.\n\n" +
    "A check is refused unless the recorded usage, the holds and its cost together fit each of its budgets, even with " +
    '`"enforce":false`. So is a resize. Usage events and increments are never refused, so they can exceed a budget. An increment ' +
    "counts only in `total`. A reservation that is repeated with another value for one of its labels gets `EVENT_CONFLICT`.\n\n" +
    "A new budget counts the earlier usage of the running period. A refund lowers `total`, and the labels that it repeats. A reset or " +
    "a grant frees no budget, so raise `max` instead. Labels are flat: two projects that each have a key `k1` share the budget `key=k1`. " +
    "If a name leaves the policy's `labels`, its budgets still bind the calls that give it, until you delete them.\n\n" +
    "Each percentage in `notifyAt` stores one notice of the kind `budget` in a period. So does the first refusal, unless only holds " +
    "cause it, or the cost exceeds a `max` of which something is left. Changing the budget allows these notices again.",
  help: '{"max":5000,"notifyAt":[80]}; the name is NAME=VALUE or total, and DELETE removes it;\nGET /v1/policies/{policy}/subjects/{subject}/budgets shows their usage',
  body: jsonBody({
    name: "BudgetBody",
    schema: z.strictObject({
      max: FIELDS.max.unwrap().describe("The most usage in one period, in the unit of the policy's `max`"),
      notifyAt: FIELDS.notifyAt.unwrap().describe(NOTIFY_AT).nullable().describe(NOTIFY_AT).optional(),
    }),
    missing: 'a budget needs a body such as {"max":5000}',
    examples: { capped: { max: 5_000, notifyAt: [80] } },
  }),
  responses: {
    200: {
      description: "The budget is stored.",
      content: jsonContent("BudgetChange", { capped: { ...EXAMPLE, changed: true } }),
    },
  },
  errors: [...CHANGE_ERRORS, "POLICY_CONFLICT"],
  curl: { options: `-X PUT --json '{"max":5000}'`, target: `${TARGET}/total` },
  handle(request, node) {
    const { max, notifyAt } = toSettings(request.body);
    const settings = { max: defined(max, "budget: the body has max"), notifyAt };
    const isOmitted = request.body.notifyAt === undefined;
    return changeBudget(request, { settings, ...(isOmitted && { keepsNotifyAt: true }) }, node);
  },
});

const deleteBudget = route({
  method: "DELETE",
  ...CHANGE,
  id: "deleteBudget",
  summary: "Delete a budget",
  description: "The label keeps its usage, which a new budget would count.",
  help: false,
  body: noBody("deleting a budget"),
  responses: {
    200: {
      description: "The budget is deleted, or did not exist.",
      content: jsonContent("RuleDeleted", { deleted: { changed: true } }),
    },
  },
  errors: CHANGE_ERRORS,
  curl: { options: "-X DELETE", target: `${TARGET}/total` },
  handle: (request, node) => changeBudget(request, { settings: undefined }, node),
});

const listBudgets = route({
  method: "GET",
  path: PATH,
  permission: "rules",
  shed: "first",
  id: "listBudgets",
  tag: "Limiting",
  summary: "List the budgets of a subject, with their usage",
  description:
    "Lists the budgets by name, with their usage in the running period. The permission must cover the prefix `POLICY:SUBJECT:`.",
  help: false,
  param: SUBJECT,
  query: query({
    ...PAGE,
    name: checkedString(budgetNameProblem, "INVALID_QUERY")
      .optional()
      .meta({ type: "string", description: "Only the budget with this name, if it exists." }),
  }),
  responses: {
    200: {
      description: "One page of budgets.",
      content: jsonContent("Budgets", {
        one: { budgets: [{ ...EXAMPLE, used: 1_200, held: 300, remaining: 3_500 }] },
      }),
    },
  },
  errors: [...RULE_ERRORS, "POLICY_NOT_FOUND", "POLICY_CHANGED", "CLOCK_SKEW"],
  curl: { target: TARGET },
  async handle({ call, param, query: { name, limit, cursor } }, node) {
    const { policy, subject } = (await readOverride(call, node, param, "inspect")).named;
    const listing = `${policy}:${subject}`;
    const after = decodeCursor(listing, cursor);
    const key = (await readUsage(call, node, param)).verdicts[0]?.counter ?? "";
    const wanted = { kind: "budgets", policy, subject, key, name, after, limit } as const;
    const page = requirePolicy((await readState(node.service, wanted, LINEARIZABLE)).answer.page, policy);
    const budgets = page.budgets.map((budget) => {
      const { name, max, notifyAt, used, held } = budget;
      return { name, max, notifyAt, used, held, remaining: remainingInBudget(budget) };
    });
    const body = { budgets, next: encodeCursor(listing, page.next) } satisfies ResponseBody<"Budgets">;
    return uncached(call, exactJson(body));
  },
});

const listPolicyBudgets = route({
  method: "GET",
  path: "/v1/policies/:policy/budgets",
  permission: "rules",
  shed: "never",
  id: "listPolicyBudgets",
  tag: "Limiting",
  summary: "List the budgets of all subjects in a policy",
  description:
    "Continue until a page has no `next`, even after a short or empty page. The permission must cover the prefix `POLICY:`.",
  help: "lists the budgets of all subjects",
  param: POLICY,
  query: query(PAGE),
  responses: {
    200: {
      description: "One page of budgets.",
      content: jsonContent("PolicyBudgets", { one: { budgets: [{ subject: "acme", ...EXAMPLE }] } }),
    },
  },
  errors: [...RULE_ERRORS, "POLICY_NOT_FOUND"],
  curl: { target: "/v1/policies/tokens/budgets" },
  async handle({ call, param: policy, query: { limit, cursor } }, { service }) {
    const wanted = { kind: "policyBudgets", policy, after: decodeCursor(policy, cursor), limit } as const;
    const read = { ...LINEARIZABLE, needs: () => [inspectionNeed(call, `${policy}:`)] };
    const page = requirePolicy((await readAsCaller(call, service, wanted, read)).answer.page, policy);
    const budgets = page.budgets.map(({ subject, fullSubject, name, max, notifyAt }) => {
      return { subject: fullSubject ?? describeSubject(subject).subject, name, max, notifyAt };
    });
    const body = { budgets, next: encodeCursor(policy, page.next) } satisfies ResponseBody<"PolicyBudgets">;
    return uncached(call, exactJson(body));
  },
});

export const BUDGET_ROUTES = [putBudget, listBudgets, listPolicyBudgets, deleteBudget];
