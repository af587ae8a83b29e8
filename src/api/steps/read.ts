import { assert, type ErrorCode, KEY_BYTES_MAX } from "../../base/index.ts";
import { fairnessKey, type Need, needsOfQuery } from "../../node/access/index.ts";
import {
  type Consistency,
  hasKind,
  isAccessChanged,
  type NodeService,
  type ReadResult,
  readWhileConnected,
} from "../../node/service/index.ts";
import { SMALL_REFUSALS, valueType } from "../../state-machine/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { textResponse } from "../http/text-response.ts";
import { choice, limitedText, wholeNumber } from "../request/query.ts";
import { confirmCaller, requirePermissions, toProblemError } from "./access.ts";
import type { Position } from "./response-bodies.ts";

export const READ_ERRORS: readonly ErrorCode[] = [
  "NO_LEADER",
  "OVERLOADED",
  "SHUTTING_DOWN",
  "READ_TIMEOUT",
  "STATE_DIVERGED",
];

export const FRESHNESS = {
  consistency: choice(["linearizable", "stale"])
    .default("linearizable")
    .meta({
      description:
        "A `linearizable` read includes every write that any node acknowledged before the read began. A " +
        "`stale` read returns this node's local data immediately, and works without a majority. The " +
        "`Raftally-Age-Ms` header of the response shows how old the data may be.",
    }),
  minIndex: wholeNumber(0, Number.MAX_SAFE_INTEGER)
    .optional()
    .meta({
      maximum: undefined,
      example: 0,
      description:
        "Wait until the node has applied the log entry with this index. To make a read include a particular write, pass " +
        "the `index` from that write's response. This works on any node, even with `consistency=stale`.",
    }),
};

export const PREFIX = limitedText(KEY_BYTES_MAX)
  .optional()
  .meta({
    example: "items:",
    description:
      "Include only counters whose keys start with this prefix (up to 512 bytes of UTF-8). If the prefix " +
      "contains a plus sign, write it as `%2B`. A prefix that ends in `*` is refused if no key starts with it.",
  });

export interface Freshness {
  readonly consistency: Consistency;
  /** The read waits until the node has applied this log entry. */
  readonly minIndex?: number | undefined;
}

export interface CallerRead extends Freshness {
  /** The permissions that the caller needs. The default is to need `read` for all that the query returns. */
  readonly needs?: () => readonly Need[];
}

export const LINEARIZABLE: Freshness = { consistency: "linearizable" };

export type StateQuery = Parameters<NodeService["read"]>[0];
type QueryAnswer = Extract<ReadResult, { readonly kind: "answer" }>["answer"];

export interface StateRead<Kind extends StateQuery["kind"]> extends Position {
  readonly answer: Extract<QueryAnswer, { readonly kind: Kind }>;
  /**
   * For a stale read: the time in ms since this node last had contact with a leader. The value is "unknown" if there
   * has been no contact since the node started.
   */
  readonly age: number | "unknown" | undefined;
}

/**
 * Checks the caller's permissions, and then reads from this node.
 * @throws {ProblemError} NOT_ALLOWED, QUERY_TOO_LARGE, or the error with which the node refuses the read.
 */
export async function readAsCaller<Kind extends StateQuery["kind"]>(
  call: Call,
  service: NodeService,
  query: StateQuery & { readonly kind: Kind },
  { consistency, minIndex, needs = () => needsOfQuery(query) }: CallerRead,
): Promise<StateRead<Kind>> {
  requirePermissions(call, needs);
  const named = withCaller(query, call);
  const read = (accessVersion?: number): Promise<ReadResult> =>
    readWhileConnected(call.socket, named, (sent) =>
      service.read(sent, consistency, minIndex, accessVersion),
    );
  let result = await read(call.authorization?.caller.accessVersion);
  if (isAccessChanged(result)) {
    requirePermissions({ caller: await confirmCaller(call) }, needs);
    result = await read();
  }
  return toStateRead<Kind>(result, query.kind, consistency);
}

/**
 * Reads one counter, like {@link readAsCaller}.
 * @throws {ProblemError} also WRONG_TYPE.
 */
export async function readOneCounter(
  call: Call,
  service: NodeService,
  counter: Omit<Extract<StateQuery, { readonly kind: "get" }>, "kind">,
  how: CallerRead,
): Promise<StateRead<"get">> {
  const read = await readAsCaller(call, service, { kind: "get", ...counter }, how);
  const small = read.answer.smallRow?.small;
  if (small !== undefined) throw new ProblemError("WRONG_TYPE", SMALL_REFUSALS[valueType(small)].detail);
  return read;
}

/** Names the caller, so that a scan waits for the caller's turn. The frequent reads of one counter are never scans. */
export function withCaller<Query extends StateQuery>(query: Query, call: Call): Query {
  const { caller } = call;
  if (query.kind === "get" || (caller !== undefined && "kind" in caller)) return query;
  return { ...query, caller: fairnessKey(caller, call.address) };
}

/**
 * Reads without checking permissions. Use this only for a caller that has been confirmed (see `AccessGate`), or if the
 * client does not see the result.
 */
export async function readState<Kind extends StateQuery["kind"]>(
  service: NodeService,
  query: StateQuery & { readonly kind: Kind },
  { consistency, minIndex }: Freshness,
): Promise<StateRead<Kind>> {
  return toStateRead<Kind>(await service.read(query, consistency, minIndex), query.kind, consistency);
}

/** @throws {ProblemError} QUERY_TOO_LARGE, or the error with which the node has refused the read. */
function toStateRead<Kind extends StateQuery["kind"]>(
  result: ReadResult,
  kind: Kind,
  consistency: Consistency,
): StateRead<Kind> {
  if (result.kind === "failed") throw toProblemError(result);
  const { index, term, ageMs } = result;
  const answer: QueryAnswer = result.answer;
  if (hasKind(answer, "tooMuch")) {
    throw new ProblemError(answer.busy === true ? "OVERLOADED" : "QUERY_TOO_LARGE", answer.detail);
  }
  assert(hasKind<Kind>(answer, kind), "read: the result has the kind of its query");
  return { answer, index, term, age: consistency === "stale" ? (ageMs ?? "unknown") : undefined };
}

/** Returns the `ageMs` of the response body, which is left out if the age is unknown. */
export function ageMsOf({ age }: Pick<StateRead<"get">, "age">): number | undefined {
  return age === "unknown" ? undefined : age;
}

/** The headers of a read response. `no-cache` makes caches revalidate it. */
export function readHeaders(call: Call, age: StateRead<"get">["age"]): Record<string, string> {
  const headers: Record<string, string> = { "Cache-Control": "no-cache", "X-Request-Id": call.requestId() };
  if (age !== undefined) headers["Raftally-Age-Ms"] = age === "unknown" ? age : String(Math.round(age));
  return headers;
}

export function readResponse(call: Call, age: StateRead<"get">["age"], body: string, status = 200): Response {
  const headers = readHeaders(call, age);
  headers["Content-Type"] = "application/json";
  return textResponse(body, headers, status);
}
