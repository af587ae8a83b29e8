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
import { IDEMPOTENT } from "../request/parameters.ts";
import { choice, query } from "../request/query.ts";
import { describeSettings } from "../request/rules.ts";
import type { ParsedRequest, RouteServices } from "../route.ts";
import { requireLimiter } from "./check-limits.ts";
import { LINEARIZABLE, READ_ERRORS, readAsCaller } from "./read.ts";
import { exactJson } from "./response-bodies.ts";
import { performWrite, toCommand, writeHeaders } from "./write.ts";

export const RULE_ERRORS: readonly ErrorCode[] = [...READ_ERRORS, "UPGRADE_PENDING"];

const DRY_RUN = query({
  dryRun: choice(["true", "false"])
    .optional()
    .meta({ description: "With `true`, respond as usual, but change nothing." }),
});

/** The part of a route's declaration that `changeRule` relies on. */
export const RULE_CHANGE = { permission: "policies", query: DRY_RUN, headers: IDEMPOTENT } as const;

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
  purpose: "change" | "inspect",
): Promise<SubjectRules & { readonly policies: number; readonly time: number }> {
  await requireLimiter(service);
  const start = wanted.subject === undefined ? `${wanted.policy}:` : `${wanted.policy}:${wanted.subject}:`;
  const need: Need = purpose === "change" ? { permission: "policies", start } : inspectionNeed(call, start);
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
  readonly operation: PutPolicy | PutOverride;
  /** The settings that the route has read, and why the state machine would refuse to change them. */
  readonly before: object | undefined;
  readonly conflict?: { readonly code: ErrorCode; readonly detail: string } | undefined;
  /** The response, without `changed`. */
  readonly body?: object;
}

export function changeRule(
  {
    call,
    query,
    headers,
  }: ParsedRequest<unknown, { dryRun?: unknown }, IdempotencyToken | undefined, unknown>,
  { operation, before, conflict, body }: RuleChange,
  node: RouteServices,
): Response | Promise<Response> {
  const [old, wanted] = [before, operation.settings].map((one) => one && exactJson(describeSettings(one)));
  const done = (_: Call, outcome: { readonly replayed: boolean }): Response =>
    new Response(exactJson({ ...body, changed: old !== wanted }), { headers: writeHeaders(call, outcome) });
  const command = toCommand(operation, headers);
  if (query.dryRun !== "true")
    return performWrite({ call, command, responder: { positions: false, done } }, node);
  if (conflict !== undefined) throw new ProblemError(conflict.code, conflict.detail);
  return done(call, { replayed: false });
}
