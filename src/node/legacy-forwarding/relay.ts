/** The HTTP client for forwarded requests. It distinguishes requests that were certainly not sent from those that may have arrived. */

import type { Agent, Dispatcher } from "undici";
import { certificateReason } from "../../base/index.ts";
import type { DescriptorBudget } from "../connections/index.ts";

interface RelayRequest {
  readonly method: string;
  /** The path and query, exactly as received. */
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
}

export interface RelayResponse {
  readonly kind: "answer";
  readonly status: number;
  readonly headers: Headers;
  /** The body is a string, because responses to forwarded requests are always JSON or plain text. */
  readonly body: string;
}

export type RelayResult =
  | RelayResponse
  /** No byte of the request has left this node. */
  | { readonly kind: "notSent"; readonly reason: string }
  /** The other node may have applied the request, but no complete response arrived. */
  | { readonly kind: "lost"; readonly reason: string };

interface RelayOptions {
  readonly base: string;
  readonly signal: AbortSignal;
}

/** The maximum number of concurrent requests to one node. Further requests wait for a connection. */
const CONNECTIONS_MAX = 256;
/** With a low limit on open files, these connections take at most this share of the budget. */
const BUDGET_SHARE_MAX = 1 / 8;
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

export class Relay {
  readonly #budget: DescriptorBudget | undefined;
  #agent: Promise<Agent | undefined> | undefined;

  constructor(budget: DescriptorBudget | undefined) {
    this.#budget = budget;
  }

  /** undici is loaded on first use, because loading it would slow down every start. */
  #load(): Promise<Agent | undefined> {
    this.#agent ??= newAgent(this.#budget).catch(() => {
      // The import can fail temporarily, for example while the program's files are being replaced. The next request tries again.
      this.#agent = undefined;
      return undefined;
    });
    return this.#agent;
  }

  /** Sends one request. The promise never rejects: a failure is returned as `notSent` or `lost`. */
  async send(request: RelayRequest, { base, signal }: RelayOptions): Promise<RelayResult> {
    const agent = await this.#load();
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

async function newAgent(budget: DescriptorBudget | undefined): Promise<Agent> {
  const { Agent, buildConnector } = await import("undici");
  const connect = buildConnector({ timeout: CONNECT_MS });
  return new Agent({
    connections: Math.min(CONNECTIONS_MAX, Math.ceil((budget?.pools.common ?? Infinity) * BUDGET_SHARE_MAX)),
    connect: (options, done) => {
      if (budget?.take("http") === false)
        return done(new Error("this node has too many open connections"), null);
      connect(options, (...result) => {
        if (result[0] === null) result[1].once("close", () => budget?.release("http"));
        else budget?.release("http");
        done(...result);
      });
    },
  });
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
    if (this.#bytes > RESPONSE_BYTES_MAX) this.#stop("its response is too long to come from a node");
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
  UND_ERR_CONNECT_TIMEOUT: `it did not accept a connection within ${CONNECT_MS} ms`,
  UND_ERR_SOCKET: "the connection broke",
};

function describeError(error: Error & { readonly code?: unknown }): string {
  const code = typeof error.code === "string" ? error.code : "";
  return REASONS[code] ?? certificateReason(code) ?? error.message;
}
