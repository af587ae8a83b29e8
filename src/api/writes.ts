/** Routes that change counters: each turns a request into a command, lets the node apply it once, and reports the outcome. */

import { needsOfOperation } from "../access/index.ts";
import { assertNever, defined } from "../base/index.ts";
import {
  type Add,
  BATCH_MAX,
  type Batch,
  type Change,
  type Command,
  changesOf,
  type ExpectedRevision,
  type Expiry,
  type IdempotencyToken,
  type Operation,
  type Outcome,
  type SetExpiry,
  type SetValue,
} from "../counter/index.ts";
import type { NodeRefusal, NodeService, WriteResult } from "../service/index.ts";
import { permit, refuseStrangers } from "./access.ts";
import {
  allocatedText,
  batchText,
  changedText,
  type DoneOutcome,
  type Position,
  sessionText,
} from "./answers.ts";
import { type ApiHandler, BODY_BYTES_MAX, Call, jsonTextOf, type Route } from "./call.ts";
import type { LeaderRedirect, NodeAccess } from "./forward.ts";
import { expectedRevision, parseIdempotencyToken, prefersText, refuseConditions } from "./headers.ts";
import { parseJson } from "./json.ts";
import { perFor } from "./period.ts";
import { ProblemError, problemResponse } from "./problem.ts";
import {
  allocateBody,
  type BatchBody,
  batchBody,
  check,
  expiryBody,
  type IncrementBody,
  incrementBody,
  memberBody,
  memberOf,
  type SetBody,
  setBody,
} from "./schemas.ts";
import { keyOf, pathOf, refuseParameters } from "./target.ts";

export function writeRoutes({ service, toLeader }: NodeAccess): readonly Route[] {
  const writer = { service, toLeader };
  const one = "/v1/counters/:key";
  return [
    { method: "POST", path: `${one}/increment`, handler: incrementHandler(writer) },
    { method: "PUT", path: one, handler: setHandler(writer) },
    { method: "DELETE", path: one, handler: deleteHandler(writer) },
    { method: "PUT", path: `${one}/expiry`, handler: expiryHandler(writer) },
    { method: "POST", path: `${one}/confirm`, handler: settleHandler(writer, true) },
    { method: "POST", path: `${one}/release`, handler: settleHandler(writer, false) },
    { method: "POST", path: `${one}/allocate`, handler: allocateHandler(writer) },
    { method: "POST", path: "/v1/batch", handler: batchHandler(writer) },
    { method: "POST", path: "/v1/sessions", handler: sessionHandler(writer) },
  ];
}

const CHANGE_ANSWER: WriteAnswer = { positions: false, done: answerChange };
const DELETE_ANSWER: WriteAnswer = { positions: false, done: answerDelete };
const BATCH_ANSWER: WriteAnswer = { positions: true, done: answerBatch };
const SESSION_ANSWER: WriteAnswer = { positions: false, done: answerSession };

/** POST /v1/counters/{key}/increment: the route that has to be fast. */
function incrementHandler(writer: WriteAccess): ApiHandler {
  return async function incrementCounter(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, true);
    const operation = parseIncrement(key, call.announcesBody() ? await jsonTextOf(call) : undefined);
    return perform({ call, command: commandOf(operation, once), answer: CHANGE_ANSWER }, writer);
  };
}

/** PUT /v1/counters/{key} */
function setHandler(writer: WriteAccess): ApiHandler {
  return async function setCounter(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    const expected = expectedRevision(call, true);
    const once = parseIdempotencyToken(call, true);
    const set = parseSet(key, call.announcesBody() ? await jsonTextOf(call) : undefined);
    const operation = expected === undefined ? set : { ...set, ifRevision: expected };
    return perform({ call, command: commandOf(operation, once), answer: CHANGE_ANSWER }, writer);
  };
}

