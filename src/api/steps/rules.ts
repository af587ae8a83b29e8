/** The steps that the routes of policies and of overrides share. */

import { type Need, unmet } from "../../access/index.ts";
import type { ErrorCode } from "../../base/index.ts";
import {
  type IdempotencyToken,
  NO_POLICY,
  type Policy,
  type PutOverride,
  type PutPolicy,
  type SubjectRules,
} from "../../counter/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { choice, query } from "../request/query.ts";
import type { RouteServices } from "../route.ts";
import { requireLimiter } from "./check-limits.ts";
import { LINEARIZABLE, READ_ERRORS, readAsCaller } from "./read.ts";
import { exactJson } from "./response-bodies.ts";
import { performWrite, toCommand, type WriteResponder, writeHeaders } from "./write.ts";

export const RULE_ERRORS: readonly ErrorCode[] = [...READ_ERRORS, "UPGRADE_PENDING"];

export const DRY_RUN = query({
  dryRun: choice(["true", "false"])
    .optional()
    .meta({ description: "With `true`, respond as usual, but change nothing." }),
});

/** The permission with which the caller may see the rules of keys that begin with `start`. */
export function inspectionNeed({ caller }: Call, start: string): Need {
  const need: Need = { permission: "policies", start };
  const mayChange =
    caller === undefined || "kind" in caller || unmet(caller.permissions, [need]) === undefined;
  return mayChange ? need : { permission: "read", start };
}

/** Whether the caller may see the rules and the usage of keys that begin with `start`. */
export function mayInspect(call: Call, start: string): boolean {
  const { caller } = call;
  if (caller === undefined) return true;
  return !("kind" in caller) && unmet(caller.permissions, [inspectionNeed(call, start)]) === undefined;
}

/** The permissions by which a list is filtered. The read fails if the caller loses one of them meanwhile. */
export function listingNeeds({ caller }: Call): Need[] {
  if (caller === undefined || "kind" in caller) return [];
  return (["read", "policies"] as const).flatMap((permission) =>
    (caller.permissions[permission] ?? []).map((start) => ({ permission, start })),
  );
}

/** Reads a policy, and the override of an escaped subject. */
export async function readRules(
  call: Call,
  { service }: RouteServices,
  wanted: { readonly policy: string; readonly subject?: string },
  need: Need,
): Promise<SubjectRules & { readonly policies: number; readonly time: number }> {
  await requireLimiter(service);
  const read = { ...LINEARIZABLE, needs: () => [need] };
  const { answer } = await readAsCaller(call, service, { kind: "rules", subjects: [wanted] }, read);
  const { rules, policies, time } = answer;
  return { policy: rules[0]?.policy, override: rules[0]?.override, policies, time };
}

/** @throws {ProblemError} POLICY_NOT_FOUND. */
export function requirePolicy<Found = Policy>(found: Found | undefined): Found {
  if (found === undefined) throw new ProblemError(NO_POLICY.code, NO_POLICY.detail);
  return found;
}

interface RuleChange {
  readonly call: Call;
  readonly operation: PutPolicy | PutOverride;
  readonly idempotency: IdempotencyToken | undefined;
  readonly dryRun: "true" | "false" | undefined;
  /** Why the state machine would refuse the change, by the rules that the route has read. */
  readonly conflict?: { readonly code: ErrorCode; readonly detail: string } | undefined;
  readonly body: object;
}

export function changeRule(change: RuleChange, node: RouteServices): Response | Promise<Response> {
  const { call, operation, idempotency, dryRun, conflict, body } = change;
  const done: WriteResponder["done"] = (_, outcome) =>
    new Response(exactJson(body), { headers: writeHeaders(call, outcome) });
  if (dryRun !== "true")
    return performWrite(
      { call, command: toCommand(operation, idempotency), responder: { positions: false, done } },
      node,
    );
  if (conflict !== undefined) throw new ProblemError(conflict.code, conflict.detail);
  return done(call, { kind: "done", results: [], replayed: false }, { index: 0, term: 0 });
}
