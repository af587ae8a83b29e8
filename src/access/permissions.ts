/** Defines the permissions, and which of them each command and query needs. */

import { compileGlob } from "../base/index.ts";
import type { Change, ListedOperation, Operation } from "../counter/index.ts";
import type { NodeService } from "../service/index.ts";

/**
 * `read` allows reading values, sums, lists and changes. `count` allows increments, decrements, holds (temporary
 * increments) and client sessions. `write` allows every change to counters. `operate` allows membership changes,
 * leadership transfers and backups.
 */
export type Permission = "read" | "count" | "write" | "operate";

export const PERMISSIONS: readonly Permission[] = ["read", "count", "write", "operate"];

/** The key prefixes that each permission is granted for; "" matches all keys. `operate` applies to the whole cluster. */
export type Permissions = Readonly<Partial<Record<Permission, readonly string[]>>>;

export const EVERYTHING: Permissions = { read: [""], count: [""], write: [""], operate: [""] };

export interface Need {
  readonly permission: Permission;
  /** The key or key prefix that is accessed. Undefined if having the permission for any key is enough. */
  readonly start: string | undefined;
}

type Query = Parameters<NodeService["read"]>[0];

/** Returns the first entry of `needs` that `permissions` do not cover, or undefined if all are covered. */
export function unmet(permissions: Permissions, needs: readonly Need[]): Need | undefined {
  return needs.find(({ permission, start }) => !has(permissions, permission, start));
}

function has(permissions: Permissions, permission: Permission, start: string | undefined): boolean {
  const prefixes = permissions[permission];
  if (prefixes !== undefined && (start === undefined ? prefixes.length > 0 : covers(prefixes, start)))
    return true;
  return permission === "count" && has(permissions, "write", start);
}

function covers(prefixes: readonly string[], start: string): boolean {
  // A loop instead of `some`, because this runs for every request with a token.
  for (const prefix of prefixes) if (start.startsWith(prefix)) return true;
  return false;
}

const VERBS: Readonly<Record<Exclude<Permission, "operate">, string>> = {
  read: "read",
  count: "count in",
  write: "change",
};

/** The message for a refused request. It names the missing permission, or the keys that the caller may access. */
export function refusalText(
  { permissions, token }: { readonly permissions: Permissions; readonly token: string | undefined },
  { permission }: Need,
): string {
  const prefixes = permissions[permission] ?? [];
  const some =
    permission === "operate" || prefixes.length === 0
      ? undefined
      : `${VERBS[permission]} ${keysText(prefixes)}`;
  if (token !== undefined)
    return some === undefined
      ? `the token ${token} has no right to ${permission}`
      : `the token ${token} may ${some}`;
  const needed = `this needs a token with the right to ${permission}`;
  return some === undefined ? needed : `${needed}; without one you may ${some}`;
}

function keysText(prefixes: readonly string[]): string {
  if (prefixes.includes("")) return "every key";
  return `keys that begin with ${prefixes.map((prefix) => JSON.stringify(prefix)).join(" or ")}`;
}

const COUNT_ANY_KEY: Need = { permission: "count", start: undefined };
const READ_ANY_KEY: Need = { permission: "read", start: undefined };

/**
 * Returns the permissions needed to append an operation to the log. Even an operation that changes no counter uses up a
 * log entry and possibly an idempotency key. Every operation therefore needs the permission to change at least one
 * counter.
 */
export function needsOfOperation(operation: Operation): readonly Need[] {
  const needs = needsOfParts(operation);
  return needs.some(isChange) ? needs : [...needs, COUNT_ANY_KEY];
}

function isChange({ permission }: Need): boolean {
  return permission !== "read";
}

function needsOfParts(operation: Operation): readonly Need[] {
  switch (operation.kind) {
    case "openSession":
      return [];
    case "setting":
      return [{ permission: "operate", start: undefined }];
    case "list": {
      const watched = (operation.watched ?? []).map(({ key }): Need => ({ permission: "read", start: key }));
      return [...operation.operations.flatMap(needsOfListed), ...watched];
    }
    default:
      return needsOfListed(operation);
  }
}

export function needsOfListed(operation: ListedOperation): readonly Need[] {
  if (operation.kind === "read") return [{ permission: "read", start: operation.key }];
  return operation.kind === "batch" ? operation.changes.map(needOf) : [needOf(operation)];
}

function needOf({ kind, key }: Change): Need {
  return {
    permission: kind === "add" || kind === "resolveHold" || kind === "resizeHold" ? "count" : "write",
    start: key,
  };
}

export function needsOfQuery(query: Query): readonly Need[] {
  if (query.kind === "settings") return [{ permission: "operate", start: undefined }];
  const starts = queryPrefixes(query);
  return starts.length === 0 ? [READ_ANY_KEY] : starts.map((start) => ({ permission: "read", start }));
}

function queryPrefixes(query: Query): readonly string[] {
  switch (query.kind) {
    case "get":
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
      return [query.prefix];
    default:
      return [""];
  }
}
