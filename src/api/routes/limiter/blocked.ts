/** Lists the subjects that a policy blocks. Stored rows only suggest them, and a dry run decides. */

import { z } from "zod";
import { LIMITS_MAX, PAGE_MAX } from "../../../base/index.ts";
import { describeSubject } from "../../../node/service/index.ts";
import { availableInQuota, blockPosition, type Policy, type Verdict } from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { pageCursor } from "../../request/cursor.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { POLICY } from "../../request/rules.ts";
import { type RouteServices, route } from "../../route.ts";
import { LINEARIZABLE, readAsCaller, readState } from "../../steps/read.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";
import { RULE_ERRORS, requirePolicy } from "../../steps/rules.ts";
import { dryRun } from "../../steps/subject-usage.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";

const EXAMINED_MAX = 100_000;
/** The dry runs of this many candidates share one read, for which writes wait. */
const READ_CANDIDATES_MAX = 256;
/** A page starts no read later than this after its scan, which can wait 1 s for a flush. A client's attempt times out after 1.5 s. */
const READS_MS_MAX = 300;

type Reason = "override" | "blockFor";

interface PageRequest {
  readonly reason: Reason;
  readonly after: string | undefined;
  readonly limit: number;
}

/** `last` is where the next page with this reason begins. */
async function findCandidates(
  { service }: RouteServices,
  { name: policy, settings }: Policy,
  { reason, after, limit }: PageRequest,
): Promise<{ readonly subjects: readonly string[]; readonly last?: string | undefined }> {
  if (reason === "blockFor") {
    if (settings.blockMs === undefined) return { subjects: [] };
    const scan = { kind: "subjects", blocksOf: policy, after, limit, examinedMax: EXAMINED_MAX } as const;
    return (await readState(service, scan, LINEARIZABLE)).answer;
  }
  const { answer } = await readState(
    service,
    { kind: "overrides", policy, after, limit: PAGE_MAX },
    LINEARIZABLE,
  );
  const { overrides, next } = requirePolicy(answer.page, policy);
  const subjects = overrides.flatMap(({ subject, settings }) => (settings.max === 0n ? [subject] : []));
  return { subjects: subjects.slice(0, limit), last: subjects.length > limit ? subjects[limit - 1] : next };
}

/** Credit, overage and `enforce` can let a subject pass. A limit of 0 also starts a block, which is not its reason. */
function isBlocked(reason: Reason, verdict: Verdict): boolean {
  if (reason === "blockFor") return verdict.blockedUntil !== undefined && verdict.capacity > 0n;
  return verdict.isEnforced && verdict.capacity === 0n && availableInQuota(verdict) <= 0n;
}

async function listBlockedAmong(
  node: RouteServices,
  policy: string,
  reason: Reason,
  candidates: readonly string[],
) {
  const limits = candidates.map((subject) => ({ policy, subject, cost: 0n }));
  const runs = [];
  for (let start = 0; start < limits.length; start += LIMITS_MAX)
    runs.push(dryRun(node, { kind: "limit", limits: limits.slice(start, start + LIMITS_MAX) }));
  const verdicts = (await Promise.all(runs)).flatMap((run) => run.verdicts);
  return verdicts.flatMap((verdict, at) => {
    if (!isBlocked(reason, verdict)) return [];
    const until =
      reason === "blockFor" && verdict.blockedUntil ? formatTimestamp(verdict.blockedUntil) : undefined;
    return { ...describeSubject(candidates[at] ?? ""), reason, until };
  });
}

/** Like {@link findCandidates}, but returns only the blocked subjects, and ends early on a busy node. */
async function readPage(node: RouteServices, policy: Policy, page: PageRequest) {
  const { reason } = page;
  const { subjects: candidates, last } = await findCandidates(node, policy, page);
  const deadlineMs = performance.now() + READS_MS_MAX;
  const subjects = [];
  for (let start = 0; start < candidates.length; start += READ_CANDIDATES_MAX) {
    const previous = candidates[start - 1];
    if (previous !== undefined && performance.now() > deadlineMs)
      return { subjects, last: reason === "blockFor" ? blockPosition(previous) : previous };
    const some = candidates.slice(start, start + READ_CANDIDATES_MAX);
    subjects.push(...(await listBlockedAmong(node, policy.name, reason, some)));
  }
  return { subjects, last };
}

export const listBlocked = route({
  method: "GET",
  path: "/v1/policies/:policy/blocked",
  permission: "customers",
  shed: "first",
  id: "listBlocked",
  tag: "Limiting",
  summary: "List the subjects that a policy blocks",
  description:
    "Lists the subjects that an override of 0 blocks now, and then those that `blockFor` does. Continue until a page " +
    "has no `next`, even after a short or empty page. The permission must cover the prefix `POLICY:`.",
  help: "lists the blocked subjects",
  param: POLICY,
  query: query({
    limit: wholeNumber(1, PAGE_MAX)
      .default(100)
      .meta({ example: 100, description: "The maximum number of subjects to return." }),
    cursor: z.string().optional().meta({ description: "The `next` value of the previous page." }),
  }),
  responses: {
    200: {
      description: "One page of blocked subjects.",
      content: jsonContent("BlockedSubjects", {
        one: {
          subjects: [{ subject: "203.0.113.7", reason: "blockFor", until: "2026-12-24T08:15:00.000Z" }],
        },
      }),
    },
  },
  errors: [...RULE_ERRORS, "POLICY_NOT_FOUND", "POLICY_CHANGED", "QUERY_TOO_LARGE", "CLOCK_SKEW"],
  curl: { target: "/v1/policies/api/blocked" },
  async handle({ call, param: name, query: { limit, cursor } }, node) {
    const read = { ...LINEARIZABLE, needs: () => [{ permission: "customers", start: `${name}:` } as const] };
    const { answer } = await readAsCaller(
      call,
      node.service,
      { kind: "rules", subjects: [{ policy: name }] },
      read,
    );
    const policy = requirePolicy(answer.rules[0]?.policy, name);
    const [reason, after] =
      cursor === undefined ? [policy.overrides > 0 ? "override" : "blockFor"] : pageCursor.decode(cursor);
    if (reason !== "override" && reason !== "blockFor")
      throw new ProblemError("INVALID_QUERY", "cursor must be the `next` of a page of blocked subjects");
    const { subjects, last } = await readPage(node, policy, { reason, after, limit });
    const hasBlocks = reason === "override" && policy.settings.blockMs !== undefined;
    const next = last === undefined ? hasBlocks && ["blockFor"] : [reason, last];
    return uncached(call, JSON.stringify({ subjects, next: next ? pageCursor.encode(next) : undefined }));
  },
});
