/** Defines the permissions, and which of them each command and query needs. */

import { compileGlob, INCREMENT_MAX, PERMISSIONS } from "../../base/index.ts";
import {
  type Change,
  definitionOf,
  type ListedOperation,
  type Operation,
} from "../../state-machine/index.ts";
import type { NodeService } from "../service/index.ts";

/**
 * `read` allows reading values, sums, lists and changes. `increment` allows only small positive increments, and is meant
 * for untrusted clients. `count` allows all increments, decrements, holds and client sessions.
 * `limit` allows only checks against policies. `customers` allows changing the plans, overrides and grants of subjects,
 * and resets. `policies` also allows changing policies and plans.
 * `write` allows every change to counters. `operate` allows membership changes, leadership transfers and backups.
 */
export type Permission = (typeof PERMISSIONS)[number];

/** The key prefixes that each permission is granted for; "" matches all keys. `operate` applies to the whole cluster. */
export type Permissions = Readonly<Partial<Record<Permission, readonly string[]>>>;

/**
 * The fields of an add that the `increment` permission allows. Any other field needs `count`, including one that is
 * introduced later. `strict` has no effect on a positive add without limits.
 */
const INCREMENT_FIELDS: ReadonlySet<string> = new Set(["kind", "key", "by", "per", "strict"]);

export const EVERYTHING: Permissions = {
  read: [""],
  count: [""],
  write: [""],
  policies: [""],
  operate: [""],
};

export interface Need {
  readonly permission: Permission;
  /** The key or key prefix that is accessed. Undefined if having the permission for any key is enough. */
  readonly start: string | undefined;
  /** The change that needs the permission. If it is a small increment, `increment` can stand in for `count`. */
  readonly change?: Change;
}

type Query = Parameters<NodeService["read"]>[0];

/**
 * Returns the first entry of `needs` that `permissions` do not cover, or undefined if all are covered.
 * @param needs - all needs of one request, because {@link INCREMENT_MAX} limits their total.
 */
export function unmet(permissions: Permissions, needs: readonly Need[]): Need | undefined {
  let total = 0;
  return needs.find(({ permission, start, change }) => {
    if (has(permissions, permission, start)) return false;
    if (change?.kind !== "add" || change.by <= 0n || !has(permissions, "increment", start)) return true;
    total += Number(change.by);
    return total > INCREMENT_MAX || Object.keys(change).some((field) => !INCREMENT_FIELDS.has(field));
  });
}

function has(permissions: Permissions, permission: Permission, start: string | undefined): boolean {
  const prefixes = permissions[permission];
  if (prefixes !== undefined && (start === undefined ? prefixes.length > 0 : covers(prefixes, start)))
    return true;
  const wider = includedIn(permission);
  return wider !== undefined && has(permissions, wider, start);
}

function includedIn(permission: Permission): Permission | undefined {
  if (permission === "increment" || permission === "limit") return "count";
  if (permission === "customers") return "policies";
  return permission === "count" ? "write" : undefined;
}

/** The prefixes of a permission, and of the permissions that include it. */
export function allowedPrefixes(permissions: Permissions, permission: Permission): string[] {
  const wider = includedIn(permission);
  return [
    ...new Set([...(permissions[permission] ?? []), ...(wider ? allowedPrefixes(permissions, wider) : [])]),
  ];
}

/** Returns the permissions that allow a request only if both `a` and `b` allow it. */
export function intersectPermissions(a: Permissions, b: Permissions): Permissions {
  const entries = PERMISSIONS.map((permission) => {
    const prefixes = [...listShared(a, b, permission), ...listShared(b, a, permission)];
    return [permission, [...new Set(prefixes)]] as const;
  });
  return Object.fromEntries(entries.filter(([, prefixes]) => prefixes.length > 0));
}

/** Two prefixes have keys in common only if one starts with the other, and the longer one then matches exactly those keys. */
function listShared(own: Permissions, other: Permissions, permission: Permission): string[] {
  const prefixes = own[permission] ?? [];
  const allowed = allowedPrefixes(other, permission);
  return [
    ...prefixes.filter((prefix) => covers(allowed, prefix)),
    ...allowed.filter((prefix) => covers(prefixes, prefix)),
  ];
}

