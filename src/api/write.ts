/** The steps that all writes share: check the permission, apply the command at the leader, and build the response. */

import { needsOfOperation } from "../access/index.ts";
import { assertNever, defined } from "../base/index.ts";
import {
  type Change,
  type Command,
  changesOf,
  type IdempotencyToken,
  type Operation,
  type Outcome,
} from "../counter/index.ts";
import type { NodeRefusal, NodeService, WriteResult } from "../service/index.ts";
import { requirePermissions, requireSessionToken } from "./access.ts";
import type { Call } from "./call.ts";
import type { LeaderRedirect, NodeAccess } from "./forward.ts";
import { prefersText } from "./headers.ts";
import { problemResponse } from "./problem.ts";
import { changedText, type DoneOutcome, type Position } from "./response-bodies.ts";

/** Builds the response to one kind of write. */
export interface WriteResponder {
  /** Whether an error reports the position of the refused operation in the batch. */
  readonly positions: boolean;
  done(call: Call, outcome: DoneOutcome, at: Position): Response;
}

interface Write {
  readonly call: Call;
  readonly command: Command;
  readonly responder: WriteResponder;
}

/** The parts of the node that a write uses. */
export interface WriteAccess extends Pick<NodeAccess, "toLeader"> {
  readonly service: Pick<NodeService, "write" | "status">;
}

/**
 * Checks the caller's permissions and applies the write. On a follower, the request is redirected or forwarded to the
 * leader.
 */
export function performWrite(
  { call, command, responder }: Write,
  { service, toLeader }: WriteAccess,
): Promise<Response> {
  const { caller } = call;
  const accessUnknown = caller !== undefined && "kind" in caller ? caller : undefined;
  if (accessUnknown === undefined)
    requirePermissions(call, () => needsOfOperation(command.operation), responder.positions);
  if (command.idempotency?.kind === "session" || command.operation.kind === "openSession")
    requireSessionToken(call);
  return toLeader({
    call,
    // If this node cannot determine the caller's permissions, it does not submit the write. The request goes to the
    // leader, which checks the permissions itself.
    ask: () =>
      accessUnknown === undefined ? service.write(command) : redirectOrRefuse(accessUnknown, service),
    answer: (result) => respondToWrite({ call, command, responder }, result),
    repeatable: command.idempotency !== undefined,
  });
}

async function redirectOrRefuse(
  refusal: NodeRefusal,
  service: WriteAccess["service"],
): Promise<LeaderRedirect | NodeRefusal> {
  const { id, leader } = await service.status();
  // A node whose state has diverged from the other replicas returns the error instead of a redirect, so that the client
  // stops sending writes to this node.
  const isElsewhere = refusal.code !== "STATE_DIVERGED" && leader !== undefined && leader.id !== id;
  return isElsewhere ? { kind: "redirect", leader: leader.id, url: leader.url } : refusal;
}

export function toCommand(operation: Operation, idempotency: IdempotencyToken | undefined): Command {
  return idempotency === undefined ? { operation } : { operation, idempotency };
}

/** The headers of every successful write. */
export function writeHeaders(call: Call, outcome: DoneOutcome): Record<string, string> {
  const headers: Record<string, string> = {
    "Content-Type": "application/json",
    "X-Request-Id": call.requestId(),
  };
  if (outcome.replayed) headers["Idempotency-Replayed"] = "true";
  return headers;
}

function respondToWrite(
  { call, command, responder }: Write,
  result: Exclude<WriteResult, LeaderRedirect>,
): Response {
  switch (result.kind) {
    case "applied":
      if (result.outcome.kind === "done") return responder.done(call, result.outcome, result);
      return respondToRefusal(result.outcome, { call, command, responder });
    case "failed":
      return problemResponse(result.code, result, call.requestId());
    default:
      return assertNever(result);
  }
}

const WHOLE_REQUEST_ERROR = /^(?:IDEMPOTENCY|SESSION)_/;

type RefusedOutcome = Extract<Outcome, { readonly kind: "refused" }>;

function respondToRefusal(outcome: RefusedOutcome, { call, command, responder }: Write): Response {
  const { code, detail, position, replayed, limit } = outcome;
  // An error about the idempotency key or the session concerns the whole batch, so it reports no `position`.
  const where = responder.positions && !WHOLE_REQUEST_ERROR.test(code) ? { position } : {};
  if (limit === undefined) return problemResponse(code, { detail, replayed, ...where }, call.requestId());
  const remaining = remainingAmount(changesOf(command.operation)[position], limit.value);
  return problemResponse(
    code,
    { detail, replayed, limit: { remaining, ...limit }, ...where },
    call.requestId(),
  );
}

/**
 * Returns how far the counter could still move, in the direction of the refused increment, before it reaches `min` or
 * `max`.
 */
function remainingAmount(change: Change | undefined, value: bigint): bigint {
  if (change?.kind !== "add" || change.by === 0n) return 0n;
  const { by, min = value, max = value } = change;
  const room = by > 0n ? max - value : value - min;
  return room > 0n ? room : 0n;
}

export function onlyResult({ results }: DoneOutcome): DoneOutcome["results"][number] {
  return defined(results[0], "write: a single change has one result");
}

/** The headers of a write to one counter. A counter that does not exist has no revision, and therefore no ETag. */
export function counterHeaders(call: Call, outcome: DoneOutcome): Record<string, string> {
  const { revision } = onlyResult(outcome);
  const headers = writeHeaders(call, outcome);
  if (revision > 0) headers["ETag"] = `"${revision}"`;
  return headers;
}

/** Responds with the changed counter as JSON, or with only its value if the client prefers text/plain. */
export const CHANGE_RESPONDER: WriteResponder = {
  positions: false,
  done(call, outcome, at) {
    const changed = onlyResult(outcome);
    const headers = counterHeaders(call, outcome);
    if (!prefersText(call.header("accept")))
      return new Response(changedText(changed, at), { status: 200, headers });
    headers["Content-Type"] = "text/plain; charset=utf-8";
    return new Response(`${changed.value}\n`, { status: 200, headers });
  },
};
