/**
 * A client of the load that uses the Redis port, with the same guarantees as the HTTP clients. An add is `INCREX … IDMP` or a
 * Lua script, and counts once however often it is sent. The client tries the nodes in turn until one responds.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { OutcomeUnknown, Refused, Unavailable } from "../../src/client/index.ts";
import type { Target } from "../cluster/target.ts";
import type { Operation } from "../history/format.ts";
import type { Answer } from "../history/recorder.ts";
import type { ClientTransport } from "./client-transport.ts";
import { RedisConnection } from "./redis-connection.ts";
import { AddScripts, readScript } from "./redis-scripts.ts";

/** The timeout of one attempt. A node waits for a leader for a while before it gives up. */
const ATTEMPT_MS = 5_000;
const WRITE_MS = 10_000;
const PAUSE_MS = 20;

/** Matches a missing reply, and the errors that a fault can cause. */
const RETRYABLE = /^$|^-(?:CLUSTERDOWN|DISKFULL|OVERLOADED|UNKNOWNOUTCOME) /;

/** Stands for the reply of a node that accepts no connections, because it is down or cut off. */
const NOT_SENT = "-CLUSTERDOWN No connection, nothing was sent";

/** A node sends this instead of reading from a connection beyond its limit. */
export const TOO_MANY_CLIENTS = "-ERR max number of clients reached\r\n";

interface CallerOptions {
  /** The position of the node to try first. */
  readonly first: number;
  /** `one`: use only that node. `any`: fail over to the other nodes. */
  readonly reach: "one" | "any";
}

/** The numbers in a reply, or the reason why no reply came. */
type ParsedReply =
  { readonly values: readonly string[] } | { readonly isUnknown: boolean; readonly detail: string };

export class RedisCaller {
  readonly #target: Target;
  readonly #transport: ClientTransport;
  readonly #reach: CallerOptions["reach"];
  readonly #scripts = new AddScripts();
  #at: number;
  #connection: RedisConnection | undefined;

  constructor(target: Target, transport: ClientTransport, { first, reach }: CallerOptions) {
    this.#target = target;
    this.#transport = transport;
    this.#reach = reach;
    this.#at = first;
  }

  /** @throws {RaftallyError} of the same classes as `RaftallyClient`. */
  async add(op: Operation & { readonly f: "add" }, id: string): Promise<Answer> {
    const { key, by, min, max, script } = op;
    const bounds = [
      ...(min === undefined ? [] : ["LBOUND", min]),
      ...(max === undefined ? [] : ["UBOUND", max]),
    ];
    const request = ["INCREX", key, "BYINT", by, ...bounds, "IDMP", "chaos", id];
    const parsed = await this.#send(
      () => (script === undefined ? request : this.#scripts.request(op, id)),
      WRITE_MS,
    );
    if ("isUnknown" in parsed) {
      if (parsed.isUnknown) throw new OutcomeUnknown(id, parsed.detail, []);
      throw new Unavailable("UNREACHABLE", parsed.detail, []);
    }
    const [value = "", applied] = parsed.values;
    if (applied !== by) throw new Refused("LIMIT_REACHED", `${key} stays ${value}`, []);
    return { value, revision: 0, index: 0, term: 0 };
  }

  /** @throws {Unavailable} */
  async get(op: Operation & { readonly f: "read" }, timeoutMs: number): Promise<ClientResult> {
    const parsed = await this.#send(
      () => (op.script === undefined ? ["GET", op.key] : readScript(op)),
      timeoutMs,
    );
    if ("isUnknown" in parsed) throw new Unavailable("UNREACHABLE", parsed.detail, []);
    return { value: BigInt(parsed.values[0] ?? 0), revision: 0, index: 0, term: 0 };
  }

  async #send(nextRequest: () => readonly string[], timeoutMs: number): Promise<ParsedReply> {
    const untilMs = performance.now() + timeoutMs;
    let isUnknown = false;
    for (;;) {
      this.#transport.onAttempt();
      const request = nextRequest();
      const reply = await this.#attempt(
        request,
        Math.min(ATTEMPT_MS, Math.max(1, untilMs - performance.now())),
      );
      if (!reply.startsWith("-") && reply !== "") return { values: parseValues(reply) };
      if (!RETRYABLE.test(reply)) throw new Refused("UNEXPECTED_ANSWER", reply.trim(), []);
      // Even if this attempt was refused, an earlier attempt may still count.
      isUnknown ||= reply === "" || reply.startsWith("-UNKNOWNOUTCOME");
      if (performance.now() >= untilMs) return { isUnknown, detail: reply.trim() };
      await sleep(PAUSE_MS);
    }
  }

  /** The reply; "" if none came. */
  async #attempt(request: readonly string[], timeoutMs: number): Promise<string> {
    const { nodes } = this.#target;
    const node = nodes[this.#at % nodes.length];
    const host = new URL(node?.url ?? "").hostname;
    this.#connection ??= new RedisConnection(node?.redisPort ?? 0, host);
    const connection = this.#connection;
    const cut = setTimeout(() => connection.socket.destroy(), timeoutMs);
    const received = await connection.ask(...request);
    clearTimeout(cut);
    const reply = connection.hasConnected && received !== TOO_MANY_CLIENTS ? received : NOT_SENT;
    const isLost = request[0] !== "GET" && request[0] !== "EVAL_RO" && this.#transport.dropsResponse();
    if (!reply.startsWith("-") && reply !== "" && !isLost) return reply;
    this.close();
    if (this.#reach === "any") this.#at++;
    return isLost ? "" : reply;
  }

  /** The next request opens another connection. */
  close(): void {
    this.#connection?.socket.destroy();
    this.#connection = undefined;
  }
}

interface ClientResult {
  readonly value: bigint;
  readonly revision: number;
  readonly index: number;
  readonly term: number;
}

/** Returns the numbers in an integer reply, an array of integers or a bulk string. A null reply has none. */
function parseValues(reply: string): readonly string[] {
  const [head = "", ...lines] = reply.trimEnd().split("\r\n");
  return head.startsWith(":") ? [head.slice(1)] : lines.map((line) => line.replace(":", ""));
}
