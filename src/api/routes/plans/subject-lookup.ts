/** The routes that find a subject and its refusals. */

import { z } from "zod";
import { KEY_BYTES_MAX, networkOf, PAGE_MAX, withoutPort } from "../../../base/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import {
  describeSubject,
  escapeSubject,
  type NodeService,
  nodeId,
  type RefusalQuery,
} from "../../../node/service/index.ts";
import { type PlanListing, subjectRanges, withNetwork } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { LOGGED_SUBJECTS_MAX, SUBJECT_REFUSALS_MAX } from "../../metrics/refusal-log.ts";
import { pageCursor } from "../../request/cursor.ts";
import { limitedText, query, wholeNumber } from "../../request/query.ts";
import { policyName, SUBJECT_ALONE } from "../../request/rules.ts";
import { route } from "../../route.ts";
import { LINEARIZABLE, READ_ERRORS, readAsCaller, readState } from "../../steps/read.ts";
import { exactJson, formatTimestamp } from "../../steps/response-bodies.ts";
import { listingNeeds, mayInspect } from "../../steps/rules.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";

const FOUND_MAX = 20;
/** A subject counts once for each policy and table that has it. */
const EXAMINED_MAX = 1_000_000;
const PAGE_DEFAULT = 100;
const PAGE_EXAMINED_MAX = 20_000;
const REFUSALS_MAX = 100;

const asCaller = (call: Call) => ({ ...LINEARIZABLE, needs: () => listingNeeds(call) });

function visiblePrefixes(call: Call): string[] {
  return mayInspect(call, "") ? [""] : [...new Set(listingNeeds(call).flatMap(({ start }) => start ?? []))];
}

async function collectRefusals(call: Call, service: NodeService, wanted: RefusalQuery["wanted"]) {
  const ids = (await service.members()).map(({ id }) => id);
  const request = { prefixes: visiblePrefixes(call), wanted };
  const reports = await Promise.all(ids.map((id) => service.memberRefusalLogs(nodeId(id), request)));
  const threads = reports.flatMap((report) => (report.kind === "failed" ? [] : report.threads));
  const missing = ids.filter((_, at) => reports[at]?.kind === "failed");
  return { threads, logs: threads.flatMap(({ logs }) => logs), missing };
}

function decodeCursor(cursor: string, plan: string): string {
  const [own, after] = pageCursor.decode(cursor);
  if (own === plan && after !== undefined) return after;
  throw new ProblemError("INVALID_QUERY", "cursor must be the `next` of a page of this plan's subjects");
}

async function listByPlan(
  call: Call,
  service: NodeService,
  wanted: Omit<PlanListing, "kind" | "seesAll" | "examinedMax">,
): Promise<Response> {
  const { plan } = wanted;
  const ranges = wanted.ranges.filter(({ plans }) => plans?.includes(plan));
  if (ranges.length === 0) throw new ProblemError("PLAN_NOT_FOUND", `There is no plan ${plan}.`);
  const seesAll = mayInspect(call, "");
  const scan = { kind: "subjects", ...wanted, ranges, seesAll, examinedMax: PAGE_EXAMINED_MAX } as const;
  const { subjects, more, last } = (await readAsCaller(call, service, scan, asCaller(call))).answer;
  const next = last === undefined ? undefined : pageCursor.encode([plan, last]);
  return uncached(call, JSON.stringify({ subjects: subjects.map(describeSubject), more, next }));
}

/** Returns the escaped subjects that contain `text`. Those that begin with it come first. */
async function searchNames(
  call: Call,
  service: NodeService,
  text: string,
  ranges: ReturnType<typeof subjectRanges>,
): Promise<{ readonly names: readonly string[]; readonly more: boolean }> {
  const scan = { kind: "subjects", text, ranges, limit: FOUND_MAX, examinedMax: EXAMINED_MAX } as const;
  const [{ answer }, { logs }] = await Promise.all([
    readAsCaller(call, service, scan, asCaller(call)),
    collectRefusals(call, service, text),
  ]);
  const names = [...answer.subjects, ...logs.map(({ subject }) => subject)];
  names.sort((a, b) => Number(b.startsWith(text)) - Number(a.startsWith(text)) || (a < b ? -1 : 1));
  return { names, more: answer.more };
}

