/** Sends single HTTP requests and Redis commands without an idempotency key, and never repeats one. */

import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { RedisConnection } from "./redis-connection.ts";

/** The limit of `fetch`. */
const REDIRECTS_MAX = 20;

export interface Failure {
  /** `connection`: the connection was refused or closed. `response`: an error came back. */
  readonly kind: "connection" | "timeout" | "response";
  /** The HTTP status and the error code, the prefix of a Redis error, or the code of a socket error. */
  readonly code: string;
  readonly detail: string;
  /** Whether a write may have been applied. */
  readonly isUnknown: boolean;
}

/** A request of a caller that never retries. Times are in ms since the run began. */
export interface PlainRequest {
  readonly caller: string;
  readonly command: "increment" | "read" | "INCR" | "EXPIRE" | "DECR";
  readonly key: string;
  /** The node to which the caller sent the request; undefined for a load balancer. */
  readonly node: string | undefined;
  /** The node to which the last redirect pointed. */
  readonly redirectedTo?: string | undefined;
  /** When the Redis connection was opened. */
  readonly connectedMs?: number;
  readonly sentMs: number;
  readonly endedMs: number;
  readonly failure: Failure | undefined;
  /** Whether the caller closed the connection at a deliberately short timeout, which is no fault of the cluster. */
  readonly hasGivenUp?: boolean;
}

const TIMEOUT: Failure = { kind: "timeout", code: "timeout", detail: "no response", isUnknown: true };

export interface HttpCall {
  readonly method: "GET" | "POST";
  readonly headers: Readonly<Record<string, string>>;
  /** With 0, the connection is closed as soon as the request has been sent. */
  readonly waitMs: number;
  readonly keepsAlive: boolean;
  readonly followsRedirects: boolean;
}

interface HttpResponse {
  readonly status: number;
  readonly location: string | undefined;
  readonly body: string;
}

export class HttpSender {
  readonly #agent: Agent = new Agent({ keepAlive: true });

  /** Resolves with the URL after all redirects, and the failure if there is one. */
  async send(
    firstUrl: string,
    call: HttpCall,
  ): Promise<{ readonly url: string; readonly failure?: Failure }> {
    const closer = new AbortController();
    const signal = call.waitMs === 0 ? closer.signal : AbortSignal.timeout(call.waitMs);
    let url = firstUrl;
    try {
      for (let redirects = 0; ; redirects++) {
        const response = await this.#exchange(url, call, signal, () => closer.abort());
        const { status, location } = response;
        if (status === 200) return { url };
        if (status !== 307 || location === undefined || !call.followsRedirects || redirects === REDIRECTS_MAX)
          return { url, failure: parseHttpFailure(response) };
        url = location;
      }
    } catch (error) {
      const { code = "closed", message: detail } = error as NodeJS.ErrnoException;
      const isUnknown = code !== "ECONNREFUSED";
      return { url, failure: signal.aborted ? TIMEOUT : { kind: "connection", code, detail, isUnknown } };
    }
  }

  #exchange(
    url: string,
    { method, headers, keepsAlive }: HttpCall,
    signal: AbortSignal,
    onSent: () => void,
  ): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const sent = request(url, { method, headers, signal, agent: keepsAlive && this.#agent }, (response) => {
        const {
          statusCode: status = 0,
          headers: { location },
        } = response;
        text(response).then((body) => resolve({ status, location, body }), reject);
      });
      sent.on("error", reject).end(onSent);
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

/** The error page of a load balancer has no code and no outcome. */
function parseHttpFailure({ status, body }: HttpResponse): Failure {
  const field = (name: string): string => new RegExp(`"${name}":"([^"]*)"`).exec(body)?.[1] ?? "";
  return {
    kind: "response",
    code: `${status} ${field("code")}`.trim(),
    detail: field("detail") || "from the load balancer",
    isUnknown: field("outcome") !== "not-applied",
  };
}

interface PooledConnection {
  readonly connection: RedisConnection;
  readonly connectedMs: number;
}

/** The connections to one node. Like the pool of redis-py, it replaces an idle connection that the node has closed. */
export class RedisPool {
  readonly #port: number;
  readonly #host: string;
  readonly #nowMs: () => number;
  #idle: PooledConnection[] = [];

  constructor(port: number, host: string, nowMs: () => number) {
    this.#port = port;
    this.#host = host;
    this.#nowMs = nowMs;
  }

  /** Sends a command whose reply is an integer. */
  async send(
    command: readonly string[],
    waitMs: number,
  ): Promise<{ readonly connectedMs: number; readonly failure?: Failure }> {
    this.#idle = this.#idle.filter(({ connection }) => connection.socket.writable);
    const pooled = this.#idle.pop() ?? {
      connection: new RedisConnection(this.#port, this.#host),
      connectedMs: this.#nowMs(),
    };
    const { connection, connectedMs } = pooled;
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      connection.socket.destroy();
    }, waitMs);
    const reply = await connection.ask(...command);
    clearTimeout(timer);
    this.#idle.push(pooled);
    if (reply.startsWith(":")) return { connectedMs };
    return { connectedMs, failure: isLate ? TIMEOUT : parseRedisFailure(reply, connection.hasConnected) };
  }

  close(): void {
    for (const { connection } of this.#idle.splice(0)) connection.socket.destroy();
  }
}

function parseRedisFailure(reply: string, hasConnected: boolean): Failure {
  if (reply === "") {
    const code = hasConnected ? "closed" : "ECONNREFUSED";
    return { kind: "connection", code, detail: "no reply", isUnknown: hasConnected };
  }
  const [code = "", ...words] = reply.slice(1).trim().split(" ");
  return { kind: "response", code, detail: words.join(" "), isUnknown: code === "UNKNOWNOUTCOME" };
}
