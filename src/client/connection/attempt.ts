/** Sends one HTTP request to one node, and determines whether the node may have acted on it. */

import { type CertificateProblem, certificateProblem } from "../../base/index.ts";
import { type Json, tryParse } from "../encoding/json.ts";
import { lenient, lenientFields, object, pick, string } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import { normalizeBaseUrl } from "./base-url.ts";
import { isCrossOrigin } from "./runtime.ts";
import {
  Abort,
  HIDDEN_REDIRECT,
  type HttpRequest,
  NotSent,
  type Reply,
  type Transport,
} from "./transport.ts";

/** The server did not act on the request, and named another base URL. */
export interface Redirect {
  readonly kind: "redirect";
  readonly to: string;
  /**
   * Set if the redirect comes from a minimal stand-in for a node, which does not identify the leader beyond its URL.
   * There is then no member to verify the target against.
   */
  readonly isBare: boolean;
}

export type AttemptResult =
  /** `json` is undefined if the body was not JSON. */
  | {
      readonly kind: "response";
      readonly status: number;
      readonly headers: Pick<Headers, "get">;
      readonly json: Json | undefined;
      /** The base URL that responded. It differs from the requested one if the runtime followed a redirect. */
      readonly base: string;
      /** The body of a streamed response. */
      readonly stream?: ReadableStream<Uint8Array>;
      /** True if an earlier attempt of the call may have been applied. */
      readonly followsLoss?: boolean;
    }
  | Redirect
  /** The node redirected the request without acting on it, and the client could not find the leader. */
  | { readonly kind: "leaderUnknown"; readonly reason: string }
  /** The request cannot have reached the node. */
  | { readonly kind: "notSent"; readonly reason: string; readonly cause: unknown }
  /** No response arrived, so the node may or may not have acted. */
  | { readonly kind: "lost"; readonly reason: string; readonly cause: unknown };

export type HttpResponse = Extract<AttemptResult, { kind: "response" }>;

export interface AttemptOptions {
  readonly transport: Transport;
  readonly timeoutMs: number;
  /** The time until the call's deadline, for which a slow request may wait. */
  readonly leftMs?: number;
  readonly signal: AbortSignal | undefined;
  /** The `performance.now()` time of the first unanswered attempt at this node. Defaults to now. */
  readonly silentSinceMs?: number;
  /** Asks a follower to forward the request to the leader instead of redirecting it. */
  readonly forward?: boolean;
}

/** Sends `request` to the node at `base`. Never rejects: failures are reported in the result. */
export async function attempt(
  base: string,
  request: HttpRequest,
  options: AttemptOptions,
): Promise<AttemptResult> {
  const { silentSinceMs = performance.now() } = options;
  const abort = new Abort();
  const stop = abort.abort;
  const isPatient = request.isSlow === true && options.leftMs !== undefined;
  const timer = setTimeout(stop, isPatient ? options.leftMs : options.timeoutMs);
  const endProbes = isPatient ? probeWhileWaiting(base, options, stop) : undefined;
  options.signal?.addEventListener("abort", stop);
  let isStreaming = false;
  try {
    if (options.signal?.aborted === true) return { kind: "notSent", reason: "aborted", cause: undefined };
    const sent = options.forward === true ? preferForwarding(base, request) : request;
    const reply = await options.transport(base, sent, abort);
    // Browsers hide the target of a redirect, so ask the node for the leader. Letting the browser follow the redirect
    // would not work: a cross-origin redirect sets Origin to "null", which no node allows.
    if (reply.status === HIDDEN_REDIRECT) return await findLeader(base, options.transport, abort);
    isStreaming = typeof reply.body !== "string";
    return readReply(base, request, reply);
  } catch (cause) {
    if (cause instanceof NotSent) return { kind: "notSent", reason: cause.message, cause };
    if (abort.isAborted)
      return { kind: "lost", reason: describeSilence(options.signal, silentSinceMs), cause };
    const code = findErrorCode(cause);
    const neverSent =
      NEVER_SENT.has(code ?? "") || certificateProblem(code) !== undefined || isBadPort(cause);
    return { kind: neverSent ? "notSent" : "lost", reason: describeError(cause), cause };
  } finally {
    clearTimeout(timer);
    endProbes?.();
    // A streamed response keeps the listener, so that the signal can still abort the stream.
    if (!isStreaming) options.signal?.removeEventListener("abort", stop);
  }
}

