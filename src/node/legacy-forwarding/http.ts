/**
 * Forwards an HTTP request to the leader's API URL, and relays the response.
 *
 * A request that was certainly not applied is retried, at the new leader if there is one. A request that may have
 * been applied is retried only if it is safe to repeat; otherwise the client gets OUTCOME_UNKNOWN. A request is
 * forwarded at most once: if the receiving node is not the leader, that node responds with a redirect.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { ERRORS, type ErrorCode } from "../../base/index.ts";
import type { DescriptorBudget } from "../connections/index.ts";
import type { NodeId, Redirect } from "../service/index.ts";
import { Relay, type RelayResponse, type RelayResult } from "./relay.ts";

const FORWARDED_BY = "Raftally-Forwarded-By";

/** The parts of the client's request that are forwarded. */
interface ClientRequest {
  readonly method: string;
  /** The path and query, exactly as received. */
  readonly target: string;
  readonly bytesRead: Buffer | undefined;
  header(name: string): string | undefined;
  requestId(): string;
}

interface LeaderRequest {
  readonly call: ClientRequest;
  /** Whether the request may safely be sent twice, for example because it has an idempotency key. */
  readonly repeatable: boolean;
  /** Submits the request to this node again. If no leader is known, the node waits a limited time for an election. */
  resubmit(): Promise<Response | Redirect>;
  redirect(target: Redirect): Response;
  fail(code: ErrorCode, detail: string): Response;
}

interface ForwardOptions {
  readonly self: NodeId;
  readonly leader: () => NodeId | undefined;
  /** How long to keep trying to find a leader that accepts the request, ms. */
  readonly holdMs: number;
  /** The timeout for the leader's response, in ms. The value is slightly longer than a node's write timeout. */
  readonly responseMs: number;
  /**
   * Whether to redirect the client if this node has never reached a leader. The leader's URL may be reachable only for
   * clients.
   */
  readonly orRedirect: boolean;
  readonly descriptors?: DescriptorBudget | undefined;
}

const relayed: WeakSet<Response> = new WeakSet();

/** Whether the leader's HTTP API produced `response`. The leader has then written the request to its own audit log. */
export function isRelayed(response: Response): boolean {
  return relayed.has(response);
}

const FORWARDED_HEADERS = [
  "accept",
  "authorization",
  "idempotency-key",
  "if-match",
  "if-none-match",
  "raftally-retry",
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
  unreached: Redirect | undefined;
}

export class HttpForwarder {
  readonly #options: ForwardOptions;
  readonly #relay: Relay;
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
    this.#relay = new Relay(options.descriptors);
  }

  /** @param first - the redirect that this node returned for the request. */
  async forward(request: LeaderRequest, first: Redirect): Promise<Response> {
    // A request is never forwarded twice, because nodes that disagree about the leader could pass it around in a loop.
    const sender = request.call.header(FORWARDED_BY.toLowerCase());
    if (sender === this.#options.self) this.#hasLooped = true;
    if (sender !== undefined) return request.redirect(first);
    const startedMs = performance.now();
    const progress: ForwardProgress = {
      startedMs,
      rounds: 0,
      unknown: false,
      reason: "",
      refusal: undefined,
      unreached: undefined,
    };
    // Each retry tries this node first, because this node may have become the leader.
    for (let result: Response | Redirect = first; ; result = await request.resubmit()) {
      progress.unreached = undefined;
      const answer = await ("kind" in result
        ? this.#attempt(request, result, progress)
        : this.#finalResponse(result, progress));
      if (answer !== undefined) return answer;
      const { unreached } = progress;
      const mayRedirect = this.#options.orRedirect && !progress.unknown;
      if (mayRedirect && unreached !== undefined && (this.#hasLooped || !this.#hasReached)) {
        return request.redirect(unreached);
      }
      if (performance.now() - startedMs >= this.#options.holdMs) return this.#failure(request, progress);
      await sleep(Math.min(PAUSE_MS_MIN * 2 ** progress.rounds, PAUSE_MS_MAX));
      progress.rounds += 1;
    }
  }

  /** Makes one attempt. Returns undefined if the request should be retried. */
  async #attempt(
    request: LeaderRequest,
    result: Redirect,
    progress: ForwardProgress,
  ): Promise<Response | undefined> {
    const { call, repeatable } = request;
    let target: Redirect | undefined = result;
    // The presumed leader may redirect to a newer leader. Only one such redirect is followed, because further redirects
    // are likely stale.
    for (let hops = 0; target !== undefined && hops < 2; hops++) {
      const sent: RelayResult = await this.#send(call, target, { repeatable, startedMs: progress.startedMs });
      if (sent.kind === "answer") {
        const hint = sent.status === 307 ? parseRedirect(sent, call) : undefined;
        if (hint === undefined) this.#hasReached = true;
        if (hint === undefined) return this.#finalRelayedResponse(sent, { call, repeatable, progress });
        progress.reason = `${target.leader} is no longer the leader`;
        target = hint;
        continue;
      }
      progress.reason = `${target.leader} at ${target.url} gave no answer: ${sent.reason}`;
      progress.refusal = undefined;
      if (sent.kind === "lost") {
        progress.unknown = true;
        if (!repeatable) return this.#failure(request, progress);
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
    about: { readonly call: ClientRequest; readonly repeatable: boolean; readonly progress: ForwardProgress },
  ): Promise<Response | undefined> | Response | undefined {
    sent.headers.set(FORWARDED_BY, this.#options.self);
    const response = new Response(sent.body, { status: sent.status, headers: sent.headers });
    relayed.add(response);
    if (sent.status < 300) return response;
    const code = parseErrorCode(sent.body);
    if (code !== undefined && LEADER_GONE.has(code)) {
      about.progress.reason = "the leader is transferring leadership";
      // NOT_LEADER is a redirect, and is never passed on to the client, because the client may be unable to reach the
      // cluster's internal network.
      about.progress.refusal = code === "NOT_LEADER" ? undefined : response;
      return undefined;
    }
    if (code === "OUTCOME_UNKNOWN" && about.repeatable) {
      about.progress.unknown = true;
      about.progress.reason = "the leader reported an unknown outcome";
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
    call: ClientRequest,
    { leader, url }: Redirect,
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

  #headersFor(call: ClientRequest): Record<string, string> {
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
  #failure(request: LeaderRequest, { unknown, reason, refusal }: ForwardProgress): Response {
    if (!unknown && refusal !== undefined) return refusal;
    const code = unknown ? "OUTCOME_UNKNOWN" : "NO_LEADER";
    const detail = unknown
      ? `the request was forwarded to the leader and may have been applied: ${reason}`
      : `the request could not be forwarded to the leader: ${reason}`;
    return request.fail(code, detail);
  }
}

function parseRedirect({ headers, body }: RelayResponse, call: ClientRequest): Redirect | undefined {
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