/** Whether `wider` allows every request that `permissions` allow. */
export function isWithin(permissions: Permissions, wider: Permissions): boolean {
  return PERMISSIONS.every((permission) =>
    (permissions[permission] ?? []).every((prefix) => has(wider, permission, prefix)),
  );
}

function covers(prefixes: readonly string[], start: string): boolean {
  // A loop instead of `some`, because this runs for every request with a token.
  for (const prefix of prefixes) if (start.startsWith(prefix)) return true;
  return false;
}

/** Whether a caller may see the status and the metrics of a node, which include totals of all counters. */
export function mayReadStatus(caller: {
  readonly permissions: Permissions;
  readonly token: string | undefined;
}): boolean {
  return caller.permissions === EVERYTHING || caller.token !== undefined;
}

const VERBS: Readonly<Record<Exclude<Permission, "operate">, string>> = {
  read: "read",
  increment: `add 1 to ${INCREMENT_MAX} per request, with no option except per and zone, to`,
  limit: "check policies, without a negative cost or a timestamp, for",
  count: "count in",
  write: "change",
  customers: "manage the subjects of",
  policies: "change the policies of",
};

/** The message for a refused request. It names the missing permission, or the keys that the caller may access. */
export function refusalText(
  { permissions, token }: { readonly permissions: Permissions; readonly token: string | undefined },
  need: Need,
): string {
  // A caller who may not even increment is told about `count`, the usual permission for applications.
  const permission = need.permission === "increment" ? "count" : need.permission;
  const related: readonly Permission[] =
    permission === "count" || permission === "limit"
      ? ["write", "count", "increment", "limit"]
      : permission === "customers"
        ? ["policies", "customers"]
        : [permission];
  const allowed = related.flatMap((one) => {
    const prefixes = permissions[one] ?? [];
    return one === "operate" || prefixes.length === 0 ? [] : [`${VERBS[one]} ${keysText(prefixes)}`];
  });
  const some = allowed.length === 0 ? undefined : allowed.join(", and ");
  if (token !== undefined)
    return some === undefined
      ? `the token ${token} lacks the ${permission} permission`
      : `the token ${token} may only ${some}`;
  const needed = `this needs a token with the ${permission} permission`;
  return some === undefined ? needed : `${needed}; without one you may ${some}`;
}

function keysText(prefixes: readonly string[]): string {
  if (prefixes.includes("")) return "every key";
  return `keys that begin with ${prefixes.map((prefix) => JSON.stringify(prefix)).join(" or ")}`;
}

export const COUNT_ANY_KEY: Need = { permission: "count", start: undefined };
const READ_ANY_KEY: Need = { permission: "read", start: undefined };

/**
 * Returns the permissions needed to append an operation to the log. Even an operation that changes no counter uses up a
 * log entry and possibly an idempotency key. Every operation therefore needs the permission to change at least one
 * counter.
 */
export function needsOfOperation(operation: Operation): readonly Need[] {
  const needs = definitionOf(operation).needs(operation);
  return needs.some(isChange) ? needs : [...needs, COUNT_ANY_KEY];
}

function isChange({ permission }: Need): boolean {
  return permission !== "read";
}

export function needsOfListed(operation: ListedOperation): readonly Need[] {
  return definitionOf(operation).needs(operation);
}

export function needsOfQuery(query: Query): readonly Need[] {
  if (query.kind === "settings") return [{ permission: "operate", start: undefined }];
  const starts = queryPrefixes(query);
  return starts.length === 0 ? [READ_ANY_KEY] : starts.map((start) => ({ permission: "read", start }));
}

function queryPrefixes(query: Query): readonly string[] {
  switch (query.kind) {
    case "get":
    case "holds":
    case "scanHolds":
    case "statement":
      return [query.key];
    case "getMany":
      return query.keys;
    case "select":
      return [...query.keys, ...query.globs.map((glob) => compileGlob(glob).prefix)];
    case "scan": {
      const ofGlob = query.match === undefined ? "" : compileGlob(query.match).prefix;
      // A matching key starts with both the glob's literal prefix and `query.prefix`. Permission for the longer, more
      // specific prefix is therefore enough.
      return [ofGlob.length > query.prefix.length ? ofGlob : query.prefix];
    }
    case "list":
    case "sum":
    case "top":
      return [query.prefix];
    default:
      return [""];
  }
}