/** Every response of a node has a request ID, and its redirects name the leader. A mock that counts its calls usually does neither. */
export function isFromNode(result: AttemptResult): boolean {
  if (result.kind === "redirect") return !result.isBare;
  return result.kind === "response" && result.headers.get("x-request-id") !== null;
}

/**
 * Whether the node has refused the request because of its load. A token's rate limit has the code of a shed check, but its
 * `RateLimit` header says that no request remains.
 */
export function isShed(result: AttemptResult): boolean {
  if (result.kind !== "response" || result.status < 429) return false;
  const { code } = (result.json ?? {}) as { readonly code?: unknown };
  if (code !== "TOO_MANY_REQUESTS") return code === "OVERLOADED";
  return !/\br=0\b/.test(result.headers.get("ratelimit") ?? "");
}

/** Why an attempt was given up before its response. */
export function describeSilence(signal: AbortSignal | undefined, silentSinceMs: number): string {
  if (signal?.aborted === true) return "aborted";
  return `no answer in ${((performance.now() - silentSinceMs) / 1_000).toFixed(1)} s`;
}

/**
 * Calls `onSilence` if the node has not passed a readiness probe within the timeout. An attempt that is given up keeps
 * its node busy, so moving on to the next node helps only if this one has failed.
 * @returns a function that ends the probes.
 */
function probeWhileWaiting(
  base: string,
  { transport, timeoutMs }: AttemptOptions,
  onSilence: () => void,
): () => void {
  const pending = new Set<Abort>();
  let silence = setTimeout(onSilence, timeoutMs);
  const probe = async (): Promise<void> => {
    const abort = new Abort();
    pending.add(abort);
    const request = { method: "GET", path: "/readyz", headers: {} } as const;
    const { status } = await transport(base, request, abort).finally(() => pending.delete(abort));
    if (status !== 200 || abort.isAborted) return;
    clearTimeout(silence);
    silence = setTimeout(onSilence, timeoutMs);
  };
  const probes = setInterval(() => void probe().catch(() => undefined), timeoutMs / 3);
  return () => {
    for (const { abort } of pending) abort();
    clearTimeout(silence);
    clearInterval(probes);
  };
}

/** Adds `Prefer: forward`, except to a web page's cross-origin request, which nodes forward anyway. */
function preferForwarding(base: string, request: HttpRequest): HttpRequest {
  if (isCrossOrigin(base)) return request;
  return { ...request, headers: { ...request.headers, prefer: "forward" } };
}

function readReply(
  base: string,
  { path }: HttpRequest,
  { status, headers, body, redirectedTo }: Reply,
): AttemptResult {
  const respondingBase = (redirectedTo && redirectBase(redirectedTo, base, path)) || base;
  if (typeof body !== "string")
    return { kind: "response", status, headers, json: undefined, base: respondingBase, stream: body };
  const json = tryParse(body);
  const location = status === 307 ? headers.get("location") : null;
  const to = location === null ? undefined : redirectBase(location, base, path);
  if (to !== undefined) return { kind: "redirect", to, isBare: isBareRedirect(json) };
  return { kind: "response", status, headers, json, base: respondingBase };
}

/**
 * Asks the node at `base` who the leader is, when the browser has hidden the target of its redirect. Nodes redirect
 * only to the leader.
 */
async function findLeader(base: string, transport: Transport, abort: Abort): Promise<AttemptResult> {
  const reason = "it is not the leader, and did not name the leader";
  try {
    const headers = { accept: "application/json" };
    const { status, body } = await transport(base, { method: "GET", path: "/v1/cluster", headers }, abort);
    const redirect =
      status === 200 && typeof body === "string" ? decodeLeaderRedirect(tryParse(body)) : undefined;
    return redirect ?? { kind: "leaderUnknown", reason };
  } catch {
    return { kind: "leaderUnknown", reason };
  }
}