/** DELETE /v1/counters/{key}: also deletes the `once` members. */
function deleteHandler(writer: WriteAccess): ApiHandler {
  return async function deleteCounter(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    const expected = expectedRevision(call, false);
    const once = parseIdempotencyToken(call, true);
    if (call.announcesBody() && (await call.body(BODY_BYTES_MAX)).length > 0) {
      throw new ProblemError("INVALID_BODY", "deleting a counter takes no body");
    }
    const remove = { kind: "delete", key } as const;
    const operation = expected === undefined ? remove : { ...remove, ifRevision: expected };
    return perform({ call, command: commandOf(operation, once), answer: DELETE_ANSWER }, writer);
  };
}

/** PUT /v1/counters/{key}/expiry: changes when a counter ends, and not its value. */
function expiryHandler(writer: WriteAccess): ApiHandler {
  return async function expireCounter(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    const expected = expectedRevision(call, false);
    const once = parseIdempotencyToken(call, true);
    const expiry = parseExpiryBody(key, call.announcesBody() ? await jsonTextOf(call) : undefined);
    const operation = expected === undefined ? expiry : { ...expiry, ifRevision: expected };
    return perform({ call, command: commandOf(operation, once), answer: CHANGE_ANSWER }, writer);
  };
}

/** POST /v1/counters/{key}/confirm and /release: end a hold. @param keeps whether what it added stays. */
function settleHandler(writer: WriteAccess, confirms: boolean): ApiHandler {
  return async function settleHold(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, true);
    const text = call.announcesBody() ? await jsonTextOf(call) : undefined;
    if (text === undefined) {
      throw new ProblemError("INVALID_BODY", 'a hold is named by a body such as {"once":"order-17"}');
    }
    const { once: id } = check(memberBody, parseJson(text), "member");
    const operation = { kind: "resolveHold", key, id, confirms } as const;
    return perform({ call, command: commandOf(operation, once), answer: CHANGE_ANSWER }, writer);
  };
}

/** POST /v1/counters/{key}/allocate */
function allocateHandler(writer: WriteAccess): ApiHandler {
  return async function allocateNumbers(context): Promise<Response> {
    const call = new Call(context);
    const key = keyOf(pathOf(call.target));
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, true);
    const operation = parseAllocate(key, call.announcesBody() ? await jsonTextOf(call) : undefined);
    const done = (from: Call, outcome: DoneOutcome, at: Position): Response => {
      const changed = defined(outcome.results[0], "allocate: one change has one result");
      const headers = headersOf(from, outcome);
      tag(headers, changed);
      return json(200, allocatedText(changed, operation.by, at), headers);
    };
    const answer: WriteAnswer = { positions: false, done };
    return perform({ call, command: commandOf(operation, once), answer }, writer);
  };
}

/** POST /v1/batch */
function batchHandler(writer: WriteAccess): ApiHandler {
  return async function writeBatch(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, true);
    const operation = parseBatch(call.announcesBody() ? await jsonTextOf(call) : undefined);
    return perform({ call, command: commandOf(operation, once), answer: BATCH_ANSWER }, writer);
  };
}

/** POST /v1/sessions */
function sessionHandler(writer: WriteAccess): ApiHandler {
  return async function openSession(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, false);
    if (call.announcesBody() && (await jsonTextOf(call)) !== undefined) {
      throw new ProblemError("INVALID_BODY", "opening a session takes no body");
    }
    const command = commandOf({ kind: "openSession" }, once);
    return perform({ call, command, answer: SESSION_ANSWER }, writer);
  };
}

/** A counter that does not exist has no revision, because nothing was added to it. */
function tag(headers: Record<string, string>, { revision }: DoneOutcome["results"][number]): void {
  if (revision > 0) headers["ETag"] = `"${revision}"`;
}

function answerChange(call: Call, outcome: DoneOutcome, at: Position): Response {
  const changed = defined(outcome.results[0], "change: one change has one result");
  const headers = headersOf(call, outcome);
  tag(headers, changed);
  if (!prefersText(call.header("accept"))) return json(200, changedText(changed, at), headers);
  headers["Content-Type"] = "text/plain; charset=utf-8";
  return new Response(`${changed.value}\n`, { status: 200, headers });
}

/** Without an ETag, because the counter is gone. */
function answerDelete(call: Call, outcome: DoneOutcome, at: Position): Response {
  const changed = defined(outcome.results[0], "delete: one change has one result");
  return json(200, changedText(changed, at), headersOf(call, outcome));
}

