/**
 * Gets requests to the leader, either by redirecting the client or by forwarding the request and relaying the response.
 *
 * With `--writes forward`, followers forward everything. This is for clients that cannot follow a redirect, such as
 * those behind a load balancer. Without the flag, followers still forward requests from browser pages and requests to
 * the routes of routes/compat.ts. Even these requests are redirected if the node has never reached a leader, because
 * the leader's URL may be reachable only for clients.
 *
 * A request that was certainly not applied is retried, at the new leader if there is one. A request that may have
 * been applied is retried only if it is safe to repeat; otherwise the client gets OUTCOME_UNKNOWN. A request is
 * forwarded at most once: if the receiving node is not the leader, that node responds with a redirect.
 */

import type { Agent, Dispatcher } from "undici";
import { certificateReason, ERRORS, type ErrorCode } from "../base/index.ts";
import type { NodeId, NodeService } from "../service/index.ts";
import type { Call } from "./call.ts";
import { problemResponse } from "./problem.ts";

/** The node did not execute the request, because another node is the leader. */
export interface LeaderRedirect {
  readonly kind: "redirect";
  readonly leader: NodeId;
  readonly url: string;
}

/** The result of a request that this node served itself. */
interface LeaderResult {
  readonly kind: string;
}

/** One request that only the leader can serve. */
interface LeaderRequest<T extends LeaderResult> {
  readonly call: Call;
  /** Submits the request to this node. If no leader is known, the node waits a limited time for an election. */
  ask(): Promise<T | LeaderRedirect>;
  /** Converts this node's result to the HTTP response. */
  answer(result: T): Response;
  /** Whether the request may safely be sent twice, for example because it has an idempotency key. */
  readonly repeatable: boolean;
}

/** Serves a request at this node if it leads, and otherwise redirects or forwards it to the leader. */
export type ToLeader = <T extends LeaderResult>(request: LeaderRequest<T>) => Promise<Response>;

/** The dependencies of routes that only the leader can serve. */
export interface NodeAccess {
  readonly service: NodeService;
  readonly toLeader: ToLeader;
}

/**
 * The request header in which a server that accepts both HTTP and HTTPS records which of the two was used. A client can
 * forge the header, but at worst its request is then forwarded instead of redirected.
 */
export const SCHEME = "raftally-scheme";

/**
 * Redirects a request to the leader, but forwards it if the redirect would switch between HTTP and HTTPS. This matters
 * while a cluster migrates to HTTPS: clients that do not trust the cluster's certificate authority keep working, and no
 * client resends an encrypted request in plain text.
 */
export function redirectWithinScheme(forward: ToLeader): ToLeader {
  return async (request) => {
    const { call, ask, answer } = request;
    const result = await ask();
    if (!isRedirect(result)) return answer(result);
    const scheme = call.header(SCHEME);
    const staysWithin = scheme === undefined || result.url.startsWith(`${scheme}:`);
    return staysWithin || call.header(FORWARDED_BY.toLowerCase()) !== undefined
      ? redirectResponse(call, result)
      : forward(request);
  };
}

/** Answers 307 with the URL of the leader. */
async function redirectToLeader<T extends LeaderResult>({
  call,
  ask,
  answer,
}: LeaderRequest<T>): Promise<Response> {
  const result = await ask();
  return isRedirect(result) ? redirectResponse(call, result) : answer(result);
}

/**
 * Forwards the requests that a redirect would break, and passes all others to `otherwise`. A redirect breaks two kinds
 * of request.
 *
 * Requests from web pages: a browser that follows a redirect to a third origin sends `Origin: null`. That origin is
 * refused, because any page can send it (Fetch, "HTTP-redirect fetch" and "serializing a request origin").
 *
 * Requests with a token: curl (`--location`) and fetch drop the token when they are redirected to another port. Such
 * a request is redirected only if the client declares, with `Prefer: redirect`, that it handles redirects itself.
 */
export function passOnForPages(forward: ToLeader, otherwise: ToLeader): ToLeader {
  return (request) => (isHarmedByRedirects(request.call) ? forward(request) : otherwise(request));
}

function isHarmedByRedirects(call: Call): boolean {
  if (call.header("origin") !== undefined) return true;
  return call.header("authorization") !== undefined && call.header("prefer") !== PREFERS_REDIRECT;
}

/**
 * The value of the `Prefer` header with which a client asks to be redirected. RFC 7240 lets a server ignore a
 * preference, so the request may still be forwarded.
 */
const PREFERS_REDIRECT = "redirect";

