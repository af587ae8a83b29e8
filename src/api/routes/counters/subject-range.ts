/** The range of a history whose key is `POLICY:SUBJECT`. The policy decides its periods, and not the request's `zone` and `anchor`. */

import { defined } from "../../../base/index.ts";
import {
  findSubjectPeriod,
  listUsedPeriods,
  type NodeService,
  subjectSchedule,
} from "../../../node/service/index.ts";
import { type Override, POLICY_NAME, type Policy, parsePeriodZone } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { findSpan, listPeriods, type RangeQuery } from "../../request/period-range.ts";
import { readState } from "../../steps/read.ts";
import type { PeriodRange } from "../../steps/response-bodies.ts";
import { runReads } from "../../steps/run-steps.ts";

export interface PolicySubject {
  readonly policy: Policy;
  /** Escaped. */
  readonly subject: string;
  readonly override: Override | undefined;
}

/** Returns undefined unless the key is `POLICY:SUBJECT` of a policy with periods. The read is stale, so it must follow the request's first. */
export async function findPolicySubject(
  service: NodeService,
  key: string,
): Promise<PolicySubject | undefined> {
  const [name = "", subject, ...rest] = key.split(":");
  if (subject === undefined || rest.length > 0 || !POLICY_NAME.test(name)) return undefined;
  const read = await readState(
    service,
    { kind: "rules", subjects: [{ policy: name, subject }] },
    { consistency: "stale" },
  );
  const { policy, override } = read.answer.rules[0] ?? {};
  return policy?.settings.unit === undefined ? undefined : { policy, subject, override };
}

/** `query.per` must be the policy's. Dates are in the subject's time zone, unless the query has another. */
export async function findSubjectRange(
  call: Call,
  service: NodeService,
  owner: PolicySubject,
  query: RangeQuery,
): Promise<PeriodRange> {
  const schedule = defined(subjectSchedule(owner.policy, owner.override), "history: the policy has periods");
  const { per } = defined(schedule.calendars.at(-1), "history: a schedule has a calendar");
  const span = await findSpan(service, { ...query, zone: query.zone ?? parsePeriodZone(per) });
  const used = await runReads(call, service, listUsedPeriods(owner, query.per, span));
  return await listPeriods(span, (time) => findSubjectPeriod(schedule, used, time));
}