function answerBatch(call: Call, outcome: DoneOutcome, at: Position): Response {
  // All answers of an entry are made before the first is sent. Bytes take less memory than the thousands of pieces that a
  // concatenated string consists of.
  const body = Buffer.from(batchText(outcome, at));
  return new Response(body, { status: 200, headers: headersOf(call, outcome) });
}

function answerSession(call: Call, outcome: DoneOutcome, at: Position): Response {
  const session = defined(outcome.session, "session: a session that was opened has an id");
  return json(201, sessionText(session, at), headersOf(call, outcome));
}

function json(status: number, body: string, headers: Record<string, string>): Response {
  return new Response(body, { status, headers });
}

/* From a command to its answer. */

/** How to answer one kind of write. */
export interface WriteAnswer {
  /** Whether an error names the position of the operation. */
  readonly positions: boolean;
  done(call: Call, outcome: DoneOutcome, at: Position): Response;
}

interface Write {
  readonly call: Call;
  readonly command: Command;
  readonly answer: WriteAnswer;
}

/** What a write needs of the node. */
export interface WriteAccess extends Pick<NodeAccess, "toLeader"> {
  readonly service: Pick<NodeService, "write" | "status">;
}

/** Applies the write, here or at the leader. */
export function perform(
  { call, command, answer }: Write,
  { service, toLeader }: WriteAccess,
): Promise<Response> {
  const { caller } = call;
  const undecided = caller !== undefined && "kind" in caller ? caller : undefined;
  if (undecided === undefined) permit(call, () => needsOfOperation(command.operation), answer.positions);
  if (command.idempotency?.kind === "session" || command.operation.kind === "openSession")
    refuseStrangers(call);
  return toLeader({
    call,
    // A node that cannot judge a write leaves it to the leader.
    ask: () => (undecided === undefined ? service.write(command) : leaderOr(undecided, service)),
    answer: (result) => answerWrite({ call, command, answer }, result),
    repeatable: command.idempotency !== undefined,
  });
}

async function leaderOr(
  refusal: NodeRefusal,
  service: WriteAccess["service"],
): Promise<LeaderRedirect | NodeRefusal> {
  const { id, leader } = await service.status();
  // A client should leave a node whose state is wrong, and not come back with the next write.
  const isElsewhere = refusal.code !== "STATE_DIVERGED" && leader !== undefined && leader.id !== id;
  return isElsewhere ? { kind: "redirect", leader: leader.id, url: leader.url } : refusal;
}

export function commandOf(operation: Operation, once: IdempotencyToken | undefined): Command {
  return once === undefined ? { operation } : { operation, idempotency: once };
}

/** The headers of every successful write. */
export function headersOf(call: Call, outcome: DoneOutcome): Record<string, string> {
  const headers: Record<string, string> = {
    "Content-Type": "application/json",
    "X-Request-Id": call.requestId(),
  };
  if (outcome.replayed) headers["Idempotency-Replayed"] = "true";
  return headers;
}

function answerWrite(
  { call, command, answer }: Write,
  result: Exclude<WriteResult, LeaderRedirect>,
): Response {
  switch (result.kind) {
    case "applied":
      if (result.outcome.kind === "done") return answer.done(call, result.outcome, result);
      return answerRefused(result.outcome, { call, command, answer });
    case "failed":
      return problemResponse(result.code, result, call.requestId());
    default:
      return assertNever(result);
  }
}

const OF_THE_WHOLE = /^(?:IDEMPOTENCY|SESSION)_/;

type RefusedOutcome = Extract<Outcome, { readonly kind: "refused" }>;

function answerRefused(outcome: RefusedOutcome, { call, command, answer }: Write): Response {
  const { code, detail, position, replayed, limit } = outcome;
  // Errors about the idempotency key or the session concern the whole batch.
  const where = answer.positions && !OF_THE_WHOLE.test(code) ? { position } : {};
  const change = changesOf(command.operation)[position];
  const met = limit === undefined ? {} : { limit: { ...limit, remaining: remainingOf(change, limit.value) } };
  return problemResponse(code, { detail, replayed, ...where, ...met }, call.requestId());
}

