/** What a right allows, and which rights commands and questions need. */

import { compileGlob } from "../base/index.ts";
import type { Change, ListedOperation, Operation } from "../counter/index.ts";
import type { NodeService } from "../service/index.ts";

/**
 * `read`: values, sums, lists and changes. `count`: increments up and down, holds and sessions. `write`: all that changes counters.
 * `operate`: members, leadership, backups.
 */
export type Right = "read" | "count" | "write" | "operate";

export const RIGHTS: readonly Right[] = ["read", "count", "write", "operate"];

/** For each right how the keys begin that it is for; "" is all of them. `operate` is for the whole cluster. */
export type Rights = Readonly<Partial<Record<Right, readonly string[]>>>;

export const EVERYTHING: Rights = { read: [""], count: [""], write: [""], operate: [""] };

export interface Need {
  readonly right: Right;
  /** A key, or how all keys begin that are meant. Undefined if the right for any key will do. */
  readonly start: string | undefined;
}

type Query = Parameters<NodeService["read"]>[0];

/** The first need that `rights` do not meet. */
export function unmet(rights: Rights, needs: readonly Need[]): Need | undefined {
  return needs.find(({ right, start }) => !has(rights, right, start));
}

function has(rights: Rights, right: Right, start: string | undefined): boolean {
  const prefixes = rights[right];
  if (prefixes !== undefined && (start === undefined ? prefixes.length > 0 : covers(prefixes, start)))
    return true;
  return right === "count" && has(rights, "write", start);
}

function covers(prefixes: readonly string[], start: string): boolean {
  // Not `some`: every request with a token comes by here.
  for (const prefix of prefixes) if (start.startsWith(prefix)) return true;
  return false;
}

const VERBS: Readonly<Record<Exclude<Right, "operate">, string>> = {
  read: "read",
  count: "count in",
  write: "change",
};

/** What a caller may do who has asked for more. */
export function refusalText(
  { rights, token }: { readonly rights: Rights; readonly token: string | undefined },
  { right }: Need,
): string {
  const prefixes = rights[right] ?? [];
  const some =
    right === "operate" || prefixes.length === 0 ? undefined : `${VERBS[right]} ${keysText(prefixes)}`;
  if (token !== undefined)
    return some === undefined
      ? `the token ${token} has no right to ${right}`
      : `the token ${token} may ${some}`;
  const needed = `this needs a token with the right to ${right}`;
  return some === undefined ? needed : `${needed}; without one you may ${some}`;
}

function keysText(prefixes: readonly string[]): string {
  if (prefixes.includes("")) return "every key";
  return `keys that begin with ${prefixes.map((prefix) => JSON.stringify(prefix)).join(" or ")}`;
}

const COUNT_ANY_KEY: Need = { right: "count", start: undefined };
const READ_ANY_KEY: Need = { right: "read", start: undefined };

/**
 * The permissions needed to put an operation into the log. Even an operation that changes no counter takes a log
 * entry and can take an idempotency key, so it needs the permission to change some counter.
 */
export function needsOfOperation(operation: Operation): readonly Need[] {
  const needs = needsOfParts(operation);
  return needs.some(isChange) ? needs : [...needs, COUNT_ANY_KEY];
}

function isChange({ right }: Need): boolean {
  return right !== "read";
}

function needsOfParts(operation: Operation): readonly Need[] {
  switch (operation.kind) {
    case "openSession":
      return [];
    case "setting":
      return [{ right: "operate", start: undefined }];
    case "list": {
      const watched = (operation.watched ?? []).map(({ key }): Need => ({ right: "read", start: key }));
      return [...operation.operations.flatMap(needsOfListed), ...watched];
    }
    default:
      return needsOfListed(operation);
  }
}

export function needsOfListed(operation: ListedOperation): readonly Need[] {
  if (operation.kind === "look") return [{ right: "read", start: operation.key }];
  return operation.kind === "batch" ? operation.changes.map(needOf) : [needOf(operation)];
}

function needOf({ kind, key }: Change): Need {
  return { right: kind === "add" || kind === "settle" ? "count" : "write", start: key };
}

export function needsOfQuery(query: Query): readonly Need[] {
  if (query.kind === "settings") return [{ right: "operate", start: undefined }];
  const starts = startsOf(query);
  return starts.length === 0 ? [READ_ANY_KEY] : starts.map((start) => ({ right: "read", start }));
}

function startsOf(query: Query): readonly string[] {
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
