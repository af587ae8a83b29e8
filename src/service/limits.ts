/** Node-wide limits, shared by all threads that serve the node's clients. */

import { isIPv6 } from "node:net";
import type { RateLimiterMemory, RateLimiterRes } from "rate-limiter-flexible";
import { hash52 } from "../base/index.ts";

export interface RateLimit {
  /** The number of requests that a client may make in each window, from 1 to 1,000,000. */
  readonly requests: number;
  /** The length of the window in seconds, from 1 to 86,400. */
  readonly seconds: number;
}

/** The state of a client's quota after a request was counted. */
export interface Charge {
  /** Whether the request was counted against an address or a token. */
  readonly of: "address" | "token";
  readonly isRefused: boolean;
  readonly remaining: number;
  /** The time until the quota resets, ms. */
  readonly resetMs: number;
}

/** The kinds of streams whose number is limited per node. */
export type StreamKind = "watch" | "events";

export interface NodeLimits {
  /**
   * Counts one request against the rate limit of its token or, if it has no valid token, of its client address.
   * @param token - the name of a token that has been verified.
   */
  charge(address: string, token: string | undefined): Charge | Promise<Charge>;
  /**
   * Reserves a slot for a stream, unless `max` streams of this kind are open. If the result is true, the caller must
   * later call {@link leave}.
   */
  enter(kind: StreamKind, max: number): boolean | Promise<boolean>;
  leave(kind: StreamKind): void;
}

/**
 * The maximum number of client addresses that are rate-limited individually, each with its own account. Further
 * addresses are spread over `SHARED_ACCOUNTS` shared accounts until older accounts expire.
 */
const CLIENTS_MAX = 100_000;
const SHARED_ACCOUNTS = 1_024;

/**
 * Returns an IPv4 address unchanged, and reduces an IPv6 address to its /64 network, because one machine can use every
 * address in that network.
 */
export function networkOf(address: string | undefined): string {
  if (address === undefined) return "unknown";
  const mapped = /^::ffff:([0-9.]+)$/i.exec(address)?.[1];
  if (mapped !== undefined) return mapped;
  if (!isIPv6(address)) return address;
  const [head = "", tail = ""] = (address.split("%")[0] ?? "").split("::");
  const before = head === "" ? [] : head.split(":");
  const after = tail === "" ? [] : tail.split(":");
  const zeros = Array.from({ length: Math.max(0, 8 - before.length - after.length) }, () => "0");
  const groups = address.includes("::") ? [...before, ...zeros, ...after] : before;
  return `${groups
    .slice(0, 4)
    .map((group) => Number.parseInt(group, 16).toString(16))
    .join(":")}::/64`;
}

/** Enforces the limits with counts that are kept in the current thread. */
export class OwnLimits implements NodeLimits {
  readonly #accounts: Promise<RateLimiterMemory> | undefined;
  readonly #clients: Clients | undefined;
  readonly #streams: Record<StreamKind, number> = { watch: 0, events: 0 };

  constructor(limit: RateLimit | undefined) {
    if (limit === undefined) return;
    this.#clients = new Clients(limit.seconds * 1_000, CLIENTS_MAX);
    // The package is loaded lazily, because most nodes have no rate limit and start faster without it.
    this.#accounts = import("rate-limiter-flexible").then(
      (limiter) => new limiter.RateLimiterMemory({ points: limit.requests, duration: limit.seconds }),
    );
  }

  async charge(address: string, token: string | undefined): Promise<Charge> {
    const [accounts, clients] = [await this.#accounts, this.#clients];
    if (accounts === undefined || clients === undefined) throw new RangeError("there is no rate limit");
    // Each token has its own rate-limit account. The number of these accounts needs no limit, because only operators
    // create tokens.
    if (token !== undefined) return await consume(accounts, `token ${token}`, "token");
    return await consume(accounts, clients.accountOf(`address ${address}`), "address");
  }

  enter(kind: StreamKind, max: number): boolean {
    if (this.#streams[kind] >= max) return false;
    this.#streams[kind] += 1;
    return true;
  }

  leave(kind: StreamKind): void {
    this.#streams[kind] -= 1;
  }
}

async function consume(accounts: RateLimiterMemory, account: string, of: Charge["of"]): Promise<Charge> {
  const charge = ({ remainingPoints, msBeforeNext }: RateLimiterRes, isRefused: boolean): Charge => {
    return { of, isRefused, remaining: isRefused ? 0 : remainingPoints, resetMs: msBeforeNext };
  };
  try {
    return charge(await accounts.consume(account), false);
  } catch (error) {
    // The library signals a refusal by rejecting with an ordinary result object, not with an Error.
    if (error instanceof Error) throw error;
    return charge(error as RateLimiterRes, true);
  }
}

/** Maps clients to rate-limit accounts, and limits the number of accounts that exist at a time. */
export class Clients {
  readonly #windowMs: number;
  readonly #max: number;
  readonly #now: () => number;
  /**
   * The clients seen in the current rate-limit window (`#recent`) and in the previous one (`#earlier`). Older clients
   * can be forgotten, because their accounts expire after one window.
   */
  #recent = new Set<string>();
  #earlier = new Set<string>();
  #sinceMs: number;

  constructor(windowMs: number, max: number, now: () => number = () => performance.now()) {
    this.#windowMs = windowMs;
    this.#max = max;
    this.#now = now;
    this.#sinceMs = now();
  }

  /**
   * Returns the name of the rate-limit account to charge: the client's own account, or a shared account if the maximum
   * number of accounts is reached.
   */
  accountOf(client: string): string {
    this.#rotate();
    if (this.#recent.has(client)) return client;
    const isKnown = this.#earlier.has(client);
    if (!isKnown && this.#recent.size + this.#earlier.size >= this.#max) {
      return `shared ${hash52([client]) % SHARED_ACCOUNTS}`;
    }
    this.#earlier.delete(client);
    this.#recent.add(client);
    return client;
  }

  #rotate(): void {
    const passedMs = this.#now() - this.#sinceMs;
    if (passedMs < this.#windowMs) return;
    this.#earlier = passedMs < 2 * this.#windowMs ? this.#recent : new Set();
    this.#recent = new Set();
    this.#sinceMs = this.#now();
  }
}
