/** The part of the middleware that is the same in every framework: it decides whether to serve a request. */

import { rateLimitHeaders } from "../../base/index.ts";
import type { RaftallyClient } from "../client.ts";
import { ISOLATES_REQUESTS } from "../connection/runtime.ts";
import { describeType, type Int64, int64, milliseconds } from "../encoding/checks.ts";
import { CALLBACK, CHECKED_LATER, DEFINED, type Fields, Shape } from "../encoding/shape.ts";
import { RaftallyError, Refused } from "../errors.ts";
import type { LimitResult, LimitVerdict } from "../limiter/limit.ts";
import { type CheckOutcome, CheckQueue, type Demand } from "./check-queue.ts";
import type { Lease } from "./lease.ts";
import { parseLabels, type RequestLabels } from "./request-labels.ts";
import { outliveRequest } from "./response-end.ts";

type FromRequest<Args extends unknown[], T> = (...args: Args) => T | Promise<T>;
type Subject = string | number | bigint | readonly string[] | null | undefined;

/** `Args` are the arguments that the framework passes to a handler, and `Reply` is what a handler returns. */
export interface RateLimitOptions<Args extends unknown[], Reply> {
  /** The name of a policy, or the names of several policies that count atomically. None may have a `measure`. */
  readonly policy: string | readonly string[] | FromRequest<Args, string | readonly string[]>;
  /** Whom to limit, such as a customer's ID or an IP address. Requests without a subject share the subject `-`. */
  readonly subject: FromRequest<Args, Subject>;
  /** How much a request uses: 0 or more, 1 by default. */
  readonly cost?: Int64 | FromRequest<Args, Int64>;
  /**
   * The request's labels, such as its project and API key, whose budgets it must fit. Null means none, and an undefined value omits
   * its name. A value that is empty or exceeds 64 bytes is an error, and so is omitting a name that the policy lists.
   */
  readonly labels?: FromRequest<Args, RequestLabels | null | undefined>;
  /** A request for which this returns true is served without a check. */
  readonly skip?: FromRequest<Args, boolean>;
  /**
   * While the cluster is unavailable, `local` (the default) limits each subject by its last result, or by the largest recent
   * limit. If it knows no limit, it responds with 503 after 10 s. `closed` always responds with 503. `open` serves every
   * request, but acts like `local` while the cluster still responds to other checks.
   */
  readonly fail?: "open" | "closed" | "local";
  /** The timeout of a check, in ms. 250 by default. During a flood, a request can wait for several timeouts. */
  readonly timeoutMs?: number;
  /** After three failed checks in a row, requests skip the cluster, and probes are this many ms apart. 1,000 by default. */
  readonly pauseMs?: number;
  /** Receives the error of every failed check, renewal or release. The default writes it to `console.error`. */
  readonly onError?: (error: RaftallyError, ...args: Args) => void;
  /** Receives the result of every check, for example to notify a customer who has used 80%. */
  readonly onResult?: (result: LimitResult, ...args: Args) => void;
  /** Responds to a refused request, instead of a plain 429. The middleware still sets the headers. */
  readonly refuse?: (result: LimitResult, ...args: Args) => Reply | Promise<Reply>;
}

export interface Decision {
  readonly headers: Readonly<Record<string, string>>;
  /** Undefined if the request is served. `result` is undefined if the cluster is unavailable. */
  readonly refusal?: { readonly status: number; readonly text: string; readonly result?: LimitResult };
  /** Set if the request holds a slot. It must be called when the request ends, and may be called again. */
  readonly end?: () => void;
}

const FIELDS: Fields<RateLimitOptions<[], unknown>> = {
  policy: CHECKED_LATER,
  subject: CHECKED_LATER,
  cost: DEFINED,
  labels: CALLBACK,
  skip: CALLBACK,
  fail: {
    expected: '"open", "closed" or "local"',
    accepts: (value) => value === "open" || value === "closed" || value === "local",
  },
  timeoutMs: CHECKED_LATER,
  pauseMs: CHECKED_LATER,
  onError: CALLBACK,
  onResult: CALLBACK,
  refuse: CALLBACK,
};
const OPTIONS = new Shape(FIELDS, {
  subject: "the options of the middleware",
  toError: (message) => new RangeError(message),
});