const readRedirect = lenient(object(lenientFields(pick(wire.Problem, "code", "leader"))));

function isBareRedirect(json: Json | undefined): boolean {
  const problem = readRedirect(json, "problem");
  return problem?.code === "NOT_LEADER" && problem.leader === undefined;
}

const readLeader = lenient(
  object({ leader: object(pick(wire.Leader, "url")), incarnation: lenient(string) }),
);

function decodeLeaderRedirect(json: Json | undefined): Redirect | undefined {
  const status = readLeader(json, "status");
  const to = status && normalizeBaseUrl(status.leader.url);
  return to === undefined ? undefined : { kind: "redirect", to, isBare: status?.incarnation === undefined };
}

/** Returns the base URL of a redirect's target, or undefined if the redirect leads to a different path. */
function redirectBase(location: string, base: string, path: string): string | undefined {
  if (!URL.canParse(location, base)) return undefined;
  const target = new URL(location, base).href;
  return target.endsWith(path) ? target.slice(0, target.length - path.length) : undefined;
}

/**
 * Error codes of Node's fetch that occur before a connection is established. Browsers report no codes, so there every
 * failed request counts as lost.
 */
const NEVER_SENT: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "UND_ERR_CONNECT_TIMEOUT",
]);

/**
 * Whether `fetch` refused the port, as the Fetch standard requires for the ports of some other protocols. Node gives
 * this error no code.
 */
function isBadPort(error: unknown): boolean {
  return error instanceof TypeError && error.cause instanceof Error && error.cause.message === "bad port";
}

/** Describes the problem if `error` is a rejected TLS certificate. Retrying will not fix such an error. */
export function distrust(error: unknown): CertificateProblem | undefined {
  return certificateProblem(findErrorCode(error));
}

/** Deno's errors have no codes. Their messages quote the TLS library, rustls. The first match applies. */
const DENO_ERRORS: readonly (readonly [RegExp, string])[] = [
  [/invalid peer certificate: (?:certificate )?expired/i, "CERT_HAS_EXPIRED"],
  [/invalid peer certificate: (?:certificate )?not ?valid ?yet/i, "CERT_NOT_YET_VALID"],
  [/invalid peer certificate: (?:certificate )?not ?valid ?for ?name/i, "ERR_TLS_CERT_ALTNAME_INVALID"],
  [/invalid peer certificate: /, "UNABLE_TO_VERIFY_LEAF_SIGNATURE"],
  [/\(Connect\): received corrupt message/, "ERR_SSL_WRONG_VERSION_NUMBER"],
];

/**
 * A damaged record can have the same error code as a port without TLS, although the request has been sent. OpenSSL's message names
 * its source file, which is tlsany_meth.c until the server has chosen a TLS version.
 */
const DAMAGED_RECORD = /ssl[/\\]record[/\\]methods[/\\](?!tlsany_)/;

function findErrorCode(error: unknown): string | undefined {
  if (typeof error !== "object" || error === null) return undefined;
  if ("message" in error && DAMAGED_RECORD.test(String(error.message))) return "DAMAGED_RECORD";
  if ("code" in error && typeof error.code === "string") return error.code;
  if ("cause" in error && error.cause !== undefined) return findErrorCode(error.cause);
  return error instanceof Error ? DENO_ERRORS.find(([text]) => text.test(error.message))?.[1] : undefined;
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "nothing listens there",
  ENOTFOUND: "the host name is not known",
  EAI_AGAIN: "the host name could not be looked up",
  EHOSTUNREACH: "the host cannot be reached",
  ENETUNREACH: "the network cannot be reached",
  ECONNRESET: "the connection broke",
  UND_ERR_SOCKET: "the connection broke",
  DAMAGED_RECORD: "a TLS record was damaged",
};

function describeError(error: unknown): string {
  const code = findErrorCode(error);
  if (code !== undefined) return REASONS[code] ?? certificateProblem(code)?.reason ?? code;
  if (isBadPort(error)) return "fetch refuses to use this port, which belongs to another protocol";
  return error instanceof Error ? error.message : String(error);
}
