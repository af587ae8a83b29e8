/** The client: one object for a cluster, one method for each thing to ask. */

import { createToken, listTokens, revokeToken, setAccess } from "./access.ts";
import { checkVariant, INCREMENT_CHANGE, NEW_ADDRESSES, OPERATIONS, OPTIONS } from "./arguments.ts";
import type { HttpRequest, HttpResponse } from "./attempt.ts";
import { Caller, type CallerOptions } from "./call.ts";
import {
  callLimits,
  checkArray,
  checkKey,
  checkText,
  counterPath,
  describeType,
  formatCount,
  formatQuery,
  formatTime,
  type Int64,
  int64,
  milliseconds,
  optionalInt64,
  parseBaseUrl,
} from "./checks.ts";
import { batchDecoder, Combining, type CombiningOptions, type SendBatch } from "./combine.ts";
import {
  decodeAllocation,
  decodeBatchDone,
  decodeForwarded,
  decodeIncremented,
  decodeNodeView,
  decodePage,
  decodeReading,
  decodeSelection,
  decodeSum,
} from "./decode.ts";
import { Refused } from "./errors.ts";
import { type Increment, incrementBody } from "./increment.ts";
import { type Json, printExact } from "./json.ts";
import { listMembers, makeChange, openBackup, planChange, transfer } from "./operations.ts";
import { randomId } from "./random-id.ts";
import { Sessions } from "./session.ts";
import { clusterEvents, watch } from "./stream.ts";
import { withToken } from "./token.ts";
import { fetchTrusting } from "./trust.ts";
import type {
  AllocateOptions,
  Allocation,
  Anyone,
  BackupDownload,
  BatchDone,
  CallOptions,
  ClientOptions,
  ClusterEventOptions,
  ClusterStreamEvent,
  Counter,
  CreateTokenOptions,
  DeleteOptions,
  ExpireOperation,
  ExpireOptions,
  GetOptions,
  Incremented,
  ListOptions,
  Membership,
  MembershipChange,
  MembershipDone,
  MembershipPlan,
  NewAddresses,
  NewMember,
  NewToken,
  NodeView,
  Operation,
  Page,
  Reading,
  ReadOptions,
  Rights,
  Selection,
  SetOptions,
  SettleOperation,
  Sum,
  SumOptions,
  Tokens,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from "./types.ts";

/** As nodes have it: a key that curl was given in quotes may hold spaces inside. */
const IDEMPOTENCY_KEY = /^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$/;

function selectFetch({ fetch: given, ca }: ClientOptions): typeof fetch {
  if (given !== undefined && ca !== undefined) throw new RangeError("give either fetch or ca, not both");
  if (ca !== undefined) return fetchTrusting(ca);
  // Browsers insist that fetch is called on the global object.
  return given ?? ((input, init) => fetch(input, init));
}

export class RaftallyClient {
  readonly #options: CallerOptions;
  readonly #caller: Caller;
  readonly #sessions: Sessions | undefined;

  /** @throws {RangeError} with a sentence that says which option is wrong. */
  constructor(options: ClientOptions) {
    OPTIONS.client.check(options);
    if (!Array.isArray(options.urls)) throw new RangeError("urls must be a list of the nodes' URLs");
    if (options.urls.length === 0) throw new RangeError("urls must name at least one node");
    const { discoverMs = 1_000 } = options;
    this.#options = {
      urls: [...new Set(options.urls.map(parseBaseUrl))],
      fetch: withToken(selectFetch(options), options.token),
      timeoutMs: milliseconds("timeoutMs", options.timeoutMs ?? 10_000),
      attemptTimeoutMs: milliseconds("attemptTimeoutMs", options.attemptTimeoutMs ?? 1_500),
      backoffMsMin: milliseconds("backoffMsMin", options.backoffMsMin ?? 50),
      backoffMsMax: milliseconds("backoffMsMax", options.backoffMsMax ?? 1_000),
      discoverMs: discoverMs === 0 ? 0 : milliseconds("discoverMs", discoverMs),
    };
    this.#caller = new Caller(this.#options);
    const inSessions = options.exactlyOnce === "sessions";
    this.#sessions = inSessions ? new Sessions(this.#caller, this.#options.timeoutMs) : undefined;
  }

  /**
   * Adds to a counter, exactly once despite retries. A counter that does not exist counts as 0.
   * @param change the amount, or an object with `by` and other fields; 1 by default.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async increment(
    key: string,
    change: Increment | Int64 = {},
    options: WriteOptions = {},
  ): Promise<Incremented> {
    OPTIONS.increment.check(options);
    return this.#write(incrementRequest(key, change), options, decodeIncremented);
  }

  /**
   * Gives a counter this value, on a condition if one is given.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async set(key: string, value: Int64, options: SetOptions = {}): Promise<Incremented> {
    OPTIONS.set.check(options);
    return this.#write(setRequest(key, value, options), options, decodeIncremented);
  }

  /**
   * Says when a counter ends: after a duration such as `1h`, at a moment, or `never`. Its value stays.
   * @throws {Refused} COUNTER_NOT_FOUND and others | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async expire(key: string, expires: string | Date, options: ExpireOptions = {}): Promise<Incremented> {
    OPTIONS.expire.check(options);
    return this.#write(expireRequest(key, expires, options), options, decodeIncremented);
  }

  /**
   * Keeps what an increment with `hold` has added for its `once` member.
   * @throws {Refused} HOLD_NOT_FOUND once its time is over, and others | {Unavailable} | {OutcomeUnknown}, or the
   *   signal's reason.
   */
  async confirm(key: string, once: string, options: WriteOptions = {}): Promise<Incremented> {
    OPTIONS.write.check(options);
    return this.#write(resolveHoldRequest(key, "confirm", once), options, decodeIncremented);
  }

  /**
   * Takes back what an increment with `hold` has added, before its time.
   * @throws {Refused} HOLD_NOT_FOUND if it was confirmed, and others | {Unavailable} | {OutcomeUnknown}, or the signal's
   *   reason.
   */
  async release(key: string, once: string, options: WriteOptions = {}): Promise<Incremented> {
    OPTIONS.write.check(options);
    return this.#write(resolveHoldRequest(key, "release", once), options, decodeIncremented);
  }

  /**
   * Removes a counter and its `once` members. Done, with `changed: false`, if there is no such counter.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async delete(key: string, options: DeleteOptions = {}): Promise<Incremented> {
    OPTIONS.delete.check(options);
    return this.#write(deleteRequest(key, options), options, decodeIncremented);
  }

  /**
   * Takes the next `count` numbers of a counter, 1 to 1,000,000,000, which nobody else gets; the first one ever is 1.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async allocate(key: string, count: Int64, options: AllocateOptions = {}): Promise<Allocation> {
    OPTIONS.allocate.check(options);
    return this.#write(allocateRequest(key, count, options), options, decodeAllocation);
  }

  /**
   * Does all operations in order, or none. 1 to 1,000 of them.
   * @throws {Refused} (its `position` says which one) | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async batch(
    operations: readonly (Operation | ExpireOperation | SettleOperation)[],
    options: WriteOptions = {},
  ): Promise<BatchDone> {
    OPTIONS.write.check(options);
    return this.#write(batchRequest(operations), options, decodeBatchDone);
  }

  /**
   * Adds increments up while a request is out and sends the sums together, for programs that count very much:
   *
   *     await using counting = client.combining();
   *     await counting.increment("views");                 // resolves when it is durable
   *
   * Close it at the end, so that the gathered increments are sent.
   * @throws {RangeError} with a sentence that says which option is wrong.
   */
  combining(options: CombiningOptions = {}): Combining {
    OPTIONS.combining.check(options);
    const send: SendBatch = (request, operations, limits) =>
      this.#write(request, limits, batchDecoder(operations));
    return new Combining(send, options, this.#options.timeoutMs);
  }

  /**
   * A counter's value, or with `per` that of the current period; undefined if it was never written.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async get(key: string, options: GetOptions = {}): Promise<Reading | undefined> {
    OPTIONS.get.check(options);
    const { per, zone } = options;
    const path = `${counterPath(key)}${formatQuery({ per, zone, ...readParameters(options) })}`;
    try {
      return await this.#read(path, options, decodeReading);
    } catch (error) {
      if (error instanceof Refused && error.code === "COUNTER_NOT_FOUND") return undefined;
      throw error;
    }
  }

  /**
   * One page of counters, in order of the bytes of their keys, or of their values.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async list(options: ListOptions = {}): Promise<Page> {
    OPTIONS.list.check(options);
    const { prefix, match, order, limit, cursor } = options;
    const parameters = { prefix, match, order, limit: limit?.toString(), cursor, ...readParameters(options) };
    return this.#read(`/v1/counters${formatQuery(parameters)}`, options, decodePage);
  }

  /** Every counter, page by page. Each page is read at its own moment. Throws as {@link list} does. */
  async *counters(options: ListOptions = {}): AsyncGenerator<Counter, void, void> {
    let page = await this.list(options);
    yield* page.counters;
    while (page.cursor !== undefined) {
      page = await this.list({ ...options, cursor: page.cursor });
      yield* page.counters;
    }
  }

  /**
   * The sum of the counters below a prefix, and how many there are, all at one moment; with `depth` also of each group
   * of them that has the next segments of the key in common.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async sum(options: SumOptions = {}): Promise<Sum> {
    OPTIONS.sum.check(options);
    const depth = formatCount("depth", options.depth);
    const parameters = { prefix: options.prefix, depth, ...readParameters(options) };
    return this.#read(`/v1/sum${formatQuery(parameters)}`, options, decodeSum);
  }

  /**
   * Several counters as they are at one moment: those that exist of `names`, each a key or a glob as in `match` of
   * {@link list} ({@link escapeGlob} for keys that hold `*`, `?`, `[` or a backslash). At most 100 names.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async query(names: readonly string[], options: ReadOptions = {}): Promise<Selection> {
    OPTIONS.query.check(options);
    checkArray("the names", names, "INVALID_QUERY");
    const expression = names.map(encodeName).join(",");
    const rest = formatQuery(readParameters(options)).replace("?", "&");
    return this.#read(`/v1/query?expression=${expression}${rest}`, options, decodeSelection);
  }

  /**
   * Changes of counters as they happen, until the signal aborts:
   *
   *     for await (const event of client.watch({ prefix: "stock:", signal })) {
   *       if (event.kind === "change") show(event.key, event.value);
   *     }
   *
   * If the node dies, the watch continues at another one, directly after the last event. Nothing is read ahead of the
   * loop.
   * @throws {Refused} at once for what cannot be watched; the loop throws {Refused} | {Unavailable}.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<WatchEvent, void, void> {
    OPTIONS.watch.check(options);
    return watch(this.#caller, options);
  }

  /**
   * Elections, role changes, snapshots, faults and, if asked for, pictures: of one node, the one at `url`, or whichever
   * answers. For the events of all nodes, ask each. Runs until the signal aborts, as {@link watch}.
   */
  clusterEvents(
    options: ClusterEventOptions & { readonly url?: string } = {},
  ): AsyncGenerator<ClusterStreamEvent, void, void> {
    OPTIONS.clusterEvents.check(options);
    const { url } = options;
    if (url === undefined) return clusterEvents(this.#caller, options);
    const only = new Caller({ ...this.#options, urls: [parseBaseUrl(url)], discoverMs: 0 });
    return clusterEvents(only, options);
  }

  /**
   * What one node says about itself and the cluster; works without a leader.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async status(options: CallOptions = {}): Promise<NodeView> {
    OPTIONS.call.check(options);
    return this.#read("/v1/cluster", options, decodeNodeView);
  }

  /**
   * Who belongs to the cluster, as the leader sees it while one is known, else as the node that answers does.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async members(options: CallOptions = {}): Promise<Membership> {
    OPTIONS.call.check(options);
    return listMembers(this.#caller, callLimits(options));
  }

  /**
   * Changes the membership; resolves when the change is in force. What only needs time (another change is under way, a
   * learner has not caught up) is tried again until the call's time is over.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async change(change: MembershipChange, options: CallOptions = {}): Promise<MembershipDone> {
    OPTIONS.call.check(options);
    return makeChange(this.#caller, change, callLimits(options));
  }

  /**
   * What {@link change} would mean for the cluster, and whether it would be refused now. Nothing is changed.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async plan(change: MembershipChange, options: CallOptions = {}): Promise<MembershipPlan> {
    OPTIONS.call.check(options);
    return planChange(this.#caller, change, callLimits(options));
  }

  /** The new node becomes a learner. As {@link change}. */
  async addMember(member: NewMember, options: CallOptions = {}): Promise<MembershipDone> {
    return this.change({ kind: "add", member }, options);
  }

  /** The learner `id` gets a vote once it has caught up. As {@link change}. */
  async promoteMember(id: string, options: CallOptions = {}): Promise<MembershipDone> {
    return this.change({ kind: "promote", id }, options);
  }

  /** `id` leaves the cluster for good. As {@link change}. */
  async removeMember(id: string, options: CallOptions = {}): Promise<MembershipDone> {
    return this.change({ kind: "remove", id }, options);
  }

  /** In one change the learner `by` gets a vote and `id` leaves. As {@link change}. */
  async replaceMember(id: string, by: string, options: CallOptions = {}): Promise<MembershipDone> {
    return this.change({ kind: "replace", id, by }, options);
  }

  /** Changes the addresses of the member `id`; an address that is left out stays. As {@link change}. */
  async moveMember(id: string, to: NewAddresses, options: CallOptions = {}): Promise<MembershipDone> {
    NEW_ADDRESSES.check(to);
    return this.change({ ...to, kind: "move", id }, options);
  }

  /**
   * Hands leadership over, to `to` or to the voter that is furthest; resolves with who leads then.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async transfer(
    to?: string,
    options: CallOptions = {},
  ): Promise<{ readonly id: string; readonly url: string }> {
    OPTIONS.call.check(options);
    return transfer(this.#caller, to, callLimits(options));
  }

  /**
   * A backup of all counters, from the node that answers first. `timeoutMs`, 120,000 by default, is the time until it
   * begins to arrive; the stream then takes as long as it takes, or until the signal aborts.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async backup(options: CallOptions = {}): Promise<BackupDownload> {
    OPTIONS.call.check(options);
    return openBackup(this.#caller, callLimits(options));
  }

  /**
   * The tokens of all clients, and what may be done without one. As everything about tokens, this needs the right to operate.
   * @throws {Refused} | {Unavailable}, or the signal's reason.
   */
  async tokens(options: CallOptions = {}): Promise<Tokens> {
    OPTIONS.call.check(options);
    return listTokens(this.#caller, callLimits(options));
  }

  /**
   * Makes a token for a client: `createToken("shop", { read: [""], count: ["stock:"] })` may read every counter, and count in
   * those that begin with `stock:`.
   * @throws {Refused} TOKEN_EXISTS and others | {Unavailable} | {OutcomeUnknown}: revoke the token, and create it again; or the
   *   signal's reason.
   */
  async createToken(name: string, may: Rights, options: CreateTokenOptions = {}): Promise<NewToken> {
    OPTIONS.createToken.check(options);
    const { expires } = options;
    const token = { name, may, ...(expires === undefined ? {} : { expires }) };
    return createToken(this.#caller, token, callLimits(options));
  }

  /**
   * From now on nobody can use the token.
   * @throws {Refused} TOKEN_NOT_FOUND and others | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async revokeToken(name: string, options: CallOptions = {}): Promise<void> {
    OPTIONS.call.check(options);
    return revokeToken(this.#caller, name, callLimits(options));
  }

  /**
   * Says what may be done without a token: `{}` for nothing, `{ count: ["views:"] }`, or `"everything"`. Making the same call
   * again is safe.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async setAccess(anyone: Anyone, options: CallOptions = {}): Promise<Anyone> {
    OPTIONS.call.check(options);
    return setAccess(this.#caller, anyone, callLimits(options));
  }

  /**
   * For nodes, which pass the writes of other ports on to the leader: operations as the log has them, in base64, and what became
   * of them.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async passOn(operation: string, by: string, options: WriteOptions = {}): Promise<string> {
    OPTIONS.write.check(options);
    const request: HttpRequest = {
      method: "POST",
      path: "/v1/operations",
      headers: { "raftally-forwarded-by": by },
      body: printExact({ operation }),
    };
    return this.#write(request, options, decodeForwarded);
  }

  async #write<T>(
    request: HttpRequest,
    options: WriteOptions,
    decode: (response: HttpResponse) => T,
  ): Promise<T> {
    const headers: Record<string, string> = { ...request.headers, accept: "application/json" };
    if (request.body !== undefined) headers["content-type"] = "application/json";
    const limits = callLimits(options);
    const { place } = options;
    if (this.#sessions !== undefined && options.idempotencyKey === undefined) {
      return this.#sessions.write({ request: { ...request, headers }, decode, limits, place });
    }
    if (place !== undefined)
      throw new Refused("INVALID_HEADER", "place is for a client that uses sessions", []);
    const idempotencyKey = options.idempotencyKey ?? randomId();
    if (!IDEMPOTENCY_KEY.test(idempotencyKey)) {
      throw new Refused(
        "INVALID_HEADER",
        "an idempotency key is 1 to 255 printable ASCII characters, no space at either end",
        [],
      );
    }
    // As a string of RFC 8941, so that a key may begin with a quote.
    headers["idempotency-key"] = `"${idempotencyKey.replace(/["\\]/g, "\\$&")}"`;
    const effect = { kind: "once", idempotencyKey } as const;
    return this.#caller.run({ request: { ...request, headers }, effect, decode, ...limits });
  }

  async #read<T>(path: string, options: CallOptions, decode: (response: HttpResponse) => T): Promise<T> {
    return this.#caller.run({
      request: { method: "GET", path, headers: { accept: "application/json" } },
      effect: { kind: "none" },
      decode,
      ...callLimits(options),
    });
  }
}

/** Query parameters that all reads share. */
function readParameters({
  consistency,
  minIndex,
}: ReadOptions): Readonly<Record<string, string | undefined>> {
  return { consistency, minIndex: formatCount("minIndex", minIndex) };
}

/** Commas part the names, so those within are encoded, and the others are not. */
function encodeName(name: string): string {
  checkText("a name", name);
  return encodeURIComponent(name);
}

/** A glob that matches `text` and nothing else. */
export function escapeGlob(text: string): string {
  return text.replace(/[*?[\]\\]/g, "\\$&");
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY. */
function incrementRequest(key: string, change: Increment | Int64): HttpRequest {
  const isAmount = typeof change === "number" || typeof change === "bigint";
  if (!isAmount && typeof change !== "object") {
    throw new Refused(
      "INVALID_BODY",
      `the amount must be a bigint or a number, not ${describeType(change)}`,
      [],
    );
  }
  if (!isAmount) INCREMENT_CHANGE.check(change);
  const body = printExact(isAmount ? { by: int64("the amount", change) } : incrementBody(change));
  return { method: "POST", path: `${counterPath(key)}/increment`, headers: {}, body };
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY, INVALID_HEADER. */
function setRequest(key: string, value: Int64, options: SetOptions): HttpRequest {
  const { ifRevision, ifAbsent, ifExists } = options;
  const conditions = [ifRevision !== undefined, ifAbsent === true, ifExists === true];
  if (conditions.filter((is) => is).length > 1) {
    throw new Refused("INVALID_HEADER", "give one of ifRevision, ifAbsent and ifExists, not several", []);
  }
  const headers: Record<string, string> = {};
  if (ifAbsent === true || ifRevision === 0) headers["if-none-match"] = "*";
  else if (ifExists === true) headers["if-match"] = "*";
  else if (ifRevision !== undefined) headers["if-match"] = formatETag(ifRevision);
  const body = printExact({ value: int64("value", value), expires: formatTime(options.expires) });
  return { method: "PUT", path: counterPath(key), headers, body };
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY, INVALID_HEADER. */
function expireRequest(key: string, expires: string | Date, { ifRevision }: ExpireOptions): HttpRequest {
  const headers: Record<string, string> =
    ifRevision === undefined ? {} : { "if-match": formatETag(ifRevision) };
  const body = printExact({ expires: formatTime(expires) });
  return { method: "PUT", path: `${counterPath(key)}/expiry`, headers, body };
}

/** @throws {Refused} INVALID_KEY. */
function resolveHoldRequest(key: string, action: "confirm" | "release", once: string): HttpRequest {
  return { method: "POST", path: `${counterPath(key)}/${action}`, headers: {}, body: printExact({ once }) };
}

/** @throws {Refused} INVALID_KEY, INVALID_HEADER. */
function deleteRequest(key: string, { ifRevision, ifExists }: DeleteOptions): HttpRequest {
  if (ifRevision !== undefined && ifExists === true) {
    throw new Refused("INVALID_HEADER", "give either ifRevision or ifExists, not both", []);
  }
  const headers: Record<string, string> = {};
  if (ifExists === true) headers["if-match"] = "*";
  else if (ifRevision !== undefined) headers["if-match"] = formatETag(ifRevision);
  return { method: "DELETE", path: counterPath(key), headers };
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY. */
function allocateRequest(key: string, count: Int64, { max }: AllocateOptions): HttpRequest {
  const body = printExact({ count: int64("count", count), max: optionalInt64("max", max) });
  return { method: "POST", path: `${counterPath(key)}/allocate`, headers: {}, body };
}

/** @throws {Refused} INVALID_KEY, INVALID_BODY. */
function batchRequest(operations: readonly (Operation | ExpireOperation | SettleOperation)[]): HttpRequest {
  checkArray("the operations", operations, "INVALID_BODY");
  const body = printExact({ operations: operations.map(operationBody) });
  return { method: "POST", path: "/v1/batch", headers: {}, body };
}

function operationBody(operation: Operation | ExpireOperation | SettleOperation): Json {
  // A misspelt `op`, or null, must not count as an increment.
  checkVariant(OPERATIONS, operation, "op", operation?.op === undefined ? "increment" : operation.op);
  const { op, key } = operation;
  checkKey(key);
  switch (op) {
    case "set": {
      const { value, expires, ifRevision } = operation;
      return { op, key, value: int64("value", value), expires: formatTime(expires), ifRevision };
    }
    case "confirm":
    case "release":
      return { op, key, once: operation.once };
    case "expire":
      return { op, key, expires: formatTime(operation.expires), ifRevision: operation.ifRevision };
    case "delete":
      return { op, key, ifRevision: operation.ifRevision };
    default:
      return { key, ...incrementBody(operation) };
  }
}

function formatETag(revision: number): string {
  if (Number.isSafeInteger(revision) && revision >= 1) return `"${revision}"`;
  throw new Refused(
    "INVALID_HEADER",
    "ifRevision must be the revision of a counter: a whole number from 1 on",
    [],
  );
}
