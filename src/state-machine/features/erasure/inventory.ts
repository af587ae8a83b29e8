/** Lists what is stored about a subject, by ranges of keys. It runs as a scan, so it sees every applied write and delays none. */

import { ASSIGNMENT_SET, budgetId, grantId, subjectChanges } from "../../storage/period-rows/row-ids.ts";
import { withNetwork } from "../../storage/rules/ip-subjects.ts";
import { lineageSet } from "../../storage/rules/past.ts";
import type { SubjectKeys, SubjectRange } from "../../storage/rules/subject-search.ts";
import type { Policy } from "../../storage/rules/types.ts";
import { EVENTS_TIMER } from "../../storage/working-set/event-timers.ts";
import { decodeNotice } from "../books/notices.ts";
import { PERIOD_TIMER } from "../books/period-writes.ts";
import { stateKey } from "../limiter/meters.ts";
import type { SubjectPart } from "./step.ts";

export interface InventoryQuery {
  readonly kind: "inventory";
  /** Escaped. In a policy for IP addresses, an IPv6 address selects its network. */
  readonly subject: string;
  /** The live and the deleted policies. */
  readonly policies: readonly Policy[];
  /** The most items in one list of a part. */
  readonly limit: number;
}

export interface Inventory {
  readonly kind: "inventory";
  /** Only the parts that have data. Plans come last, because periods derive their allowances from them. */
  readonly parts: readonly (SubjectPart & { readonly grants: number; readonly budgets?: number })[];
  /** The number of the subject's notices, including those beyond the limit. */
  readonly notices: number;
  /** Whether the subject has or has had a plan. */
  readonly hasPlans: boolean;
}

type Place = Pick<SubjectRange, "table" | "set">;

const NO_ITEMS = { counters: [], states: [], sets: [], notices: [], grants: 0 } as const;

export function readInventory(
  { kind, subject: given, policies, limit }: InventoryQuery,
  source: SubjectKeys,
): Inventory {
  const keys = new KeyLists(source, limit);
  const owners = new Map<
    string,
    { readonly policy: string; readonly subject: string; readonly lineages: string[] }
  >();
  for (const policy of policies) {
    const { subject } = withNetwork(policy.settings, { subject: given });
    const empty = { policy: policy.name, subject, lineages: [] };
    owners.getOrInsert(`${policy.name}:${subject}`, empty).lineages.push(lineageSet(policy));
  }
  const subjects = [...new Set([given, ...[...owners.values()].map(({ subject }) => subject)])];
  const notices = subjects.flatMap((subject) => findNotices(source, subject));
  const parts: Inventory["parts"][number][] = [];
  let noticeCount = 0;
  for (const { policy, subject, lineages } of owners.values()) {
    const serials = notices.flatMap((one) =>
      one.policy === policy && one.subject === subject ? one.serial : [],
    );
    const items = { ...listItems(keys, policy, subject), notices: serials.slice(0, limit) };
    const hasRows = (set: string): boolean =>
      keys.list({ table: "periods", set }, `${subject}:`, 1).length > 0 ||
      keys.has({ table: "rules", set }, `:${subject}`);
    const count = (prefix: string): number =>
      Math.min(limit, lineages.flatMap((set) => keys.list({ table: "periods", set }, prefix)).length);
    const budgets = count(budgetId(subject, ""));
    if (Object.values(items).every(({ length }) => length === 0) && budgets === 0 && !lineages.some(hasRows))
      continue;
    parts.push({
      policy,
      subject,
      ...items,
      grants: count(grantId(subject, "")),
      ...(budgets > 0 && { budgets }),
    });
    noticeCount += serials.length;
  }
  let hasPlans = false;
  for (const subject of subjects) {
    const hasHistory = keys.list({ table: "periods", set: ASSIGNMENT_SET }, `${subject}:`, 1).length > 0;
    const hasPlan = hasHistory || keys.has({ table: "plans", set: "subjects" }, `:${subject}`);
    const hasChanges = keys.list({ table: "periods", set: subjectChanges(subject) }, "", 1).length > 0;
    hasPlans ||= hasPlan;
    // The steps in the policies add records that name the subject, and only this part removes them.
    if (hasPlan || hasChanges || parts.some((part) => part.subject === subject))
      parts.push({ policy: undefined, subject, ...NO_ITEMS });
  }
  return { kind, parts, notices: noticeCount, hasPlans };
}

/** A policy that replaces a deleted one without `adopt` leaves timers and sets of the earlier lineage, which no policy names. */
function listItems(
  keys: KeyLists,
  policy: string,
  subject: string,
): Pick<SubjectPart, "counters" | "states" | "sets"> {
  const base = `${policy}:${subject}`;
  const inLineages = (table: Place["table"], prefix: string): string[] =>
    keys.lineages(table, prefix).map((lineage) => `${lineage}:${subject}:`);
  const timers = inLineages("limit_states", `${PERIOD_TIMER}${policy}:`);
  return {
    counters: keys.list({ table: "counters" }, `${base}:`),
    states: keys.listAll("limit_states", [
      stateKey(base, ""),
      `${base}:`,
      `${EVENTS_TIMER}${base}:`,
      ...timers,
    ]),
    sets: keys.listAll("periods", inLineages("periods", `${policy}:`)),
  };
}

function findNotices(
  source: SubjectKeys,
  wanted: string,
): { serial: number; policy: string; subject: string }[] {
  return source.notices(wanted).flatMap(([id, bytes]) => {
    const { policy, subject } = decodeNotice(bytes);
    return subject === wanted ? { serial: Number(id), policy, subject } : [];
  });
}

class KeyLists {
  readonly #source: SubjectKeys;
  readonly #limit: number;

  constructor(source: SubjectKeys, limit: number) {
    this.#source = source;
    this.#limit = limit;
  }

  has(place: Place, key: string): boolean {
    return this.#first(place, key, key) === key;
  }

  /** The first distinct keys that begin with `prefix`. */
  list(place: Place, prefix: string, limit: number = this.#limit): string[] {
    const keys: string[] = [];
    for (let key = this.#first(place, prefix, prefix); key !== undefined && keys.push(key) < limit;)
      key = this.#first(place, prefix, `${key}\0`);
    return keys;
  }

  listAll(table: Place["table"], prefixes: readonly string[]): string[] {
    return prefixes.flatMap((prefix) => this.list({ table }, prefix)).slice(0, this.#limit);
  }

  /** Each distinct `POLICY:LINEAGE` at the start of the keys that begin with `prefix`. */
  lineages(table: Place["table"], prefix: string): string[] {
    const found = new Set<string>();
    for (let key = this.#first({ table }, prefix, prefix); key !== undefined;) {
      const lineage = key.split(":", 2).join(":");
      found.add(lineage);
      // ";" follows ":". Lineage 120 sorts between the key `POLICY:12` and the keys that begin with `POLICY:12:`.
      key = this.#first({ table }, prefix, lineage + (key === lineage ? "\0" : ";"));
    }
    return [...found];
  }

  #first(place: Place, prefix: string, from: string): string | undefined {
    return this.#source.page(place, prefix, from)[0];
  }
}
