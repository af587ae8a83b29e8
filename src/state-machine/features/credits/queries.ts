/** Reads of grants and notices, and the dry run of a void. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, Outcome } from "../../types.ts";
import { readView } from "../billing/queries.ts";
import { isLive, OpenAccount } from "../books/account.ts";
import { readNotice } from "../books/notices.ts";
import type { Grant, Notice } from "../books/types.ts";
import { decideVoid, type PutGrant } from "./grant-changes.ts";
import { toGrantOutcome } from "./operations.ts";

export type CreditQuery =
  /** With `page`, reads all grants by ID. Otherwise reads the live ones, in the order in which they are spent. */
  | {
      readonly kind: "grants";
      readonly policy: string;
      readonly subject: string;
      readonly page?: { readonly after: string; readonly limit: number };
    }
  | { readonly kind: "void"; readonly operation: PutGrant }
  | { readonly kind: "notices"; readonly after: number; readonly limit: number };

export type CreditAnswer =
  | { readonly kind: "void"; readonly outcome: Outcome }
  /** `grants` is undefined if there is no such policy. */
  | { readonly kind: "grants"; readonly grants: readonly Grant[] | undefined; readonly time: number }
  | {
      readonly kind: "notices";
      readonly notices: readonly (Notice & { readonly serial: number })[];
      /** The notices up to this serial are gone. */
      readonly removed: number;
      readonly latest: number;
    };

type Query<Kind> = AsEntry & Extract<CreditQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<CreditAnswer, { readonly kind: Kind }>;

export function readGrants(workingSet: WorkingSet, query: Query<"grants">, time: number): Answer<"grants"> {
  const { kind, subject, page } = query;
  const policy = workingSet.rows(RULES).policy(query.policy);
  const account = policy && new OpenAccount(workingSet.rows(PERIODS), { policy, subject });
  const grants = page
    ? account?.page(page.after, page.limit)
    : account?.grants.filter((grant) => isLive(grant, time));
  return { kind, grants, time };
}

export function previewVoid(workingSet: WorkingSet, query: Query<"void">, time: number): Answer<"void"> {
  const decision = decideVoid(workingSet, readView(workingSet, query, time), query.operation);
  return { kind: query.kind, outcome: toGrantOutcome(decision) };
}

export function readNotices(
  workingSet: WorkingSet,
  { kind, after, limit }: Query<"notices">,
): Answer<"notices"> {
  const { notices: latest = 0, noticesRemoved: removed = 0 } = workingSet.totals();
  const first = Math.max(after, removed) + 1;
  const notices = Array.from({ length: Math.min(limit, latest + 1 - first) }, (_, at) => ({
    serial: first + at,
    ...readNotice(workingSet.rows(PERIODS), first + at),
  }));
  return { kind, notices, removed, latest };
}
