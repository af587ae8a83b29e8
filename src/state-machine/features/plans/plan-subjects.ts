/** Lists the subjects of a plan. No index has them, so each page reads a part of all assignments. */

import { compareKeys } from "../../keys.ts";
import { unpackArray } from "../../storage/encoding/wire.ts";
import { ASSIGNMENT_ROW } from "../../storage/rules/plan-codec.ts";
import { assignmentAt } from "../../storage/rules/plan-types.ts";
import type { FoundSubjects, SubjectKeys, SubjectRange } from "../../storage/rules/subject-search.ts";

export interface PlanListing {
  readonly kind: "subjects";
  readonly plan: string;
  /** Decides whether a scheduled change is due. */
  readonly time: number;
  /** The ranges of assignments that the caller may see, and that have the plan. */
  readonly ranges: readonly SubjectRange[];
  readonly seesAll: boolean;
  readonly after: string | undefined;
  readonly limit: number;
  readonly examinedMax: number;
}

/** The cursor names the page's last subject, so a page continues past `examinedMax` to a subject that the caller may see. */
export function listPlanSubjects(listing: PlanListing, source: SubjectKeys): FoundSubjects {
  const { kind, plan, time, ranges, seesAll, limit, examinedMax } = listing;
  const subjects: string[] = [];
  let examined = 0;
  let last: string | undefined;
  for (const [subject, bytes] of readAssignments(listing, source)) {
    if (last !== undefined && (subjects.length === limit || examined >= examinedMax))
      return { kind, subjects, more: true, last };
    examined++;
    const current = assignmentAt(ASSIGNMENT_ROW.decode(unpackArray(bytes)), time).plan ?? "";
    const isVisible =
      seesAll ||
      ranges.some(({ start, plans }) => `${subject}:`.startsWith(start) && plans?.includes(current));
    last = isVisible ? subject : undefined;
    if (isVisible && current === plan) subjects.push(subject);
  }
  return { kind, subjects, more: false };
}

/** Yields each subject once and in order, even if the ranges overlap. */
function* readAssignments(
  { ranges, after }: PlanListing,
  source: SubjectKeys,
): Iterable<[string, Uint8Array]> {
  const firstKey = ({ prefix, start }: SubjectRange): string => prefix + start.split(":")[0];
  let last = after;
  for (const range of ranges.toSorted((a, b) => compareKeys(firstKey(a), firstKey(b)))) {
    const first = firstKey(range);
    for (;;) {
      const next = last === undefined ? first : `${range.prefix}${last}\0`;
      const keys = source.page(range, first, compareKeys(next, first) > 0 ? next : first);
      if (keys.length === 0) break;
      for (const key of keys) {
        last = key.slice(range.prefix.length);
        yield [last, source.assignment(range, key)];
      }
    }
  }
}
