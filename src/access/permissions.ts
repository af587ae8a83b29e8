/** What a right allows, and which rights commands and questions need. */

import { compileGlob } from "../base/index.ts";
import type { Change, ListedOperation, Operation } from "../counter/index.ts";
import type { NodeService } from "../service/index.ts";

/**
 * `read`: values, sums, lists and changes. `count`: increments up and down, holds and sessions. `write`: all that changes counters.
 * `operate`: members, leadership, backups.
 */
export type Permission = "read" | "count" | "write" | "operate";

export const PERMISSIONS: readonly Permission[] = ["read", "count", "write", "operate"];

/** For each right how the keys begin that it is for; "" is all of them. `operate` is for the whole cluster. */
export type Permissions = Readonly<Partial<Record<Permission, readonly string[]>>>;

export const EVERYTHING: Permissions = { read: [""], count: [""], write: [""], operate: [""] };

export interface Need {
  readonly permission: Permission;
  /** A key, or how all keys begin that are meant. Undefined if the right for any key will do. */
  readonly start: string | undefined;
}

type Query = Parameters<NodeService["read"]>[0];

/** The first need that `rights` do not meet. */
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
  // Not `some`: every request with a token comes by here.
  for (const prefix of prefixes) if (start.startsWith(prefix)) return true;
  return false;
}

const VERBS: Readonly<Record<Exclude<Permission, "operate">, string>> = {
  read: "read",
  count: "count in",
  write: "change",
};

/** What a caller may do who has asked for more. */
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
 * The permissions needed to put an operation into the log. Even an operation that changes no counter takes a log
 * entry and can take an idempotency key, so it needs the permission to change some counter.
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
  return { permission: kind === "add" || kind === "resolveHold" ? "count" : "write", start: key };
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
      // A key has to begin with both, so with the longer one.
      return [ofGlob.length > query.prefix.length ? ofGlob : query.prefix];
    }
    case "list":
    case "sum":
      return [query.prefix];
    default:
      return [""];
  }
}
