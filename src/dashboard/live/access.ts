/**
 * The token of this page and what the nodes say to it. The token is kept in the page's memory only: a reload asks for it
 * again.
 */

import { Refused } from "../../client/index.ts";
import type { ControlAddress } from "../chaos/control.ts";

export interface AccessView {
  /** Undefined until a node has answered. `open`: nobody needs a token to change the cluster. */
  readonly state: "open" | "required" | "signedIn" | undefined;
  /** Whether a node has refused something that the page wants, because there is no token or it is not known. */
  readonly refused: boolean;
  /** Whether the token that was used last has ended, or was revoked. */
  readonly tokenExpired: boolean;
  /** Whether the nodes do not show themselves to this page. */
  readonly statusDenied: boolean;
  /** Whether some counters may be read without a token. */
  readonly canReadCounters: boolean;
  /** Whether other machines may reach the node. Known only to operators, and to everybody while access is open. */
  readonly beyondLoopback: boolean;
  /** Where a local cluster is broken, if this page may do that. */
  readonly control: ControlAddress | undefined;
}

/** How a node answers the question what this page may do. */
interface ControlResponse {
  readonly status: number;
  readonly beyondLoopback: boolean;
  readonly control: ControlAddress | undefined;
}

const REQUEST_TIMEOUT_MS = 3_000;
const RETRY_MS = 1_000;
const REFUSED_RETRY_MS = 2_000;
/** What RFC 6750, section 2.1, takes for a token. */
const TOKEN = /^[A-Za-z0-9._~+/-]+=*$/;

export class Access {
  readonly #urls: () => readonly string[];
  readonly #send: typeof fetch;
  readonly #listeners = new Set<(view: AccessView) => void>();
  #token: string | undefined;
  #checking = false;
  #waiting: (() => void)[] = [];
  #view: AccessView = {
    state: undefined,
    refused: false,
    tokenExpired: false,
    statusDenied: false,
    canReadCounters: false,
    beyondLoopback: false,
    control: undefined,
  };

  /** @param urls of the nodes, the one to ask first at the front. @param send replaces the browser's `fetch`, for tests. */
  constructor(urls: () => readonly string[], send: typeof fetch = (input, init) => fetch(input, init)) {
    this.#urls = urls;
    this.#send = send;
  }

  /** Calls the listener immediately and after every change. */
  subscribe(listener: (view: AccessView) => void): () => void {
    this.#listeners.add(listener);
    listener(this.#view);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves when the page has another token. */
  nextToken(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Resolves when what was refused may be asked for again. A node that is cut off may not know the token yet. */
  afterRefusal({ code }: Refused): Promise<void> {
    return code === "TOKEN_REQUIRED" && this.#token !== undefined
      ? sleep(REFUSED_RETRY_MS)
      : this.nextToken();
  }

  /** Finds out whether the page needs a token. */
  async start(): Promise<void> {
    while (this.#view.state === undefined) {
      const reply = await this.#fetchControl(undefined);
      if (this.#view.state !== undefined) return;
      if (reply === undefined) await sleep(RETRY_MS);
      else this.#applyControl(reply, reply.status === 401 ? "required" : "open");
    }
  }

  /** @returns what is wrong with the token, or undefined. */
  async signIn(text: string): Promise<string | undefined> {
    const token = text.trim();
    if (token === "") return "Enter a token.";
    if (!TOKEN.test(token))
      return "This is not a token: it has other characters than letters, digits and - . _ ~ + / =";
    const reply = await this.#fetchControl(token);
    if (reply === undefined) return "No node answers. Try again.";
    if (reply.status === 401)
      return "The cluster does not know this token. It may have expired, or it was revoked.";
    this.#token = token;
    this.#update({ refused: false, tokenExpired: false, statusDenied: false });
    this.#applyControl(reply, "signedIn");
    for (const resolve of this.#waiting.splice(0)) resolve();
    return undefined;
  }

  /** The browser's `fetch`, with the token. */
  readonly fetch: typeof fetch = async (input, init) => {
    const token = this.#token;
    const response = await this.#send(input, withToken(init, token));
    if (response.status === 401 && token === this.#token) void this.#onUnauthorized(token);
    return response;
  };

  /** A node has refused to show itself. */
  markStatusDenied(): void {
    this.#update({ statusDenied: true });
  }

  /** A node that is cut off may not know the token yet, so another one is asked before the page gives it up. */
  async #onUnauthorized(token: string | undefined): Promise<void> {
    if (token === undefined) {
      if (this.#view.refused) return;
      this.#update({ state: "required", refused: true, control: undefined });
      return this.#update({ canReadCounters: await this.#canReadAnonymously() });
    }
    if (this.#checking) return;
    this.#checking = true;
    const reply = await this.#fetchControl(token);
    this.#checking = false;
    if (reply?.status !== 401 || token !== this.#token) return;
    this.#token = undefined;
    this.#update({ state: "required", refused: true, tokenExpired: true, control: undefined });
  }

  #applyControl({ beyondLoopback, control }: ControlResponse, state: AccessView["state"]): void {
    this.#update({ state, beyondLoopback, control });
  }

  #update(change: Partial<AccessView>): void {
    this.#view = { ...this.#view, ...change };
    for (const listener of this.#listeners) listener(this.#view);
  }

  async #fetchControl(token: string | undefined): Promise<ControlResponse | undefined> {
    const reply = await this.#fetchFromAnyNode("/v1/control", token);
    if (reply === undefined) return undefined;
    const { beyondLoopback, local } = reply.json as {
      readonly beyondLoopback?: boolean;
      readonly local?: ControlAddress;
    };
    return { status: reply.status, beyondLoopback: beyondLoopback === true, control: local };
  }

  async #canReadAnonymously(): Promise<boolean> {
    const reply = await this.#fetchFromAnyNode("/v1/counters?limit=1&consistency=stale", undefined);
    const { prefixes = [] } = (reply?.json ?? {}) as { readonly prefixes?: readonly string[] };
    return reply?.status === 200 || prefixes.length > 0;
  }

  /** The answer of the first node that gives one. */
  async #fetchFromAnyNode(
    path: string,
    token: string | undefined,
  ): Promise<{ readonly status: number; readonly json: unknown } | undefined> {
    for (const url of this.#urls()) {
      try {
        const response = await this.#send(
          url + path,
          withToken({ signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }, token),
        );
        const { status } = response;
        if (status < 500 && status !== 429) return { status, json: await response.json() };
      } catch {
        // Ask the next one.
      }
    }
    return undefined;
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Whether another token may help. */
export function isDenied(error: unknown): error is Refused {
  return error instanceof Refused && (error.code === "TOKEN_REQUIRED" || error.code === "NOT_ALLOWED");
}

function withToken(init: RequestInit | undefined, token: string | undefined): RequestInit {
  if (token === undefined) return init ?? {};
  const headers = new Headers(init?.headers);
  headers.set("authorization", `Bearer ${token}`);
  return { ...init, headers };
}
