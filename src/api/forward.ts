/**
 * Gets requests to the leader: by a redirect, or by forwarding them and handing back the answer.
 *
 * With `--writes forward` followers forward everything, for clients that cannot follow a redirect, such as those behind a
 * load balancer. Without it they still forward requests of other services' scripts (compat.ts) and of browser pages. These
 * are redirected only if the node has never reached a leader by its URL, which may be meant for clients only.
 *
 * A request that was certainly not applied is retried, at the new leader if there is one. One that may have been applied is
 * retried only if it is repeatable; otherwise the client hears that the outcome is unknown. A node never forwards a request
 * that was forwarded to it: it redirects.
 */

import type { Agent, Dispatcher } from "undici";
import { certificateReason, ERRORS, type ErrorCode } from "../base/index.ts";
import type { NodeId, NodeService } from "../service/index.ts";
import type { Call } from "./call.ts";
import { problemResponse } from "./problem.ts";

/** The node did nothing with the request, because another one leads. */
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
  /** Lets this node serve it. While no leader is known, the node holds the request for a while. */
  ask(): Promise<T | LeaderRedirect>;
  /** Turns a result of this node into the answer. */
  answer(result: T): Response;
  /** Whether it may be sent twice, for example because it has an idempotency key. */
  readonly repeatable: boolean;
}

/** Serves a request at this node if it leads, and otherwise redirects or forwards it to the leader. */
export type ToLeader = <T extends LeaderResult>(request: LeaderRequest<T>) => Promise<Response>;

/** What routes need whose requests only the leader can serve. */
export interface NodeAccess {
  readonly service: NodeService;
  readonly toLeader: ToLeader;
}

/**
 * A header that the server adds where it answers both http and https: how the request came. Clients may send it, too, and
 * are then forwarded.
 */
export const SCHEME = "raftally-scheme";

/**
 * Redirects, unless that would lead from https to http or the other way: then it forwards. While a cluster changes to
 * https, clients that do not know its authority keep working, and what came encrypted is not sent again in plain text.
 */
export function redirectWithinScheme(forward: ToLeader): ToLeader {
  return async (request) => {
    const { call, ask, answer } = request;
    const scheme = call.header(SCHEME);
    if (scheme === undefined) return redirectToLeader(request);
    const result = await ask();
    if (!isRedirect(result)) return answer(result);
    const staysWithin = result.url.startsWith(`${scheme}:`);
    return staysWithin || call.header(FORWARDED_BY.toLowerCase()) !== undefined
      ? redirectResponse(call, result)
      : forward(request);
  };
}

/** Answers 307 with the URL of the leader. */
export async function redirectToLeader<T extends LeaderResult>({
  call,
  ask,
  answer,
}: LeaderRequest<T>): Promise<Response> {
  const result = await ask();
  return isRedirect(result) ? redirectResponse(call, result) : answer(result);
}

/**
 * Forwards the requests of those whom a redirect would harm, and treats all others as `otherwise` does. A browser that follows one
 * to a third origin sends `Origin: null` (Fetch, "HTTP-redirect fetch" and "serializing a request origin"), and any page can send
 * that. A token is not sent on to another port by curl (`--location`) and fetch (Fetch, "HTTP-redirect fetch"), so its requests are
 * only redirected if the client says that it follows redirects itself.
 */
export function passOnForPages(forward: ToLeader, otherwise: ToLeader): ToLeader {
  return (request) => (isHarmedByRedirects(request.call) ? forward(request) : otherwise(request));
}

function isHarmedByRedirects(call: Call): boolean {
  if (call.header("origin") !== undefined) return true;
  return call.header("authorization") !== undefined && call.header("prefer") !== PREFERS_REDIRECT;
}

/** RFC 7240: a preference that a server may ignore. */
const PREFERS_REDIRECT = "redirect";

function isRedirect<T extends LeaderResult>(result: T | LeaderRedirect): result is LeaderRedirect {
  return result.kind === "redirect";
}