/** How much of what it wanted to add would still have fitted. */
function remainingOf(change: Change | undefined, value: bigint): bigint {
  if (change?.kind !== "add" || change.by === 0n) return 0n;
  const { by, min = value, max = value } = change;
  const room = by > 0n ? max - value : value - min;
  return room > 0n ? room : 0n;
}

/* From a body to a command. */

/** The bodies of nearly all increments. */
const COMMON_BODY =
  /^[ \t\r\n]*\{[ \t\r\n]*(?:"by"[ \t\r\n]*:[ \t\r\n]*(-?(?:0|[1-9][0-9]{0,14}))[ \t\r\n]*)?\}[ \t\r\n]*$/;

/**
 * The increment that a body asks for.
 * @param text undefined if there is no body, which adds 1.
 * @throws {ProblemError} INVALID_JSON, INVALID_BODY.
 */
function parseIncrement(key: string, text: string | undefined): Add {
  if (text === undefined) return { kind: "add", key, by: 1n };
  const common = COMMON_BODY.exec(text);
  if (common !== null) return { kind: "add", key, by: BigInt(common[1] ?? "1") };
  return toAdd(key, check(incrementBody, parseJson(text), "increment"));
}

/**
 * The value that a body gives a counter.
 * @throws {ProblemError} INVALID_JSON, INVALID_BODY.
 */
function parseSet(key: string, text: string | undefined): SetValue {
  if (text === undefined) {
    throw new ProblemError("INVALID_BODY", 'setting a counter needs a body such as {"value":5}');
  }
  return toSet(key, check(setBody, parseJson(text), "setCounter"));
}

function toSet(key: string, { value, expires }: SetBody): SetValue {
  const set = { kind: "set", key, value } as const;
  if (expires === undefined) return set;
  return expires === "keep" ? { ...set, keepExpiry: true } : { ...set, expiry: expires };
}

/**
 * The end that a body gives a counter.
 * @throws {ProblemError} INVALID_JSON, INVALID_BODY.
 */
function parseExpiryBody(key: string, text: string | undefined): SetExpiry {
  if (text === undefined) {
    throw new ProblemError("INVALID_BODY", 'an end needs a body such as {"expires":"1h"}');
  }
  return toEnd(key, check(expiryBody, parseJson(text), "expiry").expires);
}

function toEnd(key: string, expires: Expiry | "never"): SetExpiry {
  return { kind: "expire", key, expiry: expires === "never" ? undefined : expires };
}

/**
 * The add that hands out as many numbers as a body asks for.
 * @throws {ProblemError} INVALID_JSON, INVALID_BODY.
 */
function parseAllocate(key: string, text: string | undefined): Add {
  if (text === undefined) {
    throw new ProblemError("INVALID_BODY", 'handing out numbers needs a body such as {"count":100}');
  }
  const { count, max } = check(allocateBody, parseJson(text), "allocate");
  return { kind: "add", key, by: count, ...(max === undefined ? {} : { max }) };
}

/**
 * The batch that a body asks for.
 * @throws {ProblemError} INVALID_JSON, INVALID_BODY, INVALID_BATCH, INVALID_KEY.
 */
export function parseBatch(text: string | undefined): Batch {
  if (text === undefined) {
    throw new ProblemError(
      "INVALID_BODY",
      'a batch needs a body such as {"operations":[{"key":"hits","by":1}]}',
    );
  }
  const common = parseCommonBatch(text);
  if (common !== undefined) return common;
  const input = parseJson(text);
  refuseSize(input);
  return { kind: "batch", changes: check(batchBody, input, "batch").operations.map(toChange) };
}

/** Refuses a batch of the wrong size before its operations are checked. */
function refuseSize(input: unknown): void {
  const operations = memberOf(input, "operations");
  if (!Array.isArray(operations) || (operations.length > 0 && operations.length <= BATCH_MAX)) return;
  const detail = `a batch takes 1 to ${BATCH_MAX} operations; got ${operations.length}`;
  throw new ProblemError("INVALID_BATCH", detail);
}

