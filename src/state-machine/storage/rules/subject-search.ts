/** Finds subjects by a part of their name. No table lists the subjects, so a search reads the keys of each table that names them. */

import { unpackArray } from "../encoding/wire.ts";
import { BUDGET_PREFIX, lineageSet } from "./past.ts";
import { ASSIGNMENT_ROW } from "./plan-codec.ts";
import type { Plan } from "./plan-types.ts";
import type { Policy } from "./types.ts";

/** Keys that consist of `prefix`, a subject, and perhaps a suffix. With `set`, the IDs of that set. */
export interface SubjectRange {
  readonly table: "plans" | "rules" | "limit_states" | "counters" | "periods";
  readonly set?: string;
  readonly prefix: string;
  /** The caller may see a subject if `SUBJECT:` begins with this text, and if the subject has one of `plans`. */
  readonly start: string;
  readonly plans?: readonly string[];
}

export interface SubjectSearch {
  readonly kind: "subjects";
  /** Escaped like a subject. */
  readonly text: string;
  readonly ranges: readonly SubjectRange[];
  readonly limit: number;
  readonly examinedMax: number;
}

export interface FoundSubjects {
  readonly kind: "subjects";
  readonly subjects: readonly string[];
  /** Whether the search has stopped at one of its limits. */
  readonly more: boolean;
  /** If a list has more: the position after which its next page begins. */
  readonly last?: string;
}

export interface SubjectKeys {
  /** The first few keys from `from` on that begin with `prefix`. */
  page(range: Pick<SubjectRange, "table" | "set">, prefix: string, from: string): readonly string[];
  assignment(range: SubjectRange, id: string): Uint8Array;
  /** At least the notices about this subject. */
  notices(subject: string): readonly (readonly [id: string, bytes: Uint8Array])[];
}

const SUBJECT_END = /[:\p{Cc}]|$/u;

/** Ignores case. Both texts are escaped in the format that `unescape` reads. */
export function subjectMatcher(text: string): (subject: string) => boolean {
  const fold = (escaped: string): string =>
    (escaped.includes("%") ? unescape(escaped) : escaped).toLowerCase();
  const wanted = fold(text);
  return (subject) => fold(subject).includes(wanted);
}

/** The ranges that a caller with these key prefixes may see. Plans come first, because they have one row for each subject. */
export function subjectRanges(
  policies: readonly Policy[],
  plans: readonly Plan[],
  prefixes: readonly string[],
): SubjectRange[] {
  const planned = new Map<string, Set<string>>();
  const ranges = policies.flatMap((policy) => {
    const prefix = `${policy.name}:`;
    const set = lineageSet(policy);
    const own = prefixes.some((one) => prefix.startsWith(one))
      ? [prefix]
      : prefixes.filter((one) => one.startsWith(prefix));
    return own.flatMap((one): SubjectRange[] => {
      const start = one.slice(prefix.length);
      for (const { name, limits } of plans)
        if (limits.has(policy.name)) planned.getOrInsert(start, new Set()).add(name);
      return [
        { table: "rules", set, prefix: ":", start },
        { table: "limit_states", prefix, start },
        { table: "counters", prefix, start },
        ...(policy.hasGrants ? [{ table: "periods", set, prefix: "", start } as const] : []),
        ...(policy.hasBudgets ? [{ table: "periods", set, prefix: BUDGET_PREFIX, start } as const] : []),
      ];
    });
  });
  const assigned = { table: "plans", set: "subjects", prefix: ":" } as const;
  return [...[...planned].map(([start, names]) => ({ ...assigned, start, plans: [...names] })), ...ranges];
}

/** Names that begin with the text are read first and by index, so a search finds them however many subjects there are. */
export function searchSubjects(
  { kind, text, ranges, limit, examinedMax }: SubjectSearch,
  source: SubjectKeys,
): FoundSubjects {
  const matches = subjectMatcher(text);
  const found = new Set<string>();
  let examined = 0;
  for (const beginning of new Set([`${text}:`, text, ""]))
    for (const range of ranges)
      for (const subject of readSubjects(source, range, beginning)) {
        if (subject !== "" && matches(subject) && isVisible(source, range, subject)) found.add(subject);
        if (found.size > limit || ++examined > examinedMax) return { kind, subjects: [...found], more: true };
      }
  return { kind, subjects: [...found], more: false };
}

function* readSubjects(source: SubjectKeys, range: SubjectRange, beginning: string): Iterable<string> {
  const [allowed = ""] = range.start.split(":");
  const prefix = range.prefix + (beginning.startsWith(allowed) ? beginning : allowed);
  let from = prefix;
  for (
    let keys = source.page(range, prefix, from);
    keys.length > 0;
    keys = source.page(range, prefix, from)
  ) {
    let previous: string | undefined;
    for (const key of keys) {
      if (previous !== undefined && key.startsWith(previous)) continue;
      const end = range.prefix.length + key.slice(range.prefix.length).search(SUBJECT_END);
      previous = key[end] === ":" ? key.slice(0, end + 1) : undefined;
      // ";" follows ":", so the next page skips the subject's other periods.
      from = previous === undefined ? `${key}\0` : `${key.slice(0, end)};`;
      // A plain counter `POLICY:NAME` belongs to no subject.
      yield range.table === "counters" && previous === undefined ? "" : key.slice(range.prefix.length, end);
    }
  }
}

function isVisible(source: SubjectKeys, range: SubjectRange, subject: string): boolean {
  if (!`${subject}:`.startsWith(range.start)) return false;
  if (range.plans === undefined) return true;
  const { plan, next } = ASSIGNMENT_ROW.decode(unpackArray(source.assignment(range, range.prefix + subject)));
  return range.plans.some((name) => name === plan || name === next?.plan);
}
