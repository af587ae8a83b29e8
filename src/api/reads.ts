/** Routes that read counters. */

import { type Authenticator, needsOfQuery } from "../access/index.ts";
import { assert, compileGlob, GLOB_BYTES_MAX } from "../base/index.ts";
import { INT64_MAX, INT64_MIN, keyProblem } from "../counter/index.ts";
import type { Consistency, NodeService, ReadResult } from "../service/index.ts";
import { mayReadAll, permit } from "./access.ts";
import { counterText, type Position, pageText, selectionText, statusText, sumText } from "./answers.ts";
import { type ApiHandler, Call, type Route } from "./call.ts";
import { noneMatch, prefersText } from "./headers.ts";
import { periodParameter } from "./period.ts";
import { ProblemError, problemResponse } from "./problem.ts";
import {
  decodeStrictly,
  keyOf,
  parametersOf,
  pathOf,
  queryOf,
  rawParameter,
  refuseParameters,
  shown,
} from "./target.ts";

/** Counters on one page of a listing, and in one answer to an expression. */
export const PAGE_MAX = 1_000;
const PAGE_DEFAULT = 100;
/** The length of the longest key. */
const PREFIX_BYTES_MAX = 512;
/** Segments below a prefix by which a sum can be grouped. */
const DEPTH_MAX = 8;
/** Groups of one sum. */
const GROUPS_MAX = 1_000;

export function readRoutes(service: NodeService, access: Pick<Authenticator, "isOpen">): readonly Route[] {
  return [
    { method: "GET", path: "/v1/counters/:key", handler: counterHandler(service) },
    { method: "GET", path: "/v1/counters", handler: listHandler(service) },
    { method: "GET", path: "/v1/sum", handler: sumHandler(service) },
    { method: "GET", path: "/v1/query", handler: queryHandler(service) },
    { method: "GET", path: "/v1/cluster", handler: clusterHandler(service, access) },
  ];
}

/** GET /v1/counters/{key} */
function counterHandler(service: NodeService): ApiHandler {
  return async function readCounter(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    const given = parametersOf(queryOf(call.target), ["per", "zone", ...READING]);
    const query = { kind: "get", key, ...periodParameter(key, given) } as const;
    const read = await ask(call, service, query, freshnessOf(given));
    const { row, key: found = key } = read.answer;
    if (row === undefined) {
      const detail = `${JSON.stringify(found)} has never been written, was deleted, or has ended`;
      return problemResponse("COUNTER_NOT_FOUND", { detail }, call.requestId());
    }
    const headers = readHeaders(call, read.age);
    headers["Vary"] = "Accept";
    headers["ETag"] = `"${row.revision}"`;
    if (noneMatch(call.header("if-none-match"), headers["ETag"])) {
      return new Response(null, { status: 304, headers });
    }
    const text = prefersText(call.header("accept"));
    headers["Content-Type"] = text ? "text/plain; charset=utf-8" : "application/json";
    const body = text ? `${row.value}\n` : counterText(row, read, ageMsOf(read));
    return new Response(body, { status: 200, headers });
  };
}

/** GET /v1/counters */
function listHandler(service: NodeService): ApiHandler {
  const known = ["prefix", "match", "order", "limit", "cursor", ...READING] as const;
  return async function listCounters(context): Promise<Response> {
    const call = new Call(context);
    const given = parametersOf(queryOf(call.target), known);
    const reading = freshnessOf(given);
    const prefix = prefixOf(given.prefix);
    const match = matchOf(given.match);
    const order = orderOf(given.order);
    const limit =
      given.limit === undefined ? PAGE_DEFAULT : wholeOf("limit", given.limit, { from: 1, to: PAGE_MAX });
    const after = given.cursor === undefined ? undefined : placeOf(given.cursor, order);
    if (given.cursor !== undefined && after?.key.startsWith(prefix) !== true) {
      const detail = "cursor must be the `next` of a page that was listed with the same prefix and order";
      throw new ProblemError("INVALID_QUERY", detail);
    }
    // The index of keys answers this query. All others scan every counter.
    const plain = match === undefined && order === "key";
    const read = plain
      ? await ask(call, service, { kind: "list", prefix, after: after?.key, limit }, reading)
      : await ask(call, service, { kind: "scan", prefix, match, order, after, limit }, reading);
    const { rows, more } = read.answer;
    const last = rows.at(-1);
    const next = more && last !== undefined ? cursorOf(last, order) : undefined;
    const text = pageText({ rows, next, ageMs: ageMsOf(read) }, read);
    return json(call, read.age, rows.length === 0 ? withHint(call, text) : text);
  };
}