function redirectResponse(call: Call, { leader: id, url }: LeaderRedirect): Response {
  const detail = `${id} is the leader and takes writes at ${url}`;
  const location = url + call.target;
  return problemResponse("NOT_LEADER", { detail, leader: { id, url }, location }, call.requestId());
}

/** On a request and its answer: the node that passed them on. */
export const FORWARDED_BY = "Raftally-Forwarded-By";

interface ForwardOptions {
  /** This node's id. */
  readonly self: NodeId;
  /** Who leads, as far as this node knows. */
  readonly leader: () => NodeId | undefined;
  /** How long to look for a leader that takes the request, ms. */
  readonly holdMs: number;
  /** How long the leader may take for its answer, ms: a little more than nodes take for a write at most. */
  readonly responseMs: number;
  /** Whether a caller is redirected to a leader that this node cannot reach, instead of being held. */
  readonly orRedirect?: boolean;
}

/** Headers of a request that mean something to the leader. */
const FORWARDED_HEADERS = [
  "accept",
  "authorization",
  "idempotency-key",
  "if-match",
  "if-none-match",
  "raftally-session",
  "user-agent",
] as const;

/** The leader says that it did nothing, because it leads no more or is about to stop: the next one will take it. */
const LEADER_GONE: ReadonlySet<ErrorCode> = new Set<ErrorCode>(["NOT_LEADER", "NO_LEADER", "SHUTTING_DOWN"]);

/** Pauses before asking again, ms: the first is about as long as news of a new leader takes. */
const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 160;
/** How often it is looked whether another node leads by now, for an answer that does not come, ms. */
const CHECK_MS = 250;

/** What is known of one request while it is being passed on. */
interface ForwardProgress {
  readonly startedMs: number;
  rounds: number;
  /** Whether an attempt may have been carried out. */
  unknown: boolean;
  /** Why the latest attempt came to nothing, as a sentence without its full stop. */
  reason: string;
  /** A refusal of the latest attempt, worth more than our own words. */
  refusal: Response | undefined;
  /** Where the latest attempt was to go, if it cannot have arrived. */
  unreached: LeaderRedirect | undefined;
}

/** Serves requests at this node if it leads, and otherwise forwards them. `orRedirect` is that of {@link ForwardOptions}. */
export function forwarding(
  service: NodeService,
  options: { readonly forwardAnswerMs?: number; readonly forwardHoldMs?: number },
  orRedirect: boolean,
): ToLeader {
  const leader = (): NodeId | undefined => service.cluster.view.leader?.id;
  const { forwardAnswerMs: responseMs = 6_000, forwardHoldMs: holdMs = 3_000 } = options;
  return new Forwarder({ self: service.id, leader, responseMs, holdMs, orRedirect }).serve;
}

export class Forwarder {
  readonly #options: ForwardOptions;
  readonly #relay = new Relay();
  /** Whether a leader was ever reached by its URL: if so, one that is not is gone, and the next one will be. */
  #hasReached = false;
  /** Whether what was passed on came back here, as within a container where another node's URL is this one's. */
  #hasLooped = false;

  constructor(options: ForwardOptions) {
    this.#options = options;
    if (options.orRedirect !== true) void this.#relay.prepare();
  }

  /** Serves a request here if this node leads, else at the leader. */
  readonly serve: ToLeader = async (request) => {
    // Where it came from is another node that held this one for the leader: in a circle nobody is served.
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

  /** Undefined if it is worth another attempt. */
  async #attempt<T extends { readonly kind: string }>(
    { call, ask, answer, repeatable }: LeaderRequest<T>,
    progress: ForwardProgress,
  ): Promise<Response | undefined> {
    // Asked anew each time: this node may lead by now, and while nobody does it holds the request.
    const result = await ask();
    if (!isRedirect(result)) return this.#finalResponse(answer(result), progress);
    let target: LeaderRedirect | undefined = result;
    // The node that was thought to lead may know better. More than once would be chasing rumours.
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
    // Who is there does not lead: its URL may lead to another node from here than from where callers are.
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
      // A redirect would lead a caller out of a network that it cannot leave.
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

  /** After an attempt that may have been done, only an answer that holds for every attempt is one. */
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
    // Whatever the caller called it, this node has read it as JSON.
    if (call.bytesRead !== undefined && call.bytesRead.length > 0)
      headers["content-type"] = "application/json";
    return headers;
  }