export const findSubjects = route({
  method: "GET",
  path: "/v1/subjects",
  permission: "rules",
  shed: "never",
  id: "findSubjects",
  tag: "Limiting",
  summary: "Find subjects by a part of their name, or by their plan",
  description:
    `Returns up to ${FOUND_MAX} subjects that have a plan, an override, a grant, a budget, stored usage or a recent refusal in a ` +
    "policy for which the caller's permissions cover `POLICY:SUBJECT:`. The search stops after a million names, " +
    "but first reads those that begin with exactly the text. An IPv6 address also finds its /64 network.\n\n" +
    "With `plan`, lists the subjects that have the plan now, in the order of their escaped names. Continue until a page " +
    "has no `next`, even after a short or empty page.",
  help: "?search=acm or ?plan=pro; GET /v1/subjects/{subject}/refusals lists recent refusals",
  query: query({
    search: limitedText(KEY_BYTES_MAX)
      .optional()
      .meta({ example: "acm", description: "A part of the name, in any case." }),
    plan: policyName.optional().meta({ description: "Instead of `search`: the name of a plan." }),
    limit: wholeNumber(1, PAGE_MAX)
      .optional()
      .meta({
        description: `With \`plan\`: the maximum number of subjects to return, by default ${PAGE_DEFAULT}.`,
      }),
    cursor: z
      .string()
      .optional()
      .meta({ description: "With `plan`: the `next` value of the previous page." }),
  }),
  responses: {
    200: {
      description: "The subjects.",
      content: jsonContent("FoundSubjects", { one: { subjects: [{ subject: "acme" }], more: false } }),
    },
  },
  errors: [...READ_ERRORS, "QUERY_TOO_LARGE", "PLAN_NOT_FOUND"],
  curl: { target: "/v1/subjects?search=acm" },
  async handle({ call, query: { search = "", plan, limit, cursor } }, { service }) {
    if (plan === undefined ? (limit ?? cursor) !== undefined : search !== "")
      throw new ProblemError("INVALID_QUERY", "give either search, or plan with its limit and cursor");
    const { policies } = (await readAsCaller(call, service, { kind: "policies" }, asCaller(call))).answer;
    const { plans, time } = (await readState(service, { kind: "plans" }, LINEARIZABLE)).answer;
    const ranges = subjectRanges(policies, plans, visiblePrefixes(call));
    if (plan !== undefined) {
      const after = cursor === undefined ? undefined : decodeCursor(cursor, plan);
      return listByPlan(call, service, { plan, time, ranges, after, limit: limit ?? PAGE_DEFAULT });
    }
    const texts = [...new Set([search, networkOf(withoutPort(search))])].map(escapeSubject);
    const results = await Promise.all(texts.map((text) => searchNames(call, service, text, ranges)));
    const found = [...new Set(results.flatMap(({ names }) => names))];
    const more = results.some((result) => result.more) || found.length > FOUND_MAX;
    return uncached(call, JSON.stringify({ subjects: found.slice(0, FOUND_MAX).map(describeSubject), more }));
  },
});

const AT = "2026-12-24T08:00:00.000Z";
const EXAMPLE = { policy: "tokens", at: AT, calls: 10, cost: 3_000, limit: 10_000, remaining: 2_400 };

export const listRefusals = route({
  method: "GET",
  path: "/v1/subjects/:subject/refusals",
  permission: "rules",
  shed: "never",
  id: "listRefusals",
  tag: "Limiting",
  summary: "List the recent refusals of a subject",
  description:
    `Collects up to ${REFUSALS_MAX} entries from the memory of all members, for the policies in which the caller's ` +
    `permissions cover \`POLICY:SUBJECT:\`. Each HTTP thread keeps ${SUBJECT_REFUSALS_MAX} entries for each of ` +
    `${LOGGED_SUBJECTS_MAX} pairs of a policy and a subject, until its node restarts. Dry runs, and calls that a ` +
    "client refuses without a request, are not listed.",
  help: false,
  param: SUBJECT_ALONE,
  responses: {
    200: {
      description: "The refusals.",
      content: jsonContent("SubjectRefusals", {
        one: {
          refusals: [{ ...EXAMPLE, cause: "allowance" }],
          since: "2026-12-01T09:30:00.000Z",
          missing: [],
        },
      }),
    },
  },
  errors: READ_ERRORS,
  curl: { target: "/v1/subjects/acme/refusals" },
  async handle({ call, param }, { service }) {
    const given = { subject: escapeSubject(param) };
    const { policies } = (await readAsCaller(call, service, { kind: "policies" }, asCaller(call))).answer;
    const counted = new Map(
      policies.map(({ name, settings }) => [name, withNetwork(settings, given).subject]),
    );
    const { threads, logs, missing } = await collectRefusals(call, service, [
      ...new Set([given.subject, ...counted.values()]),
    ]);
    const own = logs.filter(({ policy, subject }) => subject === (counted.get(policy) ?? given.subject));
    const all = own
      .flatMap(({ policy, refusals }) => refusals.map((one) => ({ policy, ...one })))
      .sort((a, b) => b.at - a.at);
    const since = Math.max(all[REFUSALS_MAX]?.at ?? 0, ...[...threads, ...own].map((part) => part.since));
    const refusals = all
      .slice(0, REFUSALS_MAX)
      .map(({ policy, at, calls, cost, limit, remaining, cause, budget }) => {
        const amounts = { cost: BigInt(cost), limit: BigInt(limit), remaining: BigInt(remaining) };
        return { policy, at: formatTimestamp(at), calls, ...amounts, cause, budget };
      });
    const body = { refusals, since: formatTimestamp(since || Date.now()), missing };
    return uncached(call, exactJson(body satisfies ResponseBody<"SubjectRefusals">));
  },
});