/** GET /v1/sum */
function sumHandler(service: NodeService): ApiHandler {
  return async function sumCounters(context): Promise<Response> {
    const call = new Call(context);
    const given = parametersOf(queryOf(call.target), ["prefix", "depth", ...READING]);
    const reading = freshnessOf(given);
    const prefix = prefixOf(given.prefix);
    const depth = given.depth === undefined ? 0 : wholeOf("depth", given.depth, { from: 0, to: DEPTH_MAX });
    const read = await ask(call, service, { kind: "sum", prefix, depth, limit: GROUPS_MAX }, reading);
    const text = sumText(read.answer, read, ageMsOf(read));
    return json(call, read.age, read.answer.total.counters === 0 ? withHint(call, text) : text);
  };
}

/** GET /v1/query */
function queryHandler(service: NodeService): ApiHandler {
  return async function queryCounters(context): Promise<Response> {
    const call = new Call(context);
    const query = queryOf(call.target);
    const given = parametersOf(query, ["expression", ...READING]);
    const reading = freshnessOf(given);
    const { keys, globs } = namesOf(rawParameter(query, "expression"));
    const read = await ask(call, service, { kind: "select", keys, globs, limit: PAGE_MAX }, reading);
    const text = selectionText(read.answer, read, ageMsOf(read));
    return json(call, read.age, read.answer.rows.length === 0 ? withHint(call, text) : text);
  };
}

/** GET /v1/cluster */
function clusterHandler(service: NodeService, access: Pick<Authenticator, "isOpen">): ApiHandler {
  return async function readCluster(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    return json(call, undefined, statusText(await service.status(), !access.isOpen, mayReadAll(call)));
  };
}

function json(call: Call, age: Answered<"get">["age"], body: string): Response {
  const headers = readHeaders(call, age);
  headers["Content-Type"] = "application/json";
  return new Response(body, { status: 200, headers });
}

/** Adds a hint to an empty answer if the query has a plus sign, with which phone numbers begin. */
function withHint(call: Call, body: string): string {
  if (!queryOf(call.target).includes("+")) return body;
  const hint = "a + in a query is a space; a plus sign is written %2B";
  return `${body.slice(0, -1)},"hint":${JSON.stringify(hint)}}`;
}

/** The body has no field for an unknown age. */
function ageMsOf({ age }: Pick<Answered<"get">, "age">): number | undefined {
  return age === "unknown" ? undefined : age;
}

/** @throws {ProblemError} INVALID_QUERY. */
export function prefixOf(text: string | undefined): string {
  if (text === undefined || Buffer.byteLength(text) <= PREFIX_BYTES_MAX) return text ?? "";
  throw new ProblemError("INVALID_QUERY", `prefix must take at most ${PREFIX_BYTES_MAX} bytes of UTF-8`);
}

function matchOf(text: string | undefined): string | undefined {
  if (text === "") throw new ProblemError("INVALID_QUERY", "match must not be empty: no key is");
  if (text === undefined || Buffer.byteLength(text) <= GLOB_BYTES_MAX) return text;
  throw new ProblemError("INVALID_QUERY", `match must take at most ${GLOB_BYTES_MAX} bytes of UTF-8`);
}

function orderOf(text: string | undefined): ListOrder {
  if (text === undefined || text === "key") return "key";
  if (text === "value" || text === "-value") return text;
  throw new ProblemError("INVALID_QUERY", `order must be key, value or -value; got ${shown(text)}`);
}

