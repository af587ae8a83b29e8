import { randomBytes } from "node:crypto";
import { durationMs, isAmbiguousDuration } from "../base/index.ts";
import { reservePort } from "../cli-shared/index.ts";
import { NodeProcess } from "./node-process.ts";
import { type NodeState, type Request, TIME_MS_MAX } from "./protocol.ts";

export interface TestNodeOptions {
  /** The time at which the node's clock starts, such as "2030-01-31T23:00:00Z". The default is the real time. */
  readonly now?: string | Date;
  /** The HTTP port. The default is a free port. */
  readonly port?: number;
  /** Further options of `raftally dev`, such as `["--rate-limit", "100/1m"]`. */
  readonly args?: readonly string[];
}

/** A real node with temporary data. Its methods run in the order in which they are called. */
export interface TestNode {
  /** The URL of the HTTP API. */
  readonly url: string;
  readonly redisUrl: string;
  /** The operator token, which has every permission. */
  readonly token: string;
  /** Returns the node's time. The clock keeps running between calls. */
  now(): Promise<Date>;
  /**
   * Moves the node's clocks forward, and resolves with the new time after all expiries have been applied.
   * @param time - a duration such as "31d" or "1h30m", a number of ms, or the `Date` to move to.
   */
  advance(time: string | number | Date): Promise<Date>;
  /** Restarts the node without data and with its initial time. The addresses and the token stay the same. */
  reset(): Promise<void>;
  /** Stops the node and deletes its data. Repeating the call changes nothing. */
  stop(): Promise<void>;
}

/** Resolves when the node accepts requests. Rejects with the reason if the node cannot start. */
export async function startTestNode(options: TestNodeOptions = {}): Promise<TestNode> {
  const timeMs = options.now === undefined ? undefined : parseTime(options.now);
  const [port, redisPort] = [options.port || (await reservePort()), await reservePort()];
  const args = [
    ...["--port", `${port}`, "--listen-redis", `127.0.0.1:${redisPort}`],
    ...["--secret", randomBytes(24).toString("hex"), ...(options.args ?? [])],
  ];
  let child: NodeProcess;
  let state: NodeState;
  const start = async (sessionsOpened: number): Promise<NodeState> => {
    child = new NodeProcess();
    return await child.call({ kind: "start", args, timeMs, sessionsOpened }).catch(async (error: unknown) => {
      await child.kill();
      throw error;
    });
  };
  state = await start(0);
  let last: Promise<unknown> = Promise.resolve();
  let stopped: Promise<void> | undefined;
  const enqueue = <T>(task: () => Promise<T>): Promise<T> => {
    if (stopped !== undefined) return Promise.reject(new Error("test node: it has been stopped"));
    const result = last.then(task);
    last = result.catch(() => undefined);
    return result;
  };
  const advance = async (time: string | number | Date): Promise<Date> => {
    const request = parseAdvance(time);
    state = await enqueue(() => child.call(request));
    return new Date(state.timeMs);
  };
  const restart = async (): Promise<void> => {
    const { sessionsOpened } = await child.call(parseAdvance(0)).catch(() => state);
    await child.kill();
    // The new node reports a port that is in use.
    await Promise.allSettled([port, redisPort].map(reservePort));
    state = await start(sessionsOpened);
  };
  return {
    url: `http://127.0.0.1:${port}`,
    redisUrl: `redis://127.0.0.1:${redisPort}`,
    token: state.token,
    now: () => advance(0),
    advance,
    reset: () => enqueue(restart),
    stop: () => {
      stopped ??= enqueue(() => child.kill());
      return stopped;
    },
  };
}

function parseAdvance(time: string | number | Date): Request {
  if (typeof time === "object") return { kind: "advance", toMs: parseTime(time) };
  const byMs = typeof time === "string" && !isAmbiguousDuration(time) ? durationMs(time) : time;
  if (typeof byMs === "number" && Number.isSafeInteger(byMs) && byMs >= 0) return { kind: "advance", byMs };
  throw new RangeError(`advance needs a duration such as "31d", a whole number of ms or a Date, not ${time}`);
}

function parseTime(time: string | Date): number {
  const ms = new Date(time).getTime();
  if (ms > 0 && ms <= TIME_MS_MAX) return ms;
  throw new RangeError(`the time must be a timestamp between the years 1970 and 9000, not ${time}`);
}
