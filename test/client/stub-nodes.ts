/** A `fetch` that stands for any number of nodes, and works with fake timers. */

import { ERRORS, type ErrorCode } from "../../src/base/index.ts";

interface StubRequest {
  readonly host: string;
  readonly path: string;
  /** The number of calls that the request carries. */
  readonly calls: number;
}

const COUNTED = { key: "k", value: 1, revision: 1, changed: true, index: 1, term: 1 };

export function refusal(code: ErrorCode, headers: Readonly<Record<string, string>> = {}): Response {
  const { status, outcome } = ERRORS[code];
  return Response.json({ code, outcome }, { status, headers: { "retry-after": "1", ...headers } });
}

export class StubNodes {
  readonly requests: StubRequest[] = [];
  /** The most requests that were open at once. */
  openMax = 0;
  latencyMs: (request: StubRequest) => number = () => 1;
  /** Returns undefined to let the increments of a request succeed. */
  respond: (request: StubRequest) => Response | undefined = () => undefined;
  #open = 0;
  readonly #timers = new Map<number, Promise<void>>();

  /** Requests share their timers, because each fake timer takes time in proportion to all others. */
  #wait(ms: number): Promise<void> {
    const dueMs = performance.now() + ms;
    const timer = this.#timers.get(dueMs) ?? new Promise((resolve) => setTimeout(resolve, ms));
    this.#timers.set(dueMs, timer);
    return timer;
  }

  readonly fetch: typeof fetch = async (input, init) => {
    const { host, pathname: path } = new URL(String(input));
    const isShared = path === "/v1/calls";
    const request = { host, path, calls: isShared ? JSON.parse(String(init?.body)).calls.length : 1 };
    this.requests.push(request);
    this.openMax = Math.max(this.openMax, ++this.#open);
    await new Promise((resolve, reject) => {
      void this.#wait(this.latencyMs(request)).then(resolve);
      init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
    }).finally(() => this.#open--);
    const results = Array.from({ length: request.calls }, (_, call) => ({
      call,
      status: 200,
      body: COUNTED,
    }));
    const headers = { "x-request-id": "00000000-1" };
    return this.respond(request) ?? Response.json(isShared ? { results } : COUNTED, { headers });
  };
}
