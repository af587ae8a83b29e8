/** Connections that keep incrementing, each on its own key. A lost, repeated or reordered write changes a reply. */

import { expect } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { until } from "../support/until.ts";

interface Kind {
  /** The number of commands in each pipeline. */
  readonly depth: number;
  /** Whether a busy machine may refuse the command. A refused command must not count. */
  readonly mayOverload?: true;
  /** @param by - the amount, which differs for each command of a connection. */
  readonly command: (key: string, by: string) => readonly string[];
}

const KINDS: readonly Kind[] = [
  { depth: 1, command: (key, by) => ["INCRBY", key, by] },
  { depth: 600, command: (key, by) => ["INCRBY", key, by] },
  { depth: 20, command: (key, by) => ["INCREX", key, "BYINT", by, "EX", "3600"] },
  { depth: 20, command: (key, by) => ["INCREX", key, "BYINT", by, "IDMP", key, by] },
];

const SCRIPT = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
const SCRIPT_KINDS: readonly Kind[] = [1, 4].map((depth) => ({
  depth,
  mayOverload: true,
  command: (key, by) => ["EVAL", SCRIPT, "1", key, by],
}));

interface LoadOptions {
  readonly mayDisconnect?: boolean;
  /** The start of each key; `load` by default. */
  readonly prefix?: string;
  readonly token?: string;
  /** Adds connections that increment with a Lua script. The pipelines are then short, to leave CPU time for scripts. */
  readonly withScripts?: boolean;
}

export interface Load {
  /** Resolves when each connection has completed several more pipelines. Rejects after a wrong reply. */
  advance(): Promise<void>;
  /** Resolves with the last acknowledged value of each key. Rejects after a wrong reply. */
  stop(): Promise<ReadonlyMap<string, number>>;
}

export function startLoad(
  ports: readonly number[],
  { mayDisconnect, prefix = "load", token, withScripts }: LoadOptions = {},
): Load {
  const kinds = withScripts
    ? [...KINDS, ...SCRIPT_KINDS].map((kind) => ({ ...kind, depth: Math.min(kind.depth, 4) }))
    : KINDS;
  const writers = ports.flatMap((port) =>
    kinds.map((kind, at) => ({
      ...kind,
      port,
      key: `${prefix}:${port}:${at}`,
      value: 0,
      pipelines: 0,
      counted: 0,
    })),
  );
  let isStopped = false;
  const write = async (writer: (typeof writers)[number]): Promise<void> => {
    const { port, key, depth, command } = writer;
    const client = new RedisConnection(port);
    if (token !== undefined) expect(await client.ask("AUTH", token)).toBe("+OK\r\n");
    for (; !isStopped; writer.pipelines++) {
      const amounts = Array.from({ length: depth }, (_, at) => writer.pipelines * depth + at + 1);
      client.send(...amounts.map((by) => command(key, String(by))));
      for (const by of amounts) {
        const reply = await client.reply();
        if (reply === "" && mayDisconnect) return;
        if (writer.mayOverload && reply.startsWith("-OVERLOADED ")) continue;
        writer.counted += 1;
        writer.value += by;
        // INCREX replies with an array that starts with the value.
        expect(reply.replace("*2\r\n", "").split("\r\n")[0], key).toBe(`:${writer.value}`);
      }
    }
    client.socket.destroy();
  };
  const finished = Promise.all(writers.map(write));
  finished.catch(() => {
    isStopped = true;
  });
  return {
    advance: async () => {
      const goals = writers.map((writer) => ({ writer, goal: writer.counted + 5 * writer.depth }));
      await until(
        () => isStopped || goals.every(({ writer, goal }) => writer.counted >= goal),
        "all connections make progress",
      );
      if (isStopped) await finished;
    },
    stop: async () => {
      isStopped = true;
      await finished;
      return new Map(writers.map(({ key, value }) => [key, value]));
    },
  };
}