/* What all reads share. */

/** The parameters that every read takes. */
export const READING = ["consistency", "minIndex"] as const;

type ReadParameters = Readonly<Partial<Record<(typeof READING)[number], string>>>;

export interface Freshness {
  readonly consistency: Consistency;
  /** The node must have applied this log entry. */
  readonly minIndex: number | undefined;
}

/** @throws {ProblemError} INVALID_QUERY. */
export function freshnessOf({ consistency, minIndex }: ReadParameters): Freshness {
  return { consistency: consistencyOf(consistency), minIndex: minIndexOf(minIndex) };
}

type StateQuery = Parameters<NodeService["read"]>[0];
type QueryAnswer = Extract<ReadResult, { readonly kind: "answer" }>["answer"];

/** An answer with its place in the log and its age. */
export interface Answered<Kind extends StateQuery["kind"]> extends Position {
  readonly answer: Extract<QueryAnswer, { readonly kind: Kind }>;
  /** For a stale read: ms since this node last heard from a leader; "unknown" if it has not since it started. */
  readonly age: number | "unknown" | undefined;
}

/**
 * Asks this node.
 * @throws {ProblemError} what the node refuses with; QUERY_TOO_LARGE; NOT_ALLOWED.
 */
export async function ask<Kind extends StateQuery["kind"]>(
  call: Call,
  service: NodeService,
  query: StateQuery & { readonly kind: Kind },
  { consistency, minIndex }: Freshness,
): Promise<Answered<Kind>> {
  permit(call, () => needsOfQuery(query));
  return await answerOf<Kind>(service, query, { consistency, minIndex });
}

/** As {@link ask}, for what the caller does not get to see, or has been allowed already. */
export async function answerOf<Kind extends StateQuery["kind"]>(
  service: NodeService,
  query: StateQuery & { readonly kind: Kind },
  { consistency, minIndex }: Freshness,
): Promise<Answered<Kind>> {
  const result = await service.read(query, consistency, minIndex);
  if (result.kind === "failed") {
    throw new ProblemError(result.code, result.detail, { retryAfterMs: result.retryAfterMs });
  }
  const { index, term, ageMs } = result;
  const { kind }: { readonly kind: Kind } = query;
  const answer: QueryAnswer = result.answer;
  if (isOf(answer, "tooMuch")) {
    throw new ProblemError(answer.busy === true ? "OVERLOADED" : "QUERY_TOO_LARGE", answer.detail);
  }
  assert(isOf<Kind>(answer, kind), "read: an answer is of the kind of its question");
  return { answer, index, term, age: consistency === "stale" ? (ageMs ?? "unknown") : undefined };
}

function isOf<Kind extends QueryAnswer["kind"]>(
  answer: QueryAnswer,
  kind: Kind,
): answer is Extract<QueryAnswer, { readonly kind: Kind }> {
  return answer.kind === kind;
}

/** Caches must revalidate answers. */
export function readHeaders(call: Call, age: Answered<"get">["age"]): Record<string, string> {
  const headers: Record<string, string> = { "Cache-Control": "no-cache", "X-Request-Id": call.requestId() };
  if (age !== undefined) headers["Raftally-Age-Ms"] = age === "unknown" ? age : String(Math.round(age));
  return headers;
}

function consistencyOf(text: string | undefined): Consistency {
  if (text === undefined || text === "linearizable") return "linearizable";
  if (text === "stale") return "stale";
  throw new ProblemError("INVALID_QUERY", `consistency must be linearizable or stale; got ${shown(text)}`);
}

function minIndexOf(text: string | undefined): number | undefined {
  return text === undefined ? undefined : wholeOf("minIndex", text, { from: 0, to: Number.MAX_SAFE_INTEGER });
}

/** A whole number in decimal digits. @throws {ProblemError} INVALID_QUERY. */
export function wholeOf(
  name: string,
  text: string,
  { from, to }: { readonly from: number; readonly to: number },
): number {
  const number = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (number >= from && number <= to) return number;
  throw new ProblemError(
    "INVALID_QUERY",
    `${name} must be a whole number from ${from} to ${to}; got ${shown(text)}`,
  );
}

