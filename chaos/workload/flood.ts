/**
 * Callers that arrive at a given rate, never retry, and close their connection at their timeout. Each request increments a
 * counter of its own, so the final counters show exactly which requests were applied.
 *
 * Most new connections to a shedding node time out while they connect. So a pool of patient callers, which keep their
 * connections, provokes the refusals.
 */

import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";
import type { Node } from "../cluster/target.ts";
import { RedisConnection } from "./redis-connection.ts";

const TIMEOUT_MS = 1_000;
const POOL = { size: 3_000, timeoutMs: 10_000 } as const;
const TICK_MS = 10;
/** The prefix of the counters, and the policy of the checks. */
export const FLOOD = "flood";

/** `unknown`: the request timed out, its connection broke, or it got another error than that of shedding. */
export type Outcome = "served" | "shed" | "unknown";
export type Route = "increment" | "forwarded" | "check" | "redis";

/** Callers that share a timeout and their idle connections. */
interface Callers {
  readonly timeoutMs: number;
  readonly agent: Agent;
  readonly idle: RedisConnection[];
  readonly pending: Set<Promise<void>>;
}

function createCallers(timeoutMs: number): Callers {
  const agent = new Agent({ keepAlive: true, maxFreeSockets: Number.POSITIVE_INFINITY });
  return { timeoutMs, agent, idle: [], pending: new Set() };
}

export class Flood {
  readonly node: Required<Node>;
  /** The outcome of each request, by its number. */
  readonly #outcomes: Outcome[] = [];
  readonly #arriving: Callers = createCallers(TIMEOUT_MS);
  readonly #pool: Callers = createCallers(POOL.timeoutMs);
  readonly #route: Route;

  constructor(route: Route, node: Required<Node>) {
    this.#route = route;
    this.node = node;
  }

  /** The requests with this outcome so far. Pending requests are `unknown`. */
  count(outcome: Outcome): number {
    return this.#outcomes.filter((one) => one === outcome).length;
  }

  /** Begins `rate` requests a second. Resolves without waiting for their responses. */
  async offer(rate: number, seconds: number): Promise<void> {
    const startMs = performance.now();
    for (let begun = 0, elapsed = 0; elapsed < seconds; elapsed = (performance.now() - startMs) / 1_000) {
      for (; begun < rate * elapsed; begun++) this.#begin(this.#arriving);
      await sleep(TICK_MS);
    }
  }

  /** Begins a request for each caller of the pool that has none in progress. */
  burst(): void {
    while (this.#pool.pending.size < POOL.size) this.#begin(this.#pool);
  }

  get hasPendingBurst(): boolean {
    return this.#pool.pending.size > 0;
  }

  async drain(): Promise<void> {
    await Promise.all([...this.#arriving.pending, ...this.#pool.pending]);
  }

  close(): void {
    for (const { agent, idle } of [this.#arriving, this.#pool]) {
      agent.destroy();
      for (const { socket } of idle.splice(0)) socket.destroy();
    }
  }

  /** @throws {Error} unless every served request has counted once, no shed request has counted, and no request has counted twice */
  async verify(client: RaftallyClient): Promise<void> {
    const values = new Map<number, bigint>();
    for await (const { key, value } of client.counters({ prefix: `${FLOOD}:${this.#route}-`, limit: 1_000 }))
      values.set(Number(/-(\d+)/.exec(key)?.[1]), value);
    for (const [at, outcome] of this.#outcomes.entries()) {
      const value = values.get(at);
      const isRight = value === undefined ? outcome !== "served" : outcome !== "shed" && value === 1n;
      if (!isRight) throw new Error(`${this.#route} request ${at} was ${outcome}, and counted ${value ?? 0}`);
    }
  }

  #begin(callers: Callers): void {
    const at = this.#outcomes.push("unknown") - 1;
    const name = `${this.#route}-${at}`;
    const sending = this.#route === "redis" ? this.#sendRedis(name, callers) : this.#sendHttp(name, callers);
    const sent = sending.then((outcome) => {
      this.#outcomes[at] = outcome;
      callers.pending.delete(sent);
    });
    callers.pending.add(sent);
  }

  async #sendRedis(name: string, { idle, timeoutMs }: Callers): Promise<Outcome> {
    const connection = idle.pop() ?? new RedisConnection(this.node.redisPort);
    const timer = setTimeout(() => connection.socket.destroy(), timeoutMs);
    const reply = await connection.ask("INCR", `${FLOOD}:${name}`);
    clearTimeout(timer);
    if (connection.socket.writable) idle.push(connection);
    if (reply.startsWith("-OVERLOADED ")) return "shed";
    return reply.startsWith(":") ? "served" : "unknown";
  }

  #sendHttp(name: string, { agent, timeoutMs }: Callers): Promise<Outcome> {
    const isCheck = this.#route === "check";
    const path = isCheck ? "/v1/limit" : `/v1/counters/${FLOOD}:${name}/increment`;
    const refusal = isCheck ? "TOO_MANY_REQUESTS" : "OVERLOADED";
    // Requests are still served if the leader changes.
    const headers = { "Content-Type": "application/json", Prefer: "forward" };
    const sent = request(this.node.url + path, { method: "POST", agent, headers });
    const timer = setTimeout(() => sent.destroy(), timeoutMs);
    return new Promise<Outcome>((resolve) => {
      sent.on("error", () => resolve("unknown"));
      sent.on("response", async (response) => {
        const body = await text(response).catch(() => "");
        const isShed = body.includes(`"${refusal}"`) && response.headers["retry-after"] !== undefined;
        resolve(response.statusCode === 200 ? "served" : isShed ? "shed" : "unknown");
      });
      sent.end(JSON.stringify(isCheck ? { policy: FLOOD, subject: name } : {}));
    }).finally(() => clearTimeout(timer));
  }
}