const SERVE: Decision = { headers: {} };

/**
 * The returned function rejects if a callback throws, if the client is misconfigured, or if the cluster refuses the check
 * itself. These errors never fail open, because a wrong token would then turn the limit off, and so could a visitor who
 * provokes the refusal.
 * @param identify returns an object that belongs to one request, if a request can pass the middleware twice.
 * @throws {RangeError} with a message that names the invalid option.
 */
export function requestLimiter<Args extends unknown[]>(
  client: RaftallyClient,
  options: RateLimitOptions<Args, unknown>,
  identify?: (...args: Args) => object,
): (...args: Args) => Promise<Decision> {
  if (typeof client?.limit !== "function")
    throw new RangeError("the first argument must be a RaftallyClient");
  OPTIONS.check(options);
  const { policy, subject, cost = 1n, fail = "local" } = options;
  if (typeof policy !== "function") policyNames(policy);
  if (typeof subject !== "function") throw new RangeError("subject must be a function of the request");
  const timeoutMs = milliseconds("timeoutMs", options.timeoutMs ?? 250);
  const pauseMs = milliseconds("pauseMs", options.pauseMs ?? 1_000);
  const queue = new CheckQueue(client, { fail, timeoutMs, pauseMs });
  const unavailable: Decision = {
    headers: { "Retry-After": `${Math.ceil(pauseMs / 1_000)}` },
    refusal: { status: 503, text: "Service unavailable\n" },
  };
  const notify = (error: unknown, args: Args): unknown =>
    error instanceof RaftallyError && (options.onError ?? logError)(error, ...args);
  const decide = (outcome: CheckOutcome, names: readonly string[], args: Args): Decision => {
    const { kind, error } = outcome;
    if (error !== undefined) detach(notify(error, args));
    if (outcome.probe) detach(outcome.probe.then((failure) => notify(failure, args)));
    if (kind === "misconfigured") throw error;
    if (!("result" in outcome)) return kind === "unchecked" ? SERVE : unavailable;
    const { result } = outcome;
    if (kind === "checked" && options.onResult) detach(options.onResult(asList(result), ...args));
    const headers = resultHeaders(names, result);
    if (result.allowed) return { headers };
    return { headers, refusal: { status: 429, text: "Too many requests\n", result: asList(result) } };
  };
  const decideWithSlot = (
    outcome: CheckOutcome,
    lease: Lease,
    names: readonly string[],
    args: Args,
  ): Decision => {
    const report = async (error: RaftallyError): Promise<void> =>
      (options.onError ?? logError)(error, ...args);
    const end = lease.join((error) => detach(report(error)));
    try {
      if (ISOLATES_REQUESTS) outliveRequest(args, lease.ended);
      return { ...decide(outcome, names, args), end };
    } catch (error) {
      end();
      throw error;
    }
  };
  const check = async (demand: Demand, args: Args): Promise<Decision> => {
    const names = demand.policies;
    const checking = queue.check(demand);
    if (ISOLATES_REQUESTS && queue.hasSlots(names)) outliveRequest(args, checking);
    const outcome = demand.cost === 0n ? refuseMeasure(await checking) : await checking;
    return outcome.lease ? decideWithSlot(outcome, outcome.lease, names, args) : decide(outcome, names, args);
  };
  const missingSubject = sharedSubject();
  const checkOnce = oncePerRequest();
  return async (...args) => {
    const skips = options.skip?.(...args);
    if (isPromise(skips) ? await skips : skips) return SERVE;
    const names = policyNames(typeof policy === "function" ? await policy(...args) : policy);
    const amount = int64("cost", typeof cost === "function" ? await cost(...args) : cost);
    // A cost often comes from the request, and a visitor must not be able to refund earlier requests.
    if (amount < 0n) throw new RangeError("cost must not be negative");
    const returned = subject(...args);
    const who = formatSubject(isPromise(returned) ? await returned : returned) || missingSubject(names);
    const given = options.labels?.(...args);
    const labels = parseLabels(isPromise(given) ? await given : given);
    const demand = { policies: names, subject: who, labels, cost: amount };
    if (identify === undefined) return check(demand, args);
    const key = JSON.stringify([`${amount}`, who, labels, ...[...names].sort()]);
    return checkOnce(identify(...args), key, () => check(demand, args));
  };
}

