import { z } from "zod";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { describeSubject, nodeId, type RefusedSubject } from "../../../node/service/index.ts";
import { INLINE_RULE, rankSubjects, SUBJECT_MINUTES, sumChecks } from "../../metrics/limit-counts.ts";
import { query } from "../../request/query.ts";
import { route } from "../../route.ts";
import { LINEARIZABLE, READ_ERRORS, readAsCaller } from "../../steps/read.ts";
import { listingNeeds, mayInspect } from "../../steps/rules.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";

const LISTED_MAX = 20;

type Activity = ResponseBody<"LimitActivity">;

const EXAMPLE: Activity = {
  policies: [{ policy: "api", allowed: 5_210, refused: 48, exceeded: 0 }],
  subjects: [{ policy: "api", subject: "acme", refused: 131, exceeded: 0 }],
  missing: [],
};

function describeRefused({ policy, subject, ...counts }: RefusedSubject): Activity["subjects"][number] {
  if (policy === INLINE_RULE) return { subject, ...counts };
  return { policy, ...describeSubject(subject), ...counts };
}

export const readLimitActivity = route({
  method: "GET",
  path: "/v1/limit/activity",
  permission: "rules",
  shed: "never",
  id: "readLimitActivity",
  tag: "Limiting",
  summary: "Read the call rates of policies, and the most refused subjects",
  description:
    `Returns each policy's calls in the last minute, and the ${LISTED_MAX} subjects with the most calls over their limit in ` +
    `the last ${SUBJECT_MINUTES} minutes. The counts come from the memory of all reachable members. If hundreds of subjects ` +
    "are refused in one minute, their counts may be too low or missing.\n\n" +
    "The response has only the policies and subjects for whose prefix, `POLICY:` or `POLICY:SUBJECT:`, the caller " +
    "has the `read`, `customers` or `policies` permission.",
  help: "?policy=: the most refused subjects",
  query: query({
    policy: z
      .string()
      .optional()
      .meta({ example: "api", description: "List only the subjects of this policy." }),
  }),
  responses: {
    200: { description: "The recent activity.", content: jsonContent("LimitActivity", { busy: EXAMPLE }) },
  },
  errors: READ_ERRORS,
  curl: { target: "/v1/limit/activity" },
  async handle({ call, query: { policy: wanted } }, { service, metrics }) {
    // The read only confirms the caller's permissions, so that a revoked token sees no subjects.
    const read = { ...LINEARIZABLE, needs: () => listingNeeds(call) };
    await readAsCaller(call, service, { kind: "rules", subjects: [] }, read);
    const others = (await service.members()).filter(({ id }) => id !== service.id);
    const [own, reports] = await Promise.all([
      metrics.limitActivity(),
      Promise.all(others.map(({ id }) => service.memberLimitActivity(nodeId(id)))),
    ]);
    const threads = [
      ...own,
      ...reports.flatMap((report) => (report.kind === "failed" ? [] : report.threads)),
    ];
    const policies = threads
      .flatMap((thread) => thread.policies)
      .filter(({ lastMinute: { allowed, refused, exceeded } }) => allowed + refused + exceeded > 0)
      .filter(({ policy }) => policy === INLINE_RULE || mayInspect(call, `${policy}:`));
    const subjects = threads
      .flatMap((thread) => thread.subjects)
      .filter(({ policy }) => wanted === undefined || policy === wanted)
      .filter(({ policy, subject }) =>
        mayInspect(call, policy === INLINE_RULE ? subject : `${policy}:${subject}:`),
      );
    const activity: Activity = {
      policies: sumChecks(policies.map(({ policy, lastMinute }) => [policy, lastMinute])).map(
        ([policy, counts]) => (policy === INLINE_RULE ? counts : { policy, ...counts }),
      ),
      subjects: rankSubjects(subjects).slice(0, LISTED_MAX).map(describeRefused),
      missing: others.filter((_, at) => reports[at]?.kind === "failed").map(({ id }) => id),
    };
    return uncached(call, JSON.stringify(activity));
  },
});
