/**
 * Callers that never retry, and that arrive on a schedule however long earlier requests take. Each arrival writes a counter of
 * its own, so the final counters show exactly which requests were applied.
 */

import type { Node, Target } from "../cluster/target.ts";
import type { Timeline } from "../nemesis/timeline.ts";
import { HttpSender, type PlainRequest, RedisPool } from "./plain-requests.ts";

const WAIT_MS = 10_000;
const WRITE_EVERY_MS = 500;
const READ_EVERY_MS = 1_000;
const TICK_MS = 10;
const PREFIX = "plain:";
const READ_KEY = "plain-read";
/** Longer than any run. */
const TTL_SECONDS = "86400";

/** `ttl` is `INCR` and then `EXPIRE`, and `slot` is `INCR` and then `DECR`. The others are HTTP requests. */
type Pattern = "increment" | "read" | "ttl" | "slot";

export interface Caller {
  readonly name: string;
  readonly pattern: Pattern;
  readonly everyMs: number;
  /** When the first request arrives; at once by default. */
  readonly startMs?: number;
  /** The timeout of each request, including its redirects. */
  readonly waitMs: number;
  /** Without a load balancer, there is one such caller for each node. */
  readonly balancer?: BalancerAddress;
  readonly headers?: Readonly<Record<string, string>>;
  readonly followsRedirects?: boolean;
}

interface BalancerAddress {
  readonly url: string;
  /** A reload closes idle connections, which races with any client. Callers do not reuse connections meanwhile. */
  readonly isReloading: () => boolean;
}

/** The value of `--writes`. */
export type Writes = "redirect" | "forward";

export interface FinalCounter {
  readonly value: number;
  readonly hasTtl: boolean;
}

/** An incrementing and a reading caller. */
export function httpCallers(route: string, options: Partial<Caller>): readonly Caller[] {
  return [
    {
      name: `increments ${route}`,
      pattern: "increment",
      everyMs: WRITE_EVERY_MS,
      waitMs: WAIT_MS,
      ...options,
    },
    { name: `reads ${route}`, pattern: "read", everyMs: READ_EVERY_MS, waitMs: WAIT_MS, ...options },
  ];
}

/** The options with which a follower forwards a write, even if it redirects by default. */
export function forwarding(writes: Writes): Partial<Caller> {
  return writes === "forward" ? {} : { headers: { Prefer: "forward" } };
}

/** The callers that know one node each. */
export function directCallers(writes: Writes): readonly Caller[] {
  return [
    ...(writes === "redirect" ? httpCallers("with redirects", { followsRedirects: true }) : []),
    ...httpCallers("with forwarding", forwarding(writes)),
    { name: "INCR and EXPIRE", pattern: "ttl", everyMs: WRITE_EVERY_MS, waitMs: WAIT_MS },
    { name: "INCR and DECR", pattern: "slot", everyMs: WRITE_EVERY_MS, waitMs: WAIT_MS },
  ];
}

/** Callers that give up while a disk is slow. A node must not take that for overload, and refuse the patient callers. */
export function hastyCallers(writes: Writes, everyMs: number): readonly Caller[] {
  // Most of these callers need a new connection. On two cores, they would really overload nodes whose code is still cold.
  const hasty = { pattern: "increment", everyMs, startMs: 4_000, followsRedirects: true } as const;
  return [
    { ...hasty, name: "increments with the middleware's timeout", waitMs: 250 },
    { ...hasty, name: "increments that close at once", waitMs: 0, ...forwarding(writes) },
  ];
}

export function parsePattern(key: string): string | undefined {
  return key.split(":")[1];
}

export class PlainCallers {
  readonly #target: Target;
  readonly #nowMs: () => number;
  readonly #requests: PlainRequest[] = [];
  readonly #pending: Set<Promise<void>> = new Set();
  readonly #http: HttpSender = new HttpSender();
  readonly #pools: Map<string, RedisPool> = new Map();
  #timer: NodeJS.Timeout | undefined;
  #keys = 0;

  constructor(target: Target, { nowMs }: Timeline) {
    this.#target = target;
    this.#nowMs = nowMs;
  }