function isRedirect<T extends LeaderResult>(result: T | LeaderRedirect): result is LeaderRedirect {
  return result.kind === "redirect";
}

function redirectResponse(call: Call, { leader: id, url }: LeaderRedirect): Response {
  const detail = `${id} is the leader and takes writes at ${url}`;
  const location = url + call.target;
  return problemResponse("NOT_LEADER", { detail, leader: { id, url }, location }, call.requestId());
}

/** The header that names the forwarding node, on both the request and the response. */
export const FORWARDED_BY = "Raftally-Forwarded-By";

interface ForwardOptions {
  /** This node's id. */
  readonly self: NodeId;
  /** Returns the leader that this node currently knows. */
  readonly leader: () => NodeId | undefined;
  /** How long to keep trying to find a leader that accepts the request, ms. */
  readonly holdMs: number;
  /** The timeout for the leader's response, in ms. The value is slightly longer than a node's write timeout. */
  readonly responseMs: number;
  /**
   * If this is set and this node cannot reach the leader, the client is redirected to the leader instead of being kept
   * waiting.
   */
  readonly orRedirect?: boolean;
}

/** The request headers that are forwarded to the leader. */
const FORWARDED_HEADERS = [
  "accept",
  "authorization",
  "idempotency-key",
  "if-match",
  "if-none-match",
  "raftally-session",
  "user-agent",
] as const;

/**
 * The errors of a leader that has stepped down or is stopping. They mean that the request was not executed, so it is
 * retried at the next leader.
 */
const LEADER_GONE: ReadonlySet<ErrorCode> = new Set<ErrorCode>(["NOT_LEADER", "NO_LEADER", "SHUTTING_DOWN"]);

/** The range of the backoff between attempts, ms. The minimum is about the time that a node needs to learn of a new leader. */
const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 160;
/** While a response is outstanding, the timeout and the current leader are checked at this interval, ms. */
const CHECK_MS = 250;

/** The state of one request across its forwarding attempts. */
interface ForwardProgress {
  readonly startedMs: number;
  rounds: number;
  /** Whether any attempt may have been applied. */
  unknown: boolean;
  /** Why the latest attempt failed. The text becomes the end of an error message, and has no final punctuation. */
  reason: string;
  /**
   * The leader's error response to the latest attempt. If all attempts fail, the client gets this response instead of a
   * generic error.
   */
  refusal: Response | undefined;
  /** The leader that the latest attempt was sent to, if the request certainly did not arrive there. */
  unreached: LeaderRedirect | undefined;
}

/**
 * Returns a function that serves requests at this node if it is the leader, and otherwise forwards them.
 * @param orRedirect - see {@link ForwardOptions.orRedirect}.
 */
export function forwarding(
  service: NodeService,
  options: { readonly forwardAnswerMs?: number; readonly forwardHoldMs?: number },
  orRedirect: boolean,
): ToLeader {
  const leader = (): NodeId | undefined => service.cluster.view.leader?.id;
  const { forwardAnswerMs: responseMs = 6_000, forwardHoldMs: holdMs = 3_000 } = options;
  return new Forwarder({ self: service.id, leader, responseMs, holdMs, orRedirect }).serve;
}

class Forwarder {
  readonly #options: ForwardOptions;
  readonly #relay = new Relay();
  /**
   * Whether this node has ever reached a leader at the leader's URL. If so, an unreachable leader is assumed to be
   * down, and requests wait for the next leader.
   */
  #hasReached = false;
  /**
   * Whether a forwarded request has looped back to this node. That happens in a container where another node's URL resolves to this
   * node.
   */
  #hasLooped = false;

  constructor(options: ForwardOptions) {
    this.#options = options;
    if (options.orRedirect !== true) void this.#relay.prepare();
  }

