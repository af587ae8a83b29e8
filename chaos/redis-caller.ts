/**
 * One client of the load that speaks to Redis, with the guarantees of the other ones: adds are `INCREX … IDMP`, which counts once
 * however often it is sent, or a Lua script that does the same. It goes from node to node until one answers.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { OutcomeUnknown, Refused, Unavailable } from "../src/client/index.ts";
import type { Operation } from "./history.ts";
import type { Answer } from "./history-recorder.ts";
import { RedisConnection } from "./redis-connection.ts";
import { AddScripts, readScript } from "./redis-scripts.ts";
import type { Target } from "./target.ts";
import type { Wire } from "./wire.ts";

/** For one attempt. A node waits for a leader for a while before it gives up. */
const ATTEMPT_MS = 5_000;
const WRITE_MS = 10_000;
const PAUSE_MS = 20;

/** No answer, and the errors of a cluster in trouble. */
const MAY_PASS = /^$|^-(?:CLUSTERDOWN|DISKFULL|OVERLOADED|UNKNOWNOUTCOME) /;
/** A script may also reach a new cluster before its version is raised. */
const SCRIPT_MAY_PASS = /^-UPGRADEPENDING /;

/** Stands for the reply of a node that accepts no connections, because it is down or cut off. */
const NOT_SENT = "-CLUSTERDOWN No connection, nothing was sent";

/** A node sends this instead of reading from a connection beyond its limit. */
export const TOO_MANY_CLIENTS = "-ERR max number of clients reached\r\n";

interface Asks {
  /** The place of the node that it asks first. */
  readonly first: number;
  /** Whether it asks other nodes too. */
  readonly asks: "one" | "any";
}

/** An answer as numbers, or why there is none. */
type Heard =
  | { readonly values: readonly string[] }
  | { readonly isUnknown: boolean; readonly detail: string };

export class RedisCaller {
  readonly #target: Target;
  readonly #wire: Wire;
  readonly #asks: Asks["asks"];
  readonly #scripts = new AddScripts();
  #at: number;
  #connection: RedisConnection | undefined;

  constructor(target: Target, wire: Wire, { first, asks }: Asks) {
    this.#target = target;
    this.#wire = wire;
    this.#asks = asks;
    this.#at = first;
  }

  /** @throws {RaftallyError} as the product's own client. */
  async add(op: Operation & { readonly f: "add" }, id: string): Promise<Answer> {
    const { key, by, min, max, script } = op;
    const bounds = [
      ...(min === undefined ? [] : ["LBOUND", min]),
      ...(max === undefined ? [] : ["UBOUND", max]),
    ];
    const request = ["INCREX", key, "BYINT", by, ...bounds, "IDMP", "chaos", id];
    const heard = await this.#ask(
      () => (script === undefined ? request : this.#scripts.request(op, id)),
      WRITE_MS,
    );
    if ("isUnknown" in heard) {
      if (heard.isUnknown) throw new OutcomeUnknown(id, heard.detail, []);
      throw new Unavailable("UNREACHABLE", heard.detail, []);
    }
    const [value = "", applied] = heard.values;
    if (applied !== by) throw new Refused("LIMIT_REACHED", `${key} stays ${value}`, []);
    return { value, revision: 0, index: 0, term: 0 };
  }

  /** @throws {Unavailable} */
  async get(op: Operation & { readonly f: "read" }, timeoutMs: number): Promise<Told> {
    const heard = await this.#ask(
      () => (op.script === undefined ? ["GET", op.key] : readScript(op)),
      timeoutMs,
    );
    if ("isUnknown" in heard) throw new Unavailable("UNREACHABLE", heard.detail, []);
    return { value: BigInt(heard.values[0] ?? 0), revision: 0, index: 0, term: 0 };
  }

  async #ask(nextRequest: () => readonly string[], timeoutMs: number): Promise<Heard> {
    const untilMs = performance.now() + timeoutMs;
    let isUnknown = false;
    for (;;) {
      this.#wire.onAttempt();
      const request = nextRequest();
      const reply = await this.#attempt(
        request,
        Math.min(ATTEMPT_MS, Math.max(1, untilMs - performance.now())),
      );
      if (!reply.startsWith("-") && reply !== "") return { values: valuesIn(reply) };
      const mayPass = MAY_PASS.test(reply) || (request[0]?.startsWith("EVAL") && SCRIPT_MAY_PASS.test(reply));
      if (!mayPass) throw new Refused("UNEXPECTED_ANSWER", reply.trim(), []);
      // Whatever an attempt says, an earlier one may still count.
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
    const isLost = request[0] !== "GET" && request[0] !== "EVAL_RO" && this.#wire.losesAnswer();
    if (!reply.startsWith("-") && reply !== "" && !isLost) return reply;
    this.close();
    if (this.#asks === "any") this.#at++;
    return isLost ? "" : reply;
  }

  /** The next request opens another connection. */
  close(): void {
    this.#connection?.socket.destroy();
    this.#connection = undefined;
  }
}

interface Told {
  readonly value: bigint;
  readonly revision: number;
  readonly index: number;
  readonly term: number;
}

/** Of `:5`, `*2` with two of those, and `$1` with `5`; none of `$-1`. */
function valuesIn(reply: string): readonly string[] {
  const [head = "", ...lines] = reply.trimEnd().split("\r\n");
  return head.startsWith(":") ? [head.slice(1)] : lines.map((line) => line.replace(":", ""));
}
