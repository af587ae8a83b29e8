import { randomBytes } from "node:crypto";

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
   * Moves the node's clocks forward, and resolves with the new time after all expiries and scheduled changes of plan have been applied.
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
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  if (major * 1_000 + minor < 26_001)
    throw new Error(`raftally needs Node.js 26.1 or newer, but this is ${process.versions.node}.`);
  // An older Node.js cannot load these modules.
  const { superviseNode } = await import("../cli/serve/supervisor/index.ts");
  const { reservePort } = await import("../cli/shared/index.ts");
  const port = options.port || (await reservePort());
  const redisPort = await reservePort();
  const args = [
    ...["--port", `${port}`, "--listen-redis", `127.0.0.1:${redisPort}`],
    ...["--secret", randomBytes(24).toString("hex"), ...(options.args ?? [])],
  ];
  const { state, advance, reset, stop } = await superviseNode({ args }, [port, redisPort], options.now);
  return {
    url: `http://127.0.0.1:${port}`,
    redisUrl: `redis://127.0.0.1:${redisPort}`,
    token: state.token,
    now: () => advance(0),
    advance,
    reset: async () => void (await reset(options.now)),
    stop,
  };
}