  readonly serve: ToLeader = async (request) => {
    // A request is never forwarded twice, because nodes that disagree about the leader could pass it around in a loop.
    const sender = request.call.header(FORWARDED_BY.toLowerCase());
    if (sender === this.#options.self) this.#hasLooped = true;
    if (sender !== undefined) return redirectToLeader(request);
    const startedMs = performance.now();
    const progress: ForwardProgress = {
      startedMs,
      rounds: 0,
      unknown: false,
      reason: "",
      refusal: undefined,
      unreached: undefined,
    };
    for (;;) {
      progress.unreached = undefined;
      const answer = await this.#attempt(request, progress);
      if (answer !== undefined) return answer;
      const { unreached } = progress;
      const mayRedirect = this.#options.orRedirect === true && !progress.unknown;
      if (mayRedirect && unreached !== undefined && (this.#hasLooped || !this.#hasReached)) {
        return redirectResponse(request.call, unreached);
      }
      if (performance.now() - startedMs >= this.#options.holdMs) return this.#failure(request.call, progress);
      await sleep(Math.min(PAUSE_MS_MIN * 2 ** progress.rounds, PAUSE_MS_MAX));
      progress.rounds += 1;
    }
  };

  /** Makes one attempt. Returns undefined if the request should be retried. */
  async #attempt<T extends { readonly kind: string }>(
    { call, ask, answer, repeatable }: LeaderRequest<T>,
    progress: ForwardProgress,
  ): Promise<Response | undefined> {
    // Each attempt tries this node first, because this node may have become the leader. While no leader is known, `ask`
    // waits for one.
    const result = await ask();
    if (!isRedirect(result)) return this.#finalResponse(answer(result), progress);
    let target: LeaderRedirect | undefined = result;
    // The presumed leader may redirect to a newer leader. Only one such redirect is followed, because further redirects
    // are likely stale.
    for (let hops = 0; target !== undefined && hops < 2; hops++) {
      const sent: RelayResult = await this.#send(call, target, { repeatable, startedMs: progress.startedMs });
      if (sent.kind === "answer") {
        const hint = sent.status === 307 ? parseRedirect(sent, call) : undefined;
        if (hint === undefined) this.#hasReached = true;
        if (hint === undefined) return this.#finalRelayedResponse(sent, { call, repeatable, progress });
        progress.reason = `${target.leader} does not lead any more`;
        target = hint;
        continue;
      }
      progress.reason = `${target.leader} at ${target.url} gave no answer: ${sent.reason}`;
      progress.refusal = undefined;
      if (sent.kind === "lost") {
        progress.unknown = true;
        if (!repeatable) return this.#failure(call, progress);
      } else progress.unreached = target;
      return undefined;
    }
    // The redirects ended without reaching a leader, so the leader counts as unreachable. One possible cause is that
    // the leader's URL resolves to a different node here than it does for clients.
    progress.unreached = result;
    return undefined;
  }

  #finalRelayedResponse(
    sent: RelayResponse,
    about: { readonly call: Call; readonly repeatable: boolean; readonly progress: ForwardProgress },
  ): Promise<Response | undefined> | Response | undefined {
    sent.headers.set(FORWARDED_BY, this.#options.self);
    const response = new Response(sent.body, { status: sent.status, headers: sent.headers });
    if (sent.status < 300) return response;
    const code = parseErrorCode(sent.body);
    if (code !== undefined && LEADER_GONE.has(code)) {
      about.progress.reason = "the leader is handing over";
      // NOT_LEADER is a redirect, and is never passed on to the client, because the client may be unable to reach the
      // cluster's internal network.
      about.progress.refusal = code === "NOT_LEADER" ? undefined : response;
      return undefined;
    }
    if (code === "OUTCOME_UNKNOWN" && about.repeatable) {
      about.progress.unknown = true;
      about.progress.reason = "the leader could not say whether it was done";
      return undefined;
    }
    return this.#finalResponse(response, about.progress);
  }

  /**
   * Returns `response` if it can be sent to the client, or undefined if the request must be retried. If an earlier
   * attempt may have been applied, a temporary error would wrongly claim that nothing changed. Only a success or a
   * refusal by the state machine is then final.
   */
  async #finalResponse(response: Response, progress: ForwardProgress): Promise<Response | undefined> {
    if (!progress.unknown || response.status < 400) return response;
    const code = parseErrorCode(await response.clone().text());
    if (code !== undefined && ERRORS[code].byState) return response;
    progress.reason = "an earlier attempt got no answer, and this one was refused";
    return undefined;
  }

  async #send(
    call: Call,
    { leader, url }: LeaderRedirect,
    { repeatable, startedMs }: { readonly repeatable: boolean; readonly startedMs: number },
  ): Promise<RelayResult> {
    const { responseMs, holdMs } = this.#options;
    const stop = new AbortController();
    const checkAbort = (): void => {
      const passedMs = performance.now() - startedMs;
      const now = this.#options.leader();
      if (passedMs >= responseMs) stop.abort(new Error(`it took longer than ${responseMs} ms`));
      else if (repeatable && now !== undefined && now !== leader && passedMs < holdMs) {
        stop.abort(new Error(`${now} leads by now`));
      }
    };
    const watch = setInterval(checkAbort, Math.min(CHECK_MS, responseMs));
    try {
      const method = call.method === "HEAD" ? "GET" : call.method;
      const headers = this.#headersFor(call);
      const request = { method, target: call.target, headers, body: call.bytesRead };
      return await this.#relay.send(request, { base: url, signal: stop.signal });
    } finally {
      clearInterval(watch);
    }
  }