function toChange(operation: BatchBody["operations"][number], position: number): Change {
  switch (operation.op) {
    case "set":
      return { ...toSet(operation.key, operation), ...conditionOf(operation) };
    case "confirm":
    case "release":
      return {
        kind: "resolveHold",
        key: operation.key,
        id: operation.once,
        confirms: operation.op === "confirm",
      };
    case "expire":
      return { ...toEnd(operation.key, operation.expires), ...conditionOf(operation) };
    case "delete":
      return { kind: "delete", key: operation.key, ...conditionOf(operation) };
    default:
      return toAdd(operation.key, operation, { position });
  }
}

function conditionOf(operation: { readonly ifRevision?: ExpectedRevision | undefined }): {
  readonly ifRevision?: ExpectedRevision;
} {
  return operation.ifRevision === undefined ? {} : { ifRevision: operation.ifRevision };
}

/** Absent fields stay absent, because the command is stored and compared as the client sent it. */
function toAdd(key: string, body: IncrementBody, particulars?: { readonly position: number }): Add {
  const { per } = body;
  return {
    kind: "add",
    key,
    by: body.by ?? 1n,
    ...(body.min === undefined ? {} : { min: body.min }),
    ...(body.max === undefined ? {} : { max: body.max }),
    // "reject" is the default: with or without it, the request is the same.
    ...(body.onLimit === "saturate" ? { saturate: true as const } : {}),
    ...(body.once === undefined ? {} : { once: body.once }),
    ...endFor(body),
    ...(per === undefined ? {} : { per: perFor(key, { ...body, per }, particulars) }),
  };
}

function endFor({ expires, hold, renew }: IncrementBody): Pick<Add, "expiry"> {
  const expiry = hold ?? expires;
  if (expiry === undefined) return {};
  const renews = renew === true ? { renews: true as const } : {};
  return { expiry: { ...expiry, ...renews, ...(hold === undefined ? {} : { holds: true as const }) } };
}

/* The fast path for the batches that nearly all clients send: plain adds, as JSON libraries write them. */

const HEAD = /[ \t\r\n]*\{[ \t\r\n]*"operations"[ \t\r\n]*:[ \t\r\n]*\[/y;

/** One operation and what follows it. Keys of printable ASCII without escapes are valid, except for `.` and `..`. */
const OPERATION =
  /[ \t\r\n]*\{[ \t\r\n]*"key"[ \t\r\n]*:[ \t\r\n]*"([ !#-[\]-~]{1,512})"[ \t\r\n]*(?:,[ \t\r\n]*"by"[ \t\r\n]*:[ \t\r\n]*(-?(?:0|[1-9][0-9]{0,14}))[ \t\r\n]*)?\}[ \t\r\n]*([,\]])/y;

const TAIL = /[ \t\r\n]*\}[ \t\r\n]*$/y;

/** Undefined for all other texts, valid or not: the general parser decides. Equal operations become one change. */
export function parseCommonBatch(text: string): Batch | undefined {
  HEAD.lastIndex = 0;
  if (!HEAD.test(text)) return undefined;
  const changes: Add[] = [];
  const order = new Uint16Array(BATCH_MAX);
  let size = 0;
  /** The positions in `changes` by key and amount. */
  const known = new Map<string, number>();
  OPERATION.lastIndex = HEAD.lastIndex;
  for (;;) {
    const found = OPERATION.exec(text);
    if (found === null || size === BATCH_MAX) return undefined;
    const [, key = "", by = "1", next] = found;
    if (key === "." || key === "..") return undefined;
    // No key of this form holds a backslash.
    const said = by === "1" ? key : `${key}\\${by}`;
    let place = known.get(said);
    if (place === undefined) {
      place = changes.length;
      known.set(said, place);
      changes.push({ kind: "add", key, by: by === "1" ? 1n : BigInt(by) });
    }
    order[size++] = place;
    if (next === "]") break;
  }
  TAIL.lastIndex = OPERATION.lastIndex;
  if (!TAIL.test(text)) return undefined;
  if (changes.length === size) return { kind: "batch", changes };
  return { kind: "batch", changes, order: order.slice(0, size) };
}
