/** Limits that hold for a node as a whole, though several threads may serve its clients. */

import { isIPv6 } from "node:net";
import type { RateLimiterMemory, RateLimiterRes } from "rate-limiter-flexible";
import { hash52 } from "../base/index.ts";

export interface RateLimit {
  /** 1 to 1,000,000. */
  readonly requests: number;
  /** 1 to 86,400. */
  readonly seconds: number;
}

/** What is left of a client's share after one more request. */
export interface Charge {
  /** Whose share it was. */
  readonly of: "address" | "token";
  readonly isRefused: boolean;
  readonly remaining: number;
  /** Until the full share is available again, ms. */
  readonly resetMs: number;
}

/** Streams of which a node has a limited number. */
export type StreamKind = "watch" | "events";

export interface NodeLimits {
  /**
   * Counts one request: for its token if it has a valid one, otherwise for its address.
   * @param token the name of a token that has been verified.
   */
  charge(address: string, token: string | undefined): Charge | Promise<Charge>;
  /** Whether there was room for one more stream. It has to {@link leave}. */
  enter(kind: StreamKind, max: number): boolean | Promise<boolean>;
  leave(kind: StreamKind): void;
}

/** Addresses with an account of their own. Others share a few accounts until older ones expire. */
const CLIENTS_MAX = 100_000;
const SHARED_ACCOUNTS = 1_024;

/** An IPv4 address, or the /64 network of an IPv6 address, because one machine can use all of it. */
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

/** Counts in the thread that it is made in. */
export class OwnLimits implements NodeLimits {
  readonly #accounts: Promise<RateLimiterMemory> | undefined;
  readonly #clients: Clients | undefined;
  readonly #streams: Record<StreamKind, number> = { watch: 0, events: 0 };

  constructor(limit: RateLimit | undefined) {
    if (limit === undefined) return;
    this.#clients = new Clients(limit.seconds * 1_000, CLIENTS_MAX);
    // Most nodes have no limit, and start sooner without the package.
    this.#accounts = import("rate-limiter-flexible").then(
      (limiter) => new limiter.RateLimiterMemory({ points: limit.requests, duration: limit.seconds }),
    );
  }

  async charge(address: string, token: string | undefined): Promise<Charge> {
    const [accounts, clients] = [await this.#accounts, this.#clients];
    if (accounts === undefined || clients === undefined) throw new RangeError("there is no rate limit");
    // Only operators create tokens, so their number needs no limit, and they never share an account.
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
    // What refuses is no error, but the same as what admits.
    if (error instanceof Error) throw error;
    return charge(error as RateLimiterRes, true);
  }
}

/** The accounts of clients, never more than a fixed number of them at a time. */
export class Clients {
  readonly #windowMs: number;
  readonly #max: number;
  readonly #now: () => number;
  /** Seen in this window, and in the one before it: an account is no older than a window. */
  #recent = new Set<string>();
  #earlier = new Set<string>();
  #sinceMs: number;

  constructor(windowMs: number, max: number, now: () => number = () => performance.now()) {
    this.#windowMs = windowMs;
    this.#max = max;
    this.#now = now;
    this.#sinceMs = now();
  }

  /** An account of its own while there is room, else one that it shares with others. */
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