  #headersFor(call: Call): Record<string, string> {
    const headers: Record<string, string> = {
      "x-request-id": call.requestId(),
      [FORWARDED_BY.toLowerCase()]: this.#options.self,
    };
    for (const name of FORWARDED_HEADERS) {
      const value = call.header(name);
      if (value !== undefined) headers[name] = value;
    }
    // This node has already parsed the body as JSON, so the leader gets that type whatever Content-Type the client
    // sent.
    if (call.bytesRead !== undefined && call.bytesRead.length > 0)
      headers["content-type"] = "application/json";
    return headers;
  }

  /** The error response after all attempts have failed: OUTCOME_UNKNOWN if any of them may have been applied. */
  #failure(call: Call, { unknown, reason, refusal }: ForwardProgress): Response {
    if (!unknown && refusal !== undefined) return refusal;
    const code = unknown ? "OUTCOME_UNKNOWN" : "NO_LEADER";
    const detail = unknown
      ? `the request was passed on to the leader and may have been carried out: ${reason}`
      : `the request could not be passed on to the leader: ${reason}`;
    return problemResponse(code, { detail }, call.requestId());
  }
}

/** Extracts the leader from another node's redirect response. */
function parseRedirect({ headers, body }: RelayResponse, call: Call): LeaderRedirect | undefined {
  const location = headers.get("location");
  if (location?.endsWith(call.target) !== true) return undefined;
  const url = location.slice(0, location.length - call.target.length);
  if (!URL.canParse(url)) return undefined;
  const { leader } = parseProblem(body);
  return leader === undefined ? undefined : { kind: "redirect", leader, url };
}

function parseErrorCode(text: string): ErrorCode | undefined {
  return parseProblem(text).code;
}

/** Extracts the error code and the leader from a problem document. Returns an empty object for any other text. */
function parseProblem(text: string): {
  readonly code?: ErrorCode;
  readonly leader?: NodeId;
} {
  try {
    const { code, leader } = JSON.parse(text) as { code?: ErrorCode; leader?: { id?: NodeId } };
    return {
      ...(code !== undefined && Object.hasOwn(ERRORS, code) ? { code } : {}),
      ...(leader?.id === undefined ? {} : { leader: leader.id }),
    };
  } catch {
    return {};
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}

/*
 * The HTTP client for forwarded requests. It distinguishes requests that were certainly not sent from those that may have arrived.
 */

interface RelayRequest {
  readonly method: string;
  /** The path and query, exactly as received. */
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
}

/** A complete response. */
interface RelayResponse {
  readonly kind: "answer";
  readonly status: number;
  readonly headers: Headers;
  /** The body is a string, because responses to forwarded requests are always JSON or plain text. */
  readonly body: string;
}

type RelayResult =
  | RelayResponse
  /** No byte of the request has left this node. */
  | { readonly kind: "notSent"; readonly reason: string }
  /** The other node may have applied the request, but no complete response arrived. */
  | { readonly kind: "lost"; readonly reason: string };

interface RelayOptions {
  /** The base URL of the other node. */
  readonly base: string;
  /** Aborts the request. */
  readonly signal: AbortSignal;
}

/** The maximum number of concurrent requests to one node. Further requests wait for a connection. */
const CONNECTIONS_MAX = 256;
/** A node that does not accept a connection within this many ms counts as down. */
const CONNECT_MS = 1_000;
/**
 * The maximum size of a relayed response. The largest legitimate response is that of a batch with 1,000 results and
 * 512-byte keys.
 */
const RESPONSE_BYTES_MAX = 8_388_608;

/** Headers that are not relayed, because they are hop-by-hop (RFC 9110, section 7.6.1) or are regenerated for the next hop. */
const HOP_HEADERS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
  "trailer",
  "te",
  "content-length",
  "date",
]);

/** Sends requests to other nodes over pooled connections. Idle connections do not keep the process alive. */
class Relay {
  #agent: Promise<Agent | undefined> | undefined;

