import { formatExactDuration } from "../../../base/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { escapeSubject, unescapeSubject } from "../../../node/service/index.ts";
import {
  type Assignment,
  listPolicies,
  type Policy,
  type SubjectRules,
  withNetwork,
} from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { choice, query } from "../../request/query.ts";
import { describeSettings, SUBJECT_ALONE } from "../../request/rules.ts";
import { type RouteServices, route } from "../../route.ts";
import type { Checked } from "../../steps/check-limits.ts";
import { LINEARIZABLE, readState } from "../../steps/read.ts";
import { exactJson } from "../../steps/response-bodies.ts";
import { mayInspect, RULE_ERRORS, readRules } from "../../steps/rules.ts";
import { describeUsage, readUsage } from "../../steps/subject-usage.ts";
import { jsonContent } from "../content.ts";
import { describeGrant } from "../credits/grant-body.ts";
import { uncached } from "../respond.ts";
import { describeAssignment, type PlansRead, readPlans } from "./steps.ts";

type SubjectLimit = ResponseBody<"SubjectLimit">;

const CONCURRENT_POLICIES_MAX = 32;

const LIMIT = {
  policy: "api",
  source: "plan",
  window: "1m",
  subject: "acme",
  limit: 600,
  used: 73,
  remaining: 527,
  resetAt: "2026-12-24T08:01:00.000Z",
  resetAfterMs: 41_000,
  windowMs: 60_000,
  enforce: true,
  fromPlan: { max: 600 },
  grants: [],
};

/** A `max` of 0 blocks a bucket, whatever its burst. */
function findSource({ override, planned }: SubjectRules, isBlocked: boolean): SubjectLimit["source"] {
  const sets = (level: typeof planned) => level?.max !== undefined || (!isBlocked && level?.burst);
  return sets(override?.settings) ? "override" : sets(planned) ? "plan" : "policy";
}

/** An override's `max` of 0 permits no overage. */
function findMaxOverage({ override, planned }: SubjectRules, { settings }: Policy): bigint | undefined {
  const own = override?.settings;
  return (own?.max !== 0n && (own?.maxOverage ?? planned?.maxOverage ?? settings.maxOverage)) || undefined;
}

function findRate({ override, planned }: SubjectRules, { settings }: Policy): SubjectLimit["rate"] {
  if (settings.algorithm !== "bucket" || settings.windowMs === undefined) return undefined;
  const max = override?.settings?.max ?? planned?.max ?? settings.max;
  return { max, window: formatExactDuration(settings.windowMs) };
}

/** Splits the usage of the running period as its usage row does, but leaves out the usage before a reset. */
async function readParts(
  { service }: RouteServices,
  policy: Policy,
  subject: string,
  { verdicts: [verdict] }: Checked,
): Promise<Pick<SubjectLimit, "granted" | "overage" | "earlierOverage">> {
  const { counter: key, resetAt: until, windowMs = 0 } = verdict ?? {};
  if (policy.settings.unit === undefined || key === undefined || until === undefined) return {};
  const periods = [{ subject, key, from: until - windowMs, until, used: 0n, held: 0n }];
  const query = { kind: "periodLimits", policy, periods, ends: [until, until] } as const;
  const [amounts] = (await readState<"periodLimits">(service, query, LINEARIZABLE)).answer.amounts;
  const { grantedSinceReset = 0n, debt = 0n, overage = 0n } = amounts ?? {};
  return {
    granted: grantedSinceReset || undefined,
    overage: debt || undefined,
    earlierOverage: overage - debt || undefined,
  };
}

/** Returns nothing if the policy is hidden or was just deleted. */
async function readLimit(
  call: Call,
  node: RouteServices,
  stored: Policy,
  subject: string,
): Promise<SubjectLimit[]> {
  const { name: policy, settings, hasGrants } = stored;
  const given = { policy, subject: escapeSubject(subject) };
  const named = withNetwork(settings, given);
  if (![given, named].every((each) => mayInspect(call, `${policy}:${each.subject}:`))) return [];
  try {
    const [rules, checked, credit] = await Promise.all([
      readRules(call, node, named, "inspect"),
      readUsage(call, node, { policy, subject }),
      hasGrants ? readState<"grants">(node.service, { kind: "grants", ...named }, LINEARIZABLE) : undefined,
    ]);
    const grants = credit?.answer.grants?.map((grant) => describeGrant(grant, credit.answer.time)) ?? [];
    const usage = describeUsage(named === given ? subject : unescapeSubject(named.subject), checked, rules);
    const [verdict] = checked.verdicts;
    const span = settings.unit ? { unit: settings.unit } : { windowMs: verdict?.windowMs };
    const source = findSource(rules, verdict?.capacity === 0n);
    const parts = await readParts(node, stored, named.subject, checked);
    const maxOverage = findMaxOverage(rules, stored);
    const rate = findRate(rules, stored);
    return [{ policy, source, ...describeSettings(span), rate, ...usage, ...parts, maxOverage, grants }];
  } catch (error) {
    if (error instanceof ProblemError && ["POLICY_NOT_FOUND", "NOT_ALLOWED"].includes(error.code)) return [];
    throw error;
  }
}

function visibleAssignment(call: Call, subject: string, { plans, assignment }: PlansRead): Assignment {
  const isVisible = (plan: string | undefined): boolean =>
    listPolicies(plans.find(({ name }) => name === plan)?.limits).some((policy) =>
      mayInspect(call, `${policy}:${subject}:`),
    );
  const { plan, next } = assignment;
  return { ...(isVisible(plan) && assignment), next: isVisible(next?.plan ?? plan) ? next : undefined };
}

export const readSubjectLimits = route({
  method: "GET",
  path: "/v1/subjects/:subject",
  permission: "rules",
  shed: "first",
  id: "readSubjectLimits",
  tag: "Limiting",
  summary: "Read a subject's plan, and its limit and usage in each policy",
  description:
    "Lists each policy for which the caller's permissions cover `POLICY:SUBJECT:`, and shows a plan only if it names " +
    "such a policy. The response includes every earlier write, but is not one snapshot.",
  help: false,
  param: SUBJECT_ALONE,
  query: query({
    limits: choice(["true", "false"])
      .optional()
      .meta({ description: "With `false`, `limits` is empty, which saves the reads of each policy." }),
  }),
  responses: {
    200: {
      description: "The subject.",
      content: jsonContent("Subject", { pro: { subject: "acme", plan: "pro", limits: [LIMIT] } }),
    },
  },
  errors: [...RULE_ERRORS, "POLICY_CHANGED", "CLOCK_SKEW"],
  curl: { target: "/v1/subjects/acme" },
  async handle({ call, param, query: given }, node) {
    const subject = escapeSubject(param);
    const read = await readPlans(call, node, { names: [], subject });
    const policies =
      given.limits === "false"
        ? []
        : (await readState(node.service, { kind: "policies" }, LINEARIZABLE)).answer.policies;
    const limits: SubjectLimit[][] = [];
    for (let at = 0; at < policies.length; at += CONCURRENT_POLICIES_MAX) {
      const some = policies.slice(at, at + CONCURRENT_POLICIES_MAX);
      limits.push(...(await Promise.all(some.map((policy) => readLimit(call, node, policy, param)))));
    }
    const assignment = describeAssignment(visibleAssignment(call, subject, read));
    return uncached(
      call,
      exactJson({ subject: param, ...assignment, limits: limits.flat() } satisfies ResponseBody<"Subject">),
    );
  },
});