/* The expression of GET /v1/query: keys and globs with commas between. */

/** Names in one expression. */
const NAMES_MAX = 100;

interface Names {
  readonly keys: readonly string[];
  readonly globs: readonly string[];
}

/**
 * The names in an expression. It is split before it is decoded, so that a percent-encoded comma belongs to its name.
 * A name with a wildcard in it is a glob; one whose wildcards are all escaped is a key.
 * @param raw as it stands in the query, still encoded.
 * @throws {ProblemError} INVALID_QUERY, INVALID_KEY.
 */
export function namesOf(raw: string | undefined): Names {
  if (raw === undefined || raw === "") {
    throw new ProblemError(
      "INVALID_QUERY",
      "expression is missing: name counters, such as expression=a,b,items:*",
    );
  }
  const names = raw.split(",", NAMES_MAX + 1);
  if (names.length > NAMES_MAX) {
    throw new ProblemError("INVALID_QUERY", `expression must hold at most ${NAMES_MAX} names`);
  }
  const keys = new Set<string>();
  const globs = new Set<string>();
  for (const name of names) {
    const text = decodeStrictly(name.replaceAll("+", "%20"));
    if (typeof text === "object") throw new ProblemError("INVALID_QUERY", `expression ${text.problem}`);
    if (text === "") throw new ProblemError("INVALID_QUERY", "expression holds an empty name");
    if (Buffer.byteLength(text) > GLOB_BYTES_MAX) {
      throw new ProblemError(
        "INVALID_QUERY",
        `a name in expression must take at most ${GLOB_BYTES_MAX} bytes of UTF-8`,
      );
    }
    const { isLiteral, prefix } = compileGlob(text);
    if (!isLiteral) globs.add(text);
    else keys.add(keyIn(prefix));
  }
  return { keys: [...keys], globs: [...globs] };
}

function keyIn(name: string): string {
  const problem = keyProblem(name);
  if (problem === undefined) return name;
  throw new ProblemError(
    "INVALID_KEY",
    `the key ${JSON.stringify(name.slice(0, 64))} in expression ${problem}`,
  );
}

/* Cursors of listings. They are opaque to clients, so that their form can change. */

/** What a listing is sorted by. */
export type ListOrder = Extract<StateQuery, { readonly kind: "scan" }>["order"];

/** The last counter of a page. */
interface PagePosition {
  readonly key: string;
  /** 0 in a listing by key, where it does not matter. */
  readonly value: bigint;
}

/** The first character of a cursor is its order. With another order the next page would have gaps and repetitions. */
const FORMS: Readonly<Record<ListOrder, string>> = { key: "1", value: "2", "-value": "3" };

const VALUE = /^(-?(?:0|[1-9][0-9]{0,18})) /;

/** The cursor of the page that begins after `last`. */
export function cursorOf({ key, value }: PagePosition, order: ListOrder): string {
  const text = order === "key" ? key : `${value} ${key}`;
  return Buffer.from(FORMS[order] + text, "utf8").toString("base64url");
}

/** Decodes a cursor; undefined unless {@link cursorOf} made it for this order. */
export function placeOf(cursor: string, order: ListOrder): PagePosition | undefined {
  const text = Buffer.from(cursor, "base64url").toString("utf8");
  if (!text.startsWith(FORMS[order])) return undefined;
  const rest = text.slice(FORMS[order].length);
  const place = order === "key" ? { key: rest, value: 0n } : valuePlace(rest);
  if (place === undefined || keyProblem(place.key) !== undefined) return undefined;
  return cursorOf(place, order) === cursor ? place : undefined;
}

function valuePlace(text: string): PagePosition | undefined {
  const [all = "", digits] = VALUE.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const value = BigInt(digits);
  if (value < INT64_MIN || value > INT64_MAX) return undefined;
  return { key: text.slice(all.length), value };
}