/** The cluster itself refuses a positive cost for a policy with a measure, because the check has no `event`. */
function refuseMeasure(outcome: CheckOutcome): CheckOutcome {
  if (!("result" in outcome && asList(outcome.result).limits?.some(({ measure }) => measure))) return outcome;
  const error = new Refused("POLICY_CONFLICT", "Middleware cannot check a policy with a measure.", []);
  return { ...outcome, kind: "misconfigured", error };
}

/** A request's second pass with the same key repeats the first decision, without its headers and its slot. */
function oncePerRequest(): (
  request: object,
  key: string,
  check: () => Promise<Decision>,
) => Promise<Decision> {
  const requests = new WeakMap<object, Map<string, Promise<Decision>>>();
  return (request, key, check) => {
    const decisions = requests.get(request) ?? new Map<string, Promise<Decision>>();
    const first = decisions.get(key);
    if (first) return first.then(({ refusal }) => (refusal ? { headers: {}, refusal } : SERVE));
    const decision = check();
    requests.set(request, decisions.set(key, decision));
    return decision;
  };
}

function sharedSubject(): (names: readonly string[]) => string {
  let hasWarned = false;
  return (names) => {
    if (!hasWarned)
      console.warn(
        `raftally: a request has no subject, and all such requests share the subject "-" of ${names}`,
      );
    hasWarned = true;
    return "-";
  };
}

/** Awaiting only promises saves a microtask for each synchronous callback. */
function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as Partial<Promise<T>> | undefined)?.then === "function";
}

/** Callbacks get the result of a list, even though a single policy is sent without one. */
function asList(result: LimitResult): LimitResult {
  const { position: _, limits, ...verdict } = result;
  return limits === undefined ? { ...result, limits: [verdict] } : result;
}

/** Requests do not wait for an async listener. Its rejection would end the process if it stayed unhandled. */
function detach(returned: unknown): void {
  Promise.resolve(returned).catch((error: unknown) =>
    console.error("raftally: onResult or onError of the rate limit middleware failed:", error),
  );
}

function logError({ code, message }: RaftallyError, ..._: unknown[]): void {
  console.error(`raftally: a rate limit check failed with ${code}: ${message}`);
}

function policyNames(policy: unknown): readonly string[] {
  if (typeof policy === "string") return [policy];
  const names: unknown[] = [policy].flat();
  if (names.length > 0 && names.every((name) => typeof name === "string")) return names;
  throw new RangeError(`policy must be a name or a list of names, not ${describeType(policy)}`);
}

/** Escapes the commas in the parts of a list, so that different lists get different counters. */
function formatSubject(subject: Subject): string {
  const format = (part: unknown): string => {
    if (typeof part !== "object" || part === null) return String(part ?? "");
    throw new RangeError("subject must not return an object");
  };
  if (!Array.isArray(subject)) return format(subject);
  return subject.map((part) => format(part).replace(/[\\,]/g, "\\$&")).join(",");
}

/** `RateLimit` and `RateLimit-Policy` list every policy, and `Retry-After` is the longest wait. */
function resultHeaders(policies: readonly string[], result: LimitResult): Record<string, string> {
  const each = policies.map((policy, at) => verdictHeaders(policy, result.limits?.[at] ?? result));
  if (each.length === 1 && each[0]) return each[0];
  const join = (name: string): string => each.map((headers) => headers[name]).join(", ");
  return {
    ...each[result.position],
    RateLimit: join("RateLimit"),
    "RateLimit-Policy": join("RateLimit-Policy"),
  };
}

function verdictHeaders(policy: string, verdict: LimitVerdict): Record<string, string> {
  const { allowed, limit, remaining, windowMs = null, resetAfterMs = null } = verdict;
  const retryAfterMs = verdict.retryAfterMs === Infinity ? null : verdict.retryAfterMs;
  return rateLimitHeaders(policy, { allowed, limit, remaining, windowMs, resetAfterMs, retryAfterMs });
}