  async start(callers: readonly Caller[]): Promise<void> {
    await this.#target.client().increment(READ_KEY);
    const nowMs = this.#nowMs;
    // The offsets spread the callers over their interval.
    const schedules = callers.map((caller, at) => ({
      caller,
      arrivals: 0,
      dueMs: nowMs() + (caller.startMs ?? 0) + (caller.everyMs * at) / callers.length,
    }));
    this.#timer = setInterval(() => {
      for (const schedule of schedules)
        for (; schedule.dueMs <= nowMs(); schedule.dueMs += schedule.caller.everyMs)
          this.#arrive(schedule.caller, schedule.arrivals++);
    }, TICK_MS);
  }

  /** The requests that have ended. */
  get requests(): readonly PlainRequest[] {
    return this.#requests;
  }

  /** Ends the arrivals, and waits for the pending requests. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#pending);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#http.close();
    for (const pool of this.#pools.values()) pool.close();
  }

  async readCounters(): Promise<ReadonlyMap<string, FinalCounter>> {
    const counters = new Map<string, FinalCounter>();
    for await (const { key, value, expiresAt } of this.#target
      .client()
      .counters({ prefix: PREFIX, limit: 1_000 }))
      counters.set(key, { value: Number(value), hasTtl: expiresAt !== undefined });
    return counters;
  }

  #arrive(caller: Caller, arrival: number): void {
    const { pattern, balancer } = caller;
    for (const node of balancer === undefined ? this.#target.nodes : [undefined]) {
      const key = pattern === "read" ? READ_KEY : `${PREFIX}${pattern}:${this.#keys++}`;
      // Servers and load balancers treat the first request of a connection differently.
      const keepsAlive = arrival % 4 !== 0 && caller.waitMs > 0 && balancer?.isReloading() !== true;
      const sending =
        pattern === "increment" || pattern === "read"
          ? this.#sendHttp(caller, node, key, keepsAlive)
          : this.#sendRedis(caller, node, key);
      const pending = sending.finally(() => this.#pending.delete(pending));
      this.#pending.add(pending);
    }
  }

  async #sendHttp(caller: Caller, node: Node | undefined, key: string, keepsAlive: boolean): Promise<void> {
    const { name, pattern, balancer, waitMs, headers = {}, followsRedirects = false } = caller;
    const [command, method, suffix] =
      pattern === "read" ? (["read", "GET", ""] as const) : (["increment", "POST", "/increment"] as const);
    const firstUrl = `${(balancer ?? node)?.url}/v1/counters/${key}${suffix}`;
    const { nodes } = this.#target;
    const sentMs = this.#nowMs();
    const { url, failure } = await this.#http.send(firstUrl, {
      method,
      headers,
      waitMs,
      keepsAlive,
      followsRedirects,
    });
    const redirectedTo =
      url === firstUrl ? undefined : (nodes.find((one) => url.startsWith(`${one.url}/`))?.id ?? url);
    this.#requests.push({
      caller: name,
      command,
      key,
      node: node?.id,
      redirectedTo,
      hasGivenUp: waitMs < WAIT_MS && failure?.kind === "timeout",
      sentMs,
      endedMs: this.#nowMs(),
      failure,
    });
  }

  /** An application that gets an error for its `INCR` does not send the second command. */
  async #sendRedis({ name, pattern, waitMs }: Caller, node: Node | undefined, key: string): Promise<void> {
    if (node?.redisPort === undefined) return;
    const pool =
      this.#pools.get(`${name} ${node.id}`) ??
      new RedisPool(node.redisPort, new URL(node.url).hostname, this.#nowMs);
    this.#pools.set(`${name} ${node.id}`, pool);
    for (const command of ["INCR", pattern === "ttl" ? "EXPIRE" : "DECR"] as const) {
      const sentMs = this.#nowMs();
      const { connectedMs, failure } = await pool.send(
        [command, key, ...(command === "EXPIRE" ? [TTL_SECONDS] : [])],
        waitMs,
      );
      this.#requests.push({
        caller: name,
        command,
        key,
        node: node.id,
        connectedMs,
        sentMs,
        endedMs: this.#nowMs(),
        failure,
      });
      if (failure !== undefined) return;
    }
  }
}
