import { expect, it } from "vitest";
import { listPlanSubjects, type PlanListing, type SubjectKeys } from "../../../../src/state-machine/index.ts";
import { WireWriter } from "../../../../src/state-machine/storage/encoding/wire-writer.ts";
import { ASSIGNMENT_ROW } from "../../../../src/state-machine/storage/rules/plan-codec.ts";
import type { Assignment } from "../../../../src/state-machine/storage/rules/plan-types.ts";

const PRO = { plan: "pro" };
const range = (start: string, plans = ["pro"]) => ({ table: "plans", prefix: ":", start, plans }) as const;

/** Returns each page's subjects, and its cursor after a ">". */
function listPages(assignments: Record<string, Assignment>, options: Partial<PlanListing> = {}): string[] {
  const keys = Object.keys(assignments).map((subject) => `:${subject}`);
  const source: SubjectKeys = {
    notices: () => [],
    page: (_, prefix, from) => keys.filter((key) => key.startsWith(prefix) && key >= from).slice(0, 2),
    assignment(_, id) {
      const out = new WireWriter();
      out.value(ASSIGNMENT_ROW.encode(assignments[id.slice(1)] ?? {}));
      return out.takeShared(64);
    },
  };
  const listing = { time: 5, ranges: [range("")], seesAll: true, limit: 9, examinedMax: 9, ...options };
  const pages: string[] = [];
  let after: string | undefined;
  do {
    const { subjects, last } = listPlanSubjects({ kind: "subjects", ...PRO, ...listing, after }, source);
    pages.push(subjects.join() + (last === undefined ? "" : `>${last}`));
    after = last;
  } while (after !== undefined);
  return pages;
}

it("lists a subject under its next plan once the time of the scheduled plan change has come, even before the change is stored", () => {
  const change = (plan: string, next: string, from: number) => ({ plan, next: { plan: next, from } });
  const [a, b] = [change("free", "pro", 5), change("free", "pro", 6)];
  expect(listPages({ a, b, c: change("pro", "free", 5), d: change("pro", "free", 6) })).toEqual(["a,d"]);
});

it("ends a page of a plan's subjects at the page size, or after examining a bounded number of subjects", () => {
  const assignments = { "": PRO, a: PRO, b: { plan: "free" }, c: { zone: "UTC" }, d: PRO };
  expect(listPages(assignments, { limit: 1 })).toEqual([">", "a>a", "d"]);
  expect(listPages(assignments, { examinedMax: 2 })).toEqual([",a>a", ">c", "d"]);
});

it("a page cursor in the listing of a plan's subjects skips the subjects that the caller has no permission to see", () => {
  const assignments = { a: { plan: "hidden" }, b: {}, c: { plan: "free" }, d: PRO };
  const ranges = [range("", ["free", "pro"])];
  expect(listPages(assignments, { ranges, seesAll: false, examinedMax: 1 })).toEqual([">c", "d"]);
});

it("lists each subject of a plan once, even if the prefixes that the caller may read overlap", () => {
  const assignments = Object.fromEntries(["a", "ab", "abc", "b", "c", "cd", "d"].map((name) => [name, PRO]));
  const ranges = ["c:", "ab", "a", "d:"].map((start) => range(start));
  expect(listPages(assignments, { ranges, seesAll: false, limit: 2 })).toEqual(["a,ab>ab", "abc,c>c", "d"]);
});
