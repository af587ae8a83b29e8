/** Derives the full description of a route, with all its parameters and errors, from its declaration. */

import type { ErrorCode } from "../../base/index.ts";
import type { RoutePermission } from "../http/call.ts";
import type { BodyDescription, Parameter, RouteDeclaration } from "../route.ts";

export interface RouteOperation extends Omit<RouteDeclaration, "body" | "errors"> {
  readonly parameters: readonly Parameter[];
  readonly body: BodyDescription | undefined;
  /** Every error that the route can respond with. */
  readonly errors: readonly ErrorCode[];
}

const PERMISSION_TEXTS: Readonly<Record<RoutePermission, string>> = {
  nothing: "",
  known: "Permission: any token.",
  operator: "Permission: a token with `operate`.",
  read: "Permission: `read`.",
  increment: "Permission: `count`, or `increment` for a small increment.",
  limit: "Permission: `limit` or `count`.",
  calls: "Permission: that of each call's route.",
  rules: "Permission: `read`, `customers` or `policies`.",
  changes: "Permission: `read`, `customers`, `policies` or `operate`.",
  customers: "Permission: `customers` or `policies`.",
  policies: "Permission: `policies`.",
  count: "Permission: `count`.",
  write: "Permission: `write`.",
  operate: "Permission: `operate`.",
};

/** The errors of every route whose method is not GET. */
export const CHANGE_ERRORS: readonly ErrorCode[] = [
  "INVALID_HEADER",
  "FOREIGN_ORIGIN",
  "NOT_LEADER",
  "NO_LEADER",
  "OVERLOADED",
  "SHUTTING_DOWN",
  "STATE_DIVERGED",
  "OUTCOME_UNKNOWN",
];

export function describeRoute(route: RouteDeclaration): RouteOperation {
  return {
    ...route,
    description: `${route.description}\n\n${PERMISSION_TEXTS[route.permission]}`.trim(),
    parameters: listParameters(route),
    body: route.body?.description,
    errors: listErrors(route),
  };
}

function listParameters({ param, query, headers }: RouteDeclaration): readonly Parameter[] {
  const listed: Parameter[] = [];
  for (const { before, ...parameter } of [param, query, headers].flatMap(
    (input) => input?.parameters ?? [],
  )) {
    const index = listed.findIndex(({ name }) => name === before);
    listed.splice(index === -1 ? listed.length : index, 0, parameter);
  }
  return listed;
}

function listErrors(route: RouteDeclaration): readonly ErrorCode[] {
  if (route.forwardAuth) return route.errors ?? [];
  const { method, permission, param, query, headers, body } = route;
  // The calls of a shared request report the errors of their writes in its body.
  const writes = method !== "GET" && route.shed !== "eachCall";
  const groups: readonly (readonly ErrorCode[] | undefined)[] = [
    query === undefined ? ["INVALID_QUERY"] : query.errors,
    route.unlimited ? ["INTERNAL"] : ["TOO_MANY_REQUESTS", "INTERNAL"],
    body?.errors,
    writes ? CHANGE_ERRORS : [],
    !writes || route.path.startsWith("/v1/cluster") ? [] : ["DISK_FULL"],
    headers?.errors,
    param?.errors,
    route.errors,
    route.noHead ? ["METHOD_NOT_ALLOWED"] : [],
    permission === "nothing" ? [] : ["TOKEN_REQUIRED"],
    permission === "nothing" || permission === "known" ? [] : ["NOT_ALLOWED"],
  ];
  return [...new Set(groups.flatMap((codes) => codes ?? []))];
}
