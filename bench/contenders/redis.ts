/**
 * Redis with two replicas, and `appendfsync always`: every write is durable on the primary's own disk. The load comes
 * from redis-benchmark, except for increments that wait for a replica (`WAIT 1`), because redis-benchmark sends only
 * one kind of command.
 *
 * A replica that has answered `WAIT` holds the write in memory. That is less than the other systems promise.
 */

import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { freePorts } from "../../chaos/index.ts";
import { Child, output, versionOf } from "../child.ts";
import { closedLoop } from "../load/closed-loop.ts";
import { PIPELINE, REDIS_CONNECTIONS, type RedisWork, redisBenchmark } from "../load/redis-benchmark.ts";
import { RespCaller } from "../load/resp-caller.ts";
import {
  type Contender,
  contender,
  type Sample,
  type StartContext,
  type Timing,
  type WorkloadOf,
} from "../types.ts";

const CONNECTIONS = 64;
const REPLICAS = 2;

interface Redis {
  readonly children: readonly Child[];
  /** The port of the primary. */
  readonly port: number;
}

async function start({ directory, signal }: StartContext, replicas: number): Promise<Redis> {
  const ports = await freePorts(1 + replicas);
  const [primary = 0] = ports;
  const children: Child[] = [];
  try {
    for (const port of ports) {
      const own = join(directory, String(port));
      await mkdir(own);
      const files = [
        "--port",
        String(port),
        "--bind",
        "127.0.0.1",
        "--dir",
        own,
        "--save",
        "",
        "--appendonly",
        "yes",
      ];
      const follows = port === primary ? [] : ["--replicaof", "127.0.0.1", String(primary)];
      const sync = ["--appendfsync", "always", "--repl-diskless-sync-delay", "0"];
      const child = new Child("redis-server", [...files, ...sync, ...follows]);
      children.push(child);
      await child.until("ready", async () => (await cli(port, "PING").catch(() => "")) === "PONG", signal);
    }
    await children[0]?.until(
      "followed",
      async () => (await cli(primary, "INFO", "replication")).split("state=online").length - 1 === replicas,
      signal,
    );
    return { children, port: primary };
  } catch (error) {
    await Promise.all(children.map((child) => child.stop()));
    throw error;
  }
}

async function cli(port: number, ...words: readonly string[]): Promise<string> {
  return (await output("redis-cli", ["-h", "127.0.0.1", "-p", String(port), ...words])).trim();
}

/** Sums all counters in the server, because there are too many keys for a command line. There are no other keys. */
async function sumOf(port: number): Promise<bigint> {
  const script = `local sum = 0
    for _, key in ipairs(redis.call("KEYS", "*")) do sum = sum + redis.call("GET", key) end
    return sum`;
  return BigInt(await cli(port, "EVAL", script, "0"));
}

async function increments({ port }: Redis, work: Work, timing: Timing): Promise<Sample> {
  await cli(port, "FLUSHALL");
  // As in Raftally's rows, every counter exists before the load begins.
  const create = 'for at = 0, ARGV[1] - 1 do redis.call("SET", string.format("key:%012d", at), 0) end';
  if (work.keys > 1) await cli(port, "EVAL", create, "0", String(work.keys));
  const done = await redisBenchmark(port, { ...work, key: "key" }, timing);
  return {
    figures: { rate: done.rate, ...done.figures },
    check: {
      about: "the sum of the keys",
      acknowledged: BigInt(done.acknowledged),
      found: await sumOf(port),
      underway: done.underway,
    },
  };
}

async function waiting({ port }: Redis, timing: Timing): Promise<Sample> {
  await cli(port, "FLUSHALL");
  const commands = [
    ["INCR", "key"],
    ["WAIT", "1", "0"],
  ];
  const connections = Array.from({ length: CONNECTIONS }, () => ({
    port,
    caller: new RespCaller(commands, (replicas) => replicas >= 1),
  }));
  const done = await closedLoop(connections, timing);
  return {
    figures: { rate: done.rate, ...done.figures },
    check: {
      about: "the sum of the keys",
      acknowledged: BigInt(done.acknowledged),
      found: await sumOf(port),
      underway: done.underway,
    },
  };
}

type Work = Omit<RedisWork, "key">;

const ONE: Work = { keys: 1, connections: CONNECTIONS, pipeline: 1 };

function workload(id: string, about: string, work: Work): WorkloadOf<Redis> {
  return {
    id,
    about,
    connections: work.connections,
    keys: work.keys,
    run: (system, timing) => increments(system, work, timing),
  };
}

async function probe(): ReturnType<Contender["probe"]> {
  const version = await versionOf("redis-server", "--version");
  const tools = (await versionOf("redis-benchmark", "--version")) !== undefined;
  return version === undefined || !tools
    ? { available: false, reason: "Redis is not installed (Debian: redis-server)" }
    : { available: true, version: version.replace(/^Redis server v=(\S+).*/, "Redis $1") };
}

const COMMON = {
  packages: ["redis-server", "redis-tools"],
  probe,
  stop: async ({ children }: Redis): Promise<void> => {
    await Promise.all(children.map((child) => child.stop()));
  },
} as const;

/** The counterpart of Raftally's main rows. */
export function redisMain(keys: number): Contender {
  const synced = "synced by the primary alone";
  const work = { keys, connections: REDIS_CONNECTIONS };
  return contender<Redis>({
    ...COMMON,
    id: "redis-main",
    name: "Redis, main rows",
    about: `a primary and two replicas, ${keys.toLocaleString("en")} random keys; appendfsync always, but replication is asynchronous, so a failover can lose acknowledged writes`,
    start: (context) => start(context, REPLICAS),
    workloads: [
      workload("incr-pipelined", `INCR of random keys, pipelined by ${PIPELINE}, ${synced}`, {
        ...work,
        pipeline: PIPELINE,
      }),
      workload("incr", `INCR of random keys, one at a time, ${synced}`, { ...work, pipeline: 1 }),
    ],
  });
}

export const redis: Contender = contender<Redis>({
  ...COMMON,
  id: "redis",
  name: "Redis",
  about: "a primary and two replicas, appendfsync always on each; replicas follow asynchronously",
  start: (context) => start(context, REPLICAS),
  workloads: [
    workload("incr", "INCR of one key, acknowledged by the primary alone", ONE),
    {
      id: "incr-wait",
      about: "INCR of one key and WAIT 1: a replica has it in memory",
      connections: CONNECTIONS,
      keys: 1,
      run: waiting,
    },
  ],
});

export const redisAlone: Contender = contender<Redis>({
  ...COMMON,
  id: "redis-alone",
  fullOnly: true,
  name: "Redis alone",
  about: "one node without replicas, appendfsync always",
  start: (context) => start(context, 0),
  workloads: [workload("incr", "INCR of one key", ONE)],
});
