/**
 * Combining: adds up increments while a request is under way, or for a given time, and sends the sums in one batch, a
 * combined request. Each caller is told when its increment is durable. A counter in memory that is written now and then
 * does the same addition, but loses counts when the process dies.
 *
 * Each combined request is one write of the client: it has one idempotency key (or one place in the client's session)
 * and is retried with the same body, so it counts once. It is applied entirely or not at all. If one counter causes a
 * refusal, only the callers of that counter get the error, and the other sums are sent again in a new request.
 *
 * A call for a counter whose sum is waiting costs a map lookup and an addition: all its callers share one promise.
 */

import type { HttpRequest, HttpResponse } from "./attempt.ts";
import { checkKey, INT64_MAX, INT64_MIN, type Int64, int64, milliseconds } from "./checks.ts";
import { decodeBatchDone } from "./decode.ts";
import { OutcomeUnknown, Refused, Unavailable } from "./errors.ts";
import { Malformed } from "./readers.ts";
import type { BatchDone, CallOptions, Counter, LogPosition } from "./types.ts";

declare global {
  /** As the library of ESNext has it, for programs that are compiled against an older one. */
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/** How increments are gathered; every field may be left out. */
export interface CombiningOptions {
  /**
   * How long increments are gathered before they are sent, in ms, counted from the first one of a request; 0 gathers
   * what one turn of the event loop brings. By default they are gathered until the previous request has returned, and
   * sent at once if there is none.
   */
  readonly lingerMs?: number;
  /** Counters in one request, 1 to 1,000; 1,000 by default. A request that is full does not wait for the one before. */
  readonly maxKeys?: number;
  /** Requests that may be out at the same time, 1 to 64; 4 by default. */
  readonly maxInFlight?: number;
  /** Calls that may wait for their answer, 1,000,000 by default; those beyond are refused at once with `Unavailable`. */
  readonly maxPending?: number;
  /**
   * The same in bytes: what the sums that wait take up in memory, about. 67,108,864 by default. Only the first call for
   * a counter takes any; those that join its sum are free.
   */
  readonly maxPendingBytes?: number;
  /** For a whole request, all its attempts and pauses included, in ms; the client's by default. */
  readonly timeoutMs?: number;
  /**
   * Ends it: what was not sent is rejected with the signal's reason, and what was sent with `OutcomeUnknown` unless it
   * surely has not counted.
   */
  readonly signal?: AbortSignal;
  /** Told of every sum that was not counted, or may not have been. For programs that do not await their increments. */
  readonly onFailure?: (failure: CombiningFailure) => void;
}

/** A counter after one request: the same object for all callers whose increments were added together in it. */
export interface Combined extends Counter, LogPosition {
  /** The counter's value after the whole sum, not after this caller's part of it: before the sum it was `value - by`. */
  readonly value: bigint;
  /** What was added: the sum of the increments of `calls` calls. */
  readonly by: bigint;
  /** How many calls were combined, this one included. */
  readonly calls: number;
  /** Whether this is the outcome of an earlier attempt of the same request. */
  readonly replayed: boolean;
}

/** Increments of one counter that were added together. */
export interface CombinedSum {
  readonly key: string;
  readonly by: bigint;
  readonly calls: number;
}

/** Sums that failed together, and why. */
export interface CombiningFailure {
  /** What their callers were rejected with: `Refused`, `Unavailable`, `OutcomeUnknown`, or the signal's reason. */
  readonly error: unknown;
  /**
   * In the order of the request. After an `OutcomeUnknown` this is all that the request held: a batch of
   * `failure.sums.map(({ key, by }) => ({ key, by }))` with `idempotencyKey: error.idempotencyKey`, or for a client with
   * sessions with `place: error.place` by that same client, asks for its outcome without counting twice.
   */
  readonly sums: readonly CombinedSum[];
}

/** What a node takes in one batch (`BATCH_MAX` of src/counter/validate.ts). */
const KEYS_MAX = 1_000;
const IN_FLIGHT_MAX = 64;
const PENDING_MAX = 1_000_000;
const PENDING_BYTES_MAX = 67_108_864;
/**
 * However long a request had to wait for those before it, it gets this time of its own if they got through, or a tenth
 * of that of a call if that is less. In ms.
 */
const GRACE_MS = 1_000;

/** Carries a batch through, as any write. @param operations how many results the answer must have. */
export type SendBatch = (
  request: HttpRequest,
  operations: number,
  options: CallOptions,
) => Promise<BatchDone>;

/** Made by `client.combining()`. */
export class Combining {
  readonly #send: SendBatch;
  readonly #lingerMs: number | undefined;
  readonly #keysMax: number;
  readonly #inFlightMax: number;
  readonly #timeoutMs: number;
  readonly #bytesMax: number;
  readonly #signal: AbortSignal | undefined;
  readonly #onFailure: ((failure: CombiningFailure) => void) | undefined;
  /** 0 once it is closed. */
  #pendingMax: number;
  /** Calls without an outcome, and the memory of their sums. */
  #pending = 0;
  #bytes = 0;
  /** The sums that were not sent and may grow, by their keys. */
  #sums = new Map<string, PendingSum>();
  /** What was not sent, the oldest first. Only the last one gets new sums; all may grow. */
  #queue: CombinedRequest[] = [];
  /** What was sent and has no outcome, and the latest of these. */
  readonly #inFlight = new Set<CombinedRequest>();
  #latest: CombinedRequest | undefined;
  #isScheduled = false;
  /** Whether the last request to end found no node in time. */
  #isDown = false;
  #closed: Promise<void> | undefined;

  /** @throws {RangeError} with a sentence that says which option is wrong. */
  constructor(send: SendBatch, options: CombiningOptions, timeoutMs: number) {
    const { lingerMs, signal } = options;
    this.#send = send;
    // 0 is no time for a timer, but a good answer here.
    this.#lingerMs = lingerMs === undefined || lingerMs === 0 ? lingerMs : milliseconds("lingerMs", lingerMs);
    this.#keysMax = checkPositiveInteger("maxKeys", options.maxKeys ?? KEYS_MAX, KEYS_MAX);
    this.#inFlightMax = checkPositiveInteger("maxInFlight", options.maxInFlight ?? 4, IN_FLIGHT_MAX);
    this.#pendingMax = checkPositiveInteger("maxPending", options.maxPending ?? PENDING_MAX);
    this.#bytesMax = checkPositiveInteger("maxPendingBytes", options.maxPendingBytes ?? PENDING_BYTES_MAX);
    this.#timeoutMs = milliseconds("timeoutMs", options.timeoutMs ?? timeoutMs);
    this.#signal = signal;
    this.#onFailure = options.onFailure;
    signal?.addEventListener("abort", this.#abort);
  }

  /** Calls that have no outcome yet. */
  get pending(): number {
    return this.#pending;
  }

  /**
   * Adds to a counter together with others. Resolves when the request that it went into is durable on a majority, with
   * what that request did to the counter: the value after the whole sum, not after this call's part of it.
   *
   * Rejects with `Refused` if the counter cannot take the sum that this call is part of, all of it; `Unavailable` if
   * nothing was changed and no node could serve, or if too much is waiting already; `OutcomeUnknown` if the whole
   * request may or may not count; the signal's reason. A promise that is not awaited may reject without ending the
   * process: `onFailure`, `flush` and `close` report the failure. An invalid `by` or third argument is reported to
   * the caller only.
   * @param by 1 when left out; negative to count down.
   * @param options is refused: a sum cannot honour the limits, TTL or idempotency key of one call.
   */
  increment(key: string, by: Int64 = 1, options?: never): Promise<Combined> {
    if (options !== undefined) {
      const detail = "a combined increment takes no options; use client.increment() for this call";
      return Promise.reject(new Refused("INVALID_BODY", detail, []));
    }
    if (typeof by === "number" && this.#pending < this.#pendingMax) {
      const sum = this.#sums.get(key);
      if (sum?.addNumber(by) === true) {
        this.#pending += 1;
        return sum.promise;
      }
    }
    return this.#incrementSlowly(key, by);
  }

  /**
   * Sends what was gathered without waiting for more, and resolves when every increment made so far has its outcome.
   * Rejects with the first failure among those that had none when this was called.
   */
  async flush(): Promise<void> {
    const last = this.#queue.at(-1);
    if (last !== undefined) {
      last.isDue = true;
      this.#schedule();
    }
    const failures = await Promise.all([...this.#inFlight, ...this.#queue].map((combined) => combined.ended));
    for (const failure of failures) if (failure !== undefined) throw failure[0];
  }

  /** Takes no more increments, and otherwise does as {@link flush}. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  /** As {@link close}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#pendingMax = 0;
    try {
      await this.flush();
    } finally {
      this.#signal?.removeEventListener("abort", this.#abort);
    }
  }

  /** The first increment of a counter, one that needs a bigint, and one that is refused. */
  #incrementSlowly(key: string, by: Int64): Promise<Combined> {
    let small: number | bigint;
    try {
      small = compact(int64("by", by));
    } catch (error) {
      return Promise.reject(error);
    }
    const open = this.#sums.get(key);
    if (this.#pending < this.#pendingMax && open !== undefined) {
      if ((typeof small === "number" && open.addNumber(small)) || open.addBigInt(BigInt(small))) {
        this.#pending += 1;
        return open.promise;
      }
    }
    try {
      this.#checkRoom();
      checkKey(key);
    } catch (error) {
      return this.#refuse({ key, by: BigInt(small), calls: 1 }, error);
    }
    const sum = new PendingSum(key, small);
    this.#pending += 1;
    this.#bytes += sum.memoryBytes;
    this.#sums.set(key, sum);
    this.#enqueue(sum);
    return sum.promise;
  }

  /** @throws {Unavailable}, or the signal's reason. */
  #checkRoom(): void {
    if (this.#signal?.aborted === true) throw this.#signal.reason;
    if (this.#closed !== undefined)
      throw new Unavailable("SHUTTING_DOWN", "it was closed before this call", []);
    if (this.#pending >= this.#pendingMax) {
      throw new Unavailable("OVERLOADED", `${this.#pending} calls wait for their answer already`, []);
    }
    if (this.#bytes >= this.#bytesMax) {
      const detail = `the sums of the calls that wait for their answer take up ${this.#bytes} bytes already`;
      throw new Unavailable("OVERLOADED", detail, []);
    }
  }

  #refuse(sum: CombiningFailure["sums"][number], error: unknown): Promise<Combined> {
    const rejected = Promise.reject(error);
    rejected.catch(() => undefined);
    this.#report({ error, sums: [sum] });
    return rejected;
  }

  /** Puts a new sum into the request that is being gathered, or begins the next one. */
  #enqueue(sum: PendingSum): void {
    const last = this.#queue.at(-1);
    const combined = last?.hasRoomFor(sum, this.#keysMax) === true ? last : this.#beginRequest();
    combined.add(sum);
    if (this.#isReady()) this.#schedule();
  }

  #beginRequest(): CombinedRequest {
    const combined = new CombinedRequest(performance.now());
    this.#queue.push(combined);
    if (this.#lingerMs !== undefined && this.#lingerMs > 0) {
      combined.timer = setTimeout(() => {
        combined.isDue = true;
        this.#pump();
      }, this.#lingerMs);
    }
    return combined;
  }

  /** Whether the oldest request need not be gathered any longer. */
  #isReady(): boolean {
    const [first, second] = this.#queue;
    if (first === undefined) return false;
    if (first.isDue || second !== undefined || first.sums.length >= this.#keysMax) return true;
    return this.#lingerMs === undefined ? this.#latest === undefined : this.#lingerMs === 0;
  }

  /** What the rest of this turn of the event loop brings is still taken along. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    nextTurn(() => {
      this.#isScheduled = false;
      this.#pump();
    });
  }

  #pump(): void {
    while (this.#inFlight.size < this.#inFlightMax && this.#isReady()) {
      const combined = this.#queue.shift();
      if (combined === undefined) return;
      clearTimeout(combined.timer);
      if (this.#queue.length === 0) this.#sums = new Map();
      else for (const sum of combined.sums) if (this.#sums.get(sum.key) === sum) this.#sums.delete(sum.key);
      this.#inFlight.add(combined);
      this.#latest = combined;
      void this.#deliver(combined);
    }
  }

  /** Sends a request. After the refusal of one of its sums, sends the others again. Never rejects. */
  async #deliver(combined: CombinedRequest): Promise<void> {
    let left: readonly PendingSum[] = combined.sums;
    while (left.length > 0) left = await this.#attempt(combined, left);
    this.#inFlight.delete(combined);
    if (this.#latest === combined) this.#latest = undefined;
    combined.end();
    if (this.#isReady()) this.#schedule();
  }

  /** Settles the callers of `sums`. Resolves with the sums to send again. */
  async #attempt(combined: CombinedRequest, sums: readonly PendingSum[]): Promise<readonly PendingSum[]> {
    let done: BatchDone;
    try {
      const timeoutMs = this.#timeLeft(combined);
      const options = this.#signal === undefined ? { timeoutMs } : { timeoutMs, signal: this.#signal };
      done = await this.#send(batchRequest(sums), sums.length, options);
    } catch (error) {
      this.#isDown = error instanceof Unavailable || error instanceof OutcomeUnknown;
      const refused = error instanceof Refused ? sums[error.position ?? -1] : undefined;
      if (refused === undefined) {
        this.#fail(combined, sums, error);
        return [];
      }
      this.#fail(combined, [refused], refusalForSum(refused, error));
      return sums.filter((sum) => sum !== refused);
    }
    this.#isDown = false;
    for (const [at, sum] of sums.entries()) {
      this.#release(sum);
      sum.succeed(done, at);
    }
    return [];
  }

  /**
   * For a request that leaves now. A call is to end within the time of a call, counted from when its request was begun.
   * @throws {Unavailable} if that is over, and those before it did not get through either.
   */
  #timeLeft({ startedMs }: CombinedRequest): number {
    const deadline = startedMs + (this.#lingerMs ?? 0) + this.#timeoutMs;
    const left = Math.min(deadline - performance.now(), this.#timeoutMs);
    const grace = Math.min(GRACE_MS, this.#timeoutMs / 10);
    if (left >= grace || !this.#isDown) return Math.max(left, grace);
    throw new Unavailable("UNREACHABLE", "its time passed behind requests that no node could serve", []);
  }

  #release(sum: PendingSum): void {
    this.#pending -= sum.calls;
    this.#bytes -= sum.memoryBytes;
  }

  #fail(combined: CombinedRequest, sums: readonly PendingSum[], error: unknown): void {
    combined.noteFailure(error);
    for (const sum of sums) {
      this.#release(sum);
      sum.fail(error);
    }
    this.#report({ error, sums: sums.map((sum) => sum.summary) });
  }

  #report(failure: CombiningFailure): void {
    try {
      this.#onFailure?.(failure);
    } catch (error) {
      // An error in the listener must not stop the other sums.
      queueMicrotask(() => {
        throw error;
      });
    }
  }

  /** The signal itself ends the requests that are under way. */
  readonly #abort = (): void => {
    const queue = this.#queue;
    this.#queue = [];
    this.#sums = new Map();
    for (const combined of queue) {
      clearTimeout(combined.timer);
      this.#fail(combined, combined.sums, this.#signal?.reason);
      combined.end();
    }
  };
}

/** Its position in the request is nothing to its callers. */
function refusalForSum(sum: PendingSum, error: unknown): unknown {
  if (!(error instanceof Refused)) return error;
  const { calls } = sum;
  const detail = calls === 1 ? error.message : `${error.message} (That is the sum of ${calls} calls.)`;
  return new Refused(error.code, detail, error.attempts);
}

/** @throws {RangeError} with a sentence. */
function checkPositiveInteger(name: string, value: number, max: number = Number.MAX_SAFE_INTEGER): number {
  if (Number.isSafeInteger(value) && value >= 1 && value <= max) return value;
  throw new RangeError(`${name} must be a whole number, 1 to ${max}`);
}

/** Node's own, which comes right after what has arrived was dealt with; browsers have none. */
const { setImmediate: immediately } = globalThis as { readonly setImmediate?: (run: () => void) => unknown };

/** Runs it when this turn of the event loop, and what follows from it by promises, is over. */
function nextTurn(run: () => void): void {
  if (immediately === undefined) setTimeout(run, 0);
  else immediately(run);
}

/** A node takes 1,048,576 (`BODY_BYTES_MAX` of src/api/call.ts); the rest is for what stands around the operations. */
const BODY_BYTES_MAX = 1_048_000;

/** Filled until it is sent, and then kept until every sum in it has its outcome. */
class CombinedRequest {
  /** In the order of their first calls. Nothing is added once it was sent. */
  readonly sums: PendingSum[] = [];
  /** When it was begun, by performance.now(). */
  readonly startedMs: number;
  /** Resolves when every sum has its outcome, with the first failure if there was one. */
  readonly ended: Promise<readonly [error: unknown] | undefined>;
  /** True if it is to be sent as soon as there is room. */
  isDue = false;
  /** Makes it due. */
  timer: ReturnType<typeof setTimeout> | undefined;
  #bodyBytes = 0;
  #failure: readonly [error: unknown] | undefined;
  #end: (failure: readonly [error: unknown] | undefined) => void = () => undefined;

  constructor(startedMs: number) {
    this.startedMs = startedMs;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  /** Whether one more sum fits. */
  hasRoomFor(sum: PendingSum, sumsMax: number): boolean {
    return this.sums.length < sumsMax && this.#bodyBytes + sum.bodyBytes <= BODY_BYTES_MAX;
  }

  add(sum: PendingSum): void {
    this.sums.push(sum);
    this.#bodyBytes += sum.bodyBytes;
  }

  noteFailure(error: unknown): void {
    this.#failure ??= [error];
  }

  end(): void {
    this.#end(this.#failure);
  }
}

/** All or none of the sums. */
function batchRequest(sums: readonly PendingSum[]): HttpRequest {
  let body = "";
  for (const sum of sums) body += body === "" ? sum.operation : `,${sum.operation}`;
  return { method: "POST", path: "/v1/batch", headers: {}, body: `{"operations":[${body}]}` };
}

/** Decodes the answer to a batch. The number of results must be that of the operations. */
export function batchDecoder(operations: number): (response: HttpResponse) => BatchDone {
  return (response) => {
    const done = decodeBatchDone(response);
    if (done.results.length === operations) return done;
    throw new Malformed(`"results" has ${done.results.length} members for ${operations} operations`);
  };
}

/** What a sum takes up in memory beside its key: the object, its promise, two closures and its place in a map. Bytes. */
const SUM_BYTES = 400;
/** The most that the rest of an operation takes in a request: `{"key":,"by":-9223372036854775808},`. Bytes. */
const OPERATION_BYTES = 40;
/** Maximum length of a UTF-16 unit in UTF-8. */
const UNIT_BYTES_MAX = 3;
/** Of a longer text it is worth finding out how many bytes it really takes. */
const UNITS_MAX = 64;

/** One sum. All who joined it hold the same promise, so that joining costs an addition and no memory. */
class PendingSum {
  readonly key: string;
  /** The promise of all its callers. It counts as handled, so they need not await it. */
  readonly promise: Promise<Combined>;
  /** In this process, about. */
  readonly memoryBytes: number;
  /** In a request, at most. */
  readonly bodyBytes: number;
  /** How many increments it holds. */
  calls = 1;
  /** A number for as long as that is exact. */
  #total: number | bigint;
  readonly #keyText: string;
  #resolve: (combined: Combined) => void = () => undefined;
  #reject: (error: unknown) => void = () => undefined;

  /** @param key checked. @param by a safe integer, or a bigint within 64 bits. */
  constructor(key: string, by: number | bigint) {
    this.key = key;
    this.#total = by;
    this.#keyText = JSON.stringify(key);
    this.memoryBytes = SUM_BYTES + 2 * key.length;
    this.bodyBytes = OPERATION_BYTES + maxUtf8Bytes(this.#keyText);
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.promise.catch(ignore);
  }

  /** Adds to the sum. False, and nothing has changed, if `by` is no safe integer or the result needs a bigint. */
  addNumber(by: number): boolean {
    const total = this.#total;
    if (typeof total !== "number" || !Number.isSafeInteger(by)) return false;
    const next = total + by;
    // Of two safe integers, a sum that is rounded is not safe.
    if (!Number.isSafeInteger(next)) return false;
    this.#total = next;
    this.calls += 1;
    return true;
  }

  /** Adds to the sum. False, and nothing has changed, if it would leave 64 bits. @param by within them. */
  addBigInt(by: bigint): boolean {
    const next = BigInt(this.#total) + by;
    if (next < INT64_MIN || next > INT64_MAX) return false;
    this.#total = compact(next);
    this.calls += 1;
    return true;
  }

  /** As an operation of a batch, in JSON. */
  get operation(): string {
    return `{"key":${this.#keyText},"by":${this.#total}}`;
  }

  get summary(): CombinedSum {
    return { key: this.key, by: BigInt(this.#total), calls: this.calls };
  }

  /** Tells its callers that it counts. @param at its position in the batch. */
  succeed({ results, index, term, replayed }: BatchDone, at: number): void {
    const result = results[at];
    // `resultsOf` has checked the number of results.
    if (result === undefined) return;
    const { value, revision } = result;
    const { key, calls } = this;
    this.#resolve({ key, value, revision, by: BigInt(this.#total), calls, index, term, replayed });
  }

  fail(error: unknown): void {
    this.#reject(error);
  }
}

/** As a number where that is exact, which is what most sums are. */
function compact(exact: bigint): number | bigint {
  const near = Number(exact);
  return Number.isSafeInteger(near) ? near : exact;
}

function maxUtf8Bytes(text: string): number {
  if (text.length <= UNITS_MAX) return text.length * UNIT_BYTES_MAX;
  return new TextEncoder().encode(text).length;
}

function ignore(): void {}