  /** The honest end of a request that nobody answered. */
  #failure(call: Call, { unknown, reason, refusal }: ForwardProgress): Response {
    if (!unknown && refusal !== undefined) return refusal;
    const code = unknown ? "OUTCOME_UNKNOWN" : "NO_LEADER";
    const detail = unknown
      ? `the request was passed on to the leader and may have been carried out: ${reason}`
      : `the request could not be passed on to the leader: ${reason}`;
    return problemResponse(code, { detail }, call.requestId());
  }
}

/** Where a node that does not lead sends a request. */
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

/** What matters here of a problem document; nothing if it is none. */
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

/* The HTTP client for forwarded requests. It tells requests that were certainly not sent from those that may have arrived. */

interface RelayRequest {
  readonly method: string;
  /** Path and query, as they came. */
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
}

/** A whole answer. */
interface RelayResponse {
  readonly kind: "answer";
  readonly status: number;
  readonly headers: Headers;
  /** What nodes answer to what is passed on is JSON or plain text. */
  readonly body: string;
}

type RelayResult =
  | RelayResponse
  /** No byte of the request has left this node. */
  | { readonly kind: "notSent"; readonly reason: string }
  /** The other node may have acted, and its answer did not come, or not whole. */
  | { readonly kind: "lost"; readonly reason: string };

interface RelayOptions {
  /** The base URL of the other node. */
  readonly base: string;
  /** Gives up as soon as this aborts. */
  readonly signal: AbortSignal;
}

/** So many requests can be on their way to one node; more wait for a connection. */
const CONNECTIONS_MAX = 256;
/** A node that does not even take the connection by then is as good as gone, ms. */
const CONNECT_MS = 1_000;
/** No answer of a node that is passed on is longer: a batch of 1,000 results with keys of 512 bytes. */
const RESPONSE_BYTES_MAX = 8_388_608;

/** Belongs to one hop, not to the answer (RFC 9110, section 7.6.1), or is made anew for the next one. */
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

/** Connections to other nodes. Idle ones do not keep the process alive. */
class Relay {
  #agent: Promise<Agent | undefined> | undefined;

  /**
   * Makes the first request as fast as the others. Not done for everybody: undici takes some 60 ms to be loaded, on a node
   * that has just been started by someone who waits for it, and most nodes never pass anything on.
   */
  prepare(): Promise<Agent | undefined> {
    this.#agent ??= newAgent().catch(() => {
      // As where files are exchanged, or cannot be opened at the moment: the next request tries again.
      this.#agent = undefined;
      return undefined;
    });
    return this.#agent;
  }

  /** Never rejects: what went wrong is part of the result. */
  async send(request: RelayRequest, { base, signal }: RelayOptions): Promise<RelayResult> {
    const agent = await this.prepare();
    if (agent === undefined) return { kind: "notSent", reason: "undici cannot be loaded" };
    return await new Promise((resolve) => {
      const exchange = new RelayExchange(signal, resolve);
      try {
        agent.dispatch(dispatchOptions(request, base), exchange);
      } catch (error) {
        // What undici refuses to send, such as a URL that is none, it throws.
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
    // Times are kept by the signal; these would be a second, coarser clock.
    headersTimeout: 0,
    bodyTimeout: 0,
  };
}

/** Follows one request through undici, and settles once. */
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

  /** Called immediately before the first byte is written; a request that is aborted in here is never written. */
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
