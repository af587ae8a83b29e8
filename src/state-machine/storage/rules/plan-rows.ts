/**
 * Plans, which are all in memory from their first use, and the assignments of subjects. See rules/plan-codec.ts.
 *
 *     plan  [id, limits, subjects]
 */

import { compareKeys } from "../../keys.ts";
import * as wire from "../encoding/wire.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";
import { ASSIGNMENT_ROW, decodePlanLimits, encodePlanLimits } from "./plan-codec.ts";
import {
  type Assignment,
  assignmentAt,
  PLANS_MAX,
  type Plan,
  type PlanLimit,
  type StoredAssignment,
} from "./plan-types.ts";
import type { Policy } from "./types.ts";

export const PLANS: PackedTable<PlanRows> = packedTable(
  "plans",
  "plan",
  (table, stored) => new PlanRows(table, stored),
  5,
);

const PLAN_SET = "plans";
const SUBJECT_SET = "subjects";
/** Begins the ID of an assignment, because a subject can be empty and an ID cannot. */
const SUBJECT_MARK = ":";

/** Every check of a policy that a plan names needs its subject's plan. A full cache is emptied. */
const CACHE_BYTES_MAX = 8_388_608;
const CACHED_SUBJECT_BYTES = 60;

export class PlanRows extends PackedRows {
  #plans: Map<string, Plan> | undefined;
  /** The name of the plan, or "", for subjects without a scheduled change. */
  readonly #cache = new Map<string, string>();
  #cacheBytes = 0;

  plan(name: string | undefined): Plan | undefined {
    return name === undefined ? undefined : this.#loaded().get(name);
  }

  withId(id: number | bigint | undefined): Plan | undefined {
    for (const plan of this.#loaded().values()) if (plan.id === Number(id)) return plan;
    return undefined;
  }

  plans(): Plan[] {
    return [...this.#loaded().values()].sort((a, b) => compareKeys(a.name, b.name));
  }

  /** Returns the row as stored. Use `assignmentAt` to apply a scheduled change that is due. */
  assignment(subject: string): StoredAssignment {
    return ASSIGNMENT_ROW.decode(this.fields(SUBJECT_SET, SUBJECT_MARK + subject) ?? []);
  }

  scheduled(subject: string): Assignment["next"] {
    return this.#cache.has(subject) ? undefined : this.assignment(subject).next;
  }

  /** The limit that the subject's plan has for a policy. @param time - decides whether a scheduled change is due. */
  limit(policy: Policy, subject: string, time: number): PlanLimit | undefined {
    if (!policy.plans) return undefined;
    return this.plan(this.#cache.get(subject) ?? this.#readPlanName(subject, time))?.limits.get(policy.name);
  }

  /** @param plan - undefined deletes the plan. */
  putPlan(totals: Digest, name: string, plan: Plan | undefined): void {
    if (plan === undefined) this.#loaded().delete(name);
    else this.#loaded().set(name, plan);
    this.replace(totals, PLAN_SET, name, plan && [plan.id, encodePlanLimits(plan.limits), plan.subjects]);
  }

  putAssignment(totals: Digest, subject: string, assignment: StoredAssignment): void {
    const { plan, next, zone, anchor, newPeriod } = assignment;
    const isEmpty = (plan ?? next ?? zone ?? anchor ?? newPeriod) === undefined;
    this.#cache.delete(subject);
    this.replace(
      totals,
      SUBJECT_SET,
      SUBJECT_MARK + subject,
      isEmpty ? undefined : ASSIGNMENT_ROW.encode(assignment),
    );
  }

  #readPlanName(subject: string, time: number): string | undefined {
    const assignment = this.assignment(subject);
    if (assignment.next !== undefined) return assignmentAt(assignment, time).plan;
    if (this.#cacheBytes > CACHE_BYTES_MAX) {
      this.#cache.clear();
      this.#cacheBytes = 0;
    }
    // Caching the plan's own string saves one copy of the name for each subject.
    this.#cache.set(subject, this.plan(assignment.plan)?.name ?? "");
    this.#cacheBytes += CACHED_SUBJECT_BYTES + subject.length;
    return assignment.plan;
  }

  #loaded(): Map<string, Plan> {
    this.#plans ??= new Map(
      this.page(PLAN_SET, "", PLANS_MAX).map(({ id, values }) => [id, decodePlan(id, values)]),
    );
    return this.#plans;
  }
}

function decodePlan(name: string, [bytes]: [Uint8Array]): Plan {
  const [id, limits, subjects] = wire.unpackArray(bytes);
  return {
    name,
    id: wire.decodeCount(id),
    limits: decodePlanLimits(limits),
    subjects: wire.decodeCount(subjects),
  };
}