  /**
   * Loads the HTTP client library undici ahead of time, so that the first forwarded request is not slower than the
   * others. Only nodes with `--writes forward` call this at startup: loading takes about 60 ms, and most other nodes
   * never forward a request.
   */
  prepare(): Promise<Agent | undefined> {
    this.#agent ??= newAgent().catch(() => {
      // The import can fail temporarily, for example while the program's files are being replaced. The next request tries again.
      this.#agent = undefined;
      return undefined;
    });
    return this.#agent;
  }

  /** Sends one request. The promise never rejects: a failure is returned as `notSent` or `lost`. */
  async send(request: RelayRequest, { base, signal }: RelayOptions): Promise<RelayResult> {
    const agent = await this.prepare();
    if (agent === undefined) return { kind: "notSent", reason: "undici cannot be loaded" };
    return await new Promise((resolve) => {
      const exchange = new RelayExchange(signal, resolve);
      try {
        agent.dispatch(dispatchOptions(request, base), exchange);
      } catch (error) {
        // undici throws synchronously for a request that it cannot send, such as one with an invalid URL.
        exchange.onResponseError(undefined, error instanceof Error ? error : new Error(String(error)));
      }
    });
  }
}

async function newAgent(): Promise<Agent> {
  const { Agent } = await import("undici");
  return new Agent({ connections: CONNECTIONS_MAX, connect: { timeout: CONNECT_MS } });
}

function dispatchOptions(
  { method, target, headers, body }: RelayRequest,
  base: string,
): Agent.DispatchOptions {
  const { origin, pathname } = new URL(base);
  return {
    origin,
    path: (pathname === "/" ? "" : pathname) + target,
    method: method as Dispatcher.HttpMethod,
    headers: { ...headers },
    body: body ?? null,
    // The request's abort signal enforces the timeouts, so undici's own, less precise timeouts are disabled.
    headersTimeout: 0,
    bodyTimeout: 0,
  };
}

/** The undici handler for one forwarded request. It calls `resolve` exactly once. */
class RelayExchange implements Dispatcher.DispatchHandler {
  readonly #signal: AbortSignal;
  readonly #resolve: (result: RelayResult) => void;
  #controller: Dispatcher.DispatchController | undefined;
  #isSettled = false;
  #status = 0;
  #headers = new Headers();
  #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(signal: AbortSignal, resolve: (result: RelayResult) => void) {
    this.#signal = signal;
    this.#resolve = resolve;
    if (signal.aborted) this.#giveUp();
    else signal.addEventListener("abort", this.#giveUp, { once: true });
  }

  /** undici calls this just before it writes the first byte. A request that this method aborts is never sent. */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#isSettled) controller.abort(new Error("given up before it was sent"));
    else this.#controller = controller;
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Readonly<Record<string, string | string[] | undefined>>,
  ): void {
    this.#status = status;
    this.#headers = relayedHeaders(headers);
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#bytes += chunk.length;
    this.#chunks.push(chunk);
    if (this.#bytes > RESPONSE_BYTES_MAX) this.#stop("its answer is longer than any that a node gives");
  }

  onResponseEnd(): void {
    const body = Buffer.concat(this.#chunks, this.#bytes).toString("utf8");
    this.#settle({ kind: "answer", status: this.#status, headers: this.#headers, body });
  }

  onResponseError(_controller: unknown, error: Error): void {
    this.#stop(describeError(error));
  }

  readonly #giveUp = (): void => {
    const { reason } = this.#signal;
    this.#stop(reason instanceof Error ? reason.message : String(reason));
  };

  #stop(reason: string): void {
    const wasSent = this.#controller !== undefined;
    this.#settle({ kind: wasSent ? "lost" : "notSent", reason });
    this.#controller?.abort(new Error(reason));
  }

  #settle(result: RelayResult): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#signal.removeEventListener("abort", this.#giveUp);
    this.#resolve(result);
  }
}

function relayedHeaders(raw: Readonly<Record<string, string | string[] | undefined>>): Headers {
  const headers = new Headers();
  for (const [name, value] of Object.entries(raw)) {
    if (value === undefined || HOP_HEADERS.has(name)) continue;
    headers.set(name, typeof value === "string" ? value : value.join(", "));
  }
  return headers;
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "nothing listens there",
  ECONNRESET: "the connection broke",
  EPIPE: "the connection broke",
  ENOTFOUND: "its host name is not known",
  EAI_AGAIN: "its host name could not be looked up",
  EHOSTUNREACH: "its host cannot be reached",
  ENETUNREACH: "its network cannot be reached",
  UND_ERR_CONNECT_TIMEOUT: `it took no connection in ${CONNECT_MS} ms`,
  UND_ERR_SOCKET: "the connection broke",
};

function describeError(error: Error & { readonly code?: unknown }): string {
  const code = typeof error.code === "string" ? error.code : "";
  return REASONS[code] ?? certificateReason(code) ?? error.message;
}
