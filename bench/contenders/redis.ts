/**
 * Redis with two replicas and `appendfsync always`. By itself, the primary acknowledges a write that only its own disk has.
 * After `WAITAOF 1 1` a replica has it on its disk too, like a majority of Raftally.
 */

import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { freePorts } from "../../chaos/index.ts";
import { Child, output, versionOf } from "../child.ts";
import { CONDA_PREFIX } from "../install.ts";
import type { LoadResult } from "../load/closed-loop.ts";
import { incr, PIPELINE, REDIS_CONNECTIONS, type RespWork, respLoad } from "../load/resp-load.ts";
import { compilerLack } from "../programs.ts";
import {
  type Check,
  type Contender,
  type ContenderOf,
  contender,
  type Sample,
  type StartContext,
  type Timing,
  type WorkloadOf,
} from "../types.ts";

const REPLICAS = 2;
const WAITAOF = { words: ["WAITAOF", "1", "1", "0"], lines: 3 };

/** Prefers the Redis that `--install` gets from conda-forge, because that of Debian 12 has no `WAITAOF`. */
function program(name: "redis-server" | "redis-cli"): string {
  const installed = join(CONDA_PREFIX, "bin", name);
  return existsSync(installed) ? installed : name;
}

export interface Redis {
  readonly directory: string;
  readonly children: readonly Child[];
  /** The port of the primary. */
  readonly port: number;
}

export async function startRedis(
  { directory, signal }: StartContext,
  replicas: number,
  flags: readonly string[] = [],
): Promise<Redis> {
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
      const child = new Child(program("redis-server"), [...files, ...sync, ...follows, ...flags]);
      children.push(child);
      await child.until(
        "ready",
        async () => (await redisCli(port, "PING").catch(() => "")) === "PONG",
        signal,
      );
    }
    await children[0]?.until(
      "followed",
      async () =>
        (await redisCli(primary, "INFO", "replication")).split("state=online").length - 1 === replicas,
      signal,
    );
    return { directory, children, port: primary };
  } catch (error) {
    await Promise.all(children.map((child) => child.stop()));
    throw error;
  }
}

export async function redisCli(port: number, ...words: readonly string[]): Promise<string> {
  return (await output(program("redis-cli"), ["-h", "127.0.0.1", "-p", String(port), ...words])).trim();
}

/** Sums all counters in the server, because there are too many keys for a command line. There are no other strings. */
export async function redisSumCheck(
  port: number,
  { acknowledged, underway }: Pick<LoadResult, "acknowledged" | "underway">,
): Promise<Check> {
  const script = `local sum = 0
    for _, key in ipairs(redis.call("KEYS", "*")) do
      if redis.call("TYPE", key).ok == "string" then sum = sum + redis.call("GET", key) end
    end
    return sum`;
  const found = BigInt(await redisCli(port, "EVAL", script, "0"));
  return { about: "the sum of the keys", acknowledged: BigInt(acknowledged), found, underway };
}

async function increments({ port }: Redis, work: Work, timing: Timing): Promise<Sample> {
  await redisCli(port, "FLUSHALL");
  // As in Raftally's rows, every counter exists before the load begins.
  const create = 'for at = 0, ARGV[1] - 1 do redis.call("SET", string.format("key:%012d", at), 0) end';
  await redisCli(port, "EVAL", create, "0", String(work.keys));
  const done = await respLoad(port, { ...work, command: incr("key") }, timing);
  return {
    figures: { rate: done.rate, ...done.figures },
    check: await redisSumCheck(port, done),
  };
}

type Work = Omit<RespWork, "command">;

function workload(id: string, about: string, work: Work): WorkloadOf<Redis> {
  return {
    id,
    about,
    connections: work.connections,
    keys: work.keys,
    run: (system, timing) => increments(system, work, timing),
  };
}

async function probe(needsWaitAof: boolean): ReturnType<Contender["probe"]> {
  const version = /v=(\S+)/.exec((await versionOf(program("redis-server"), "--version")) ?? "")?.[1];
  const lack = compilerLack();
  if (version === undefined)
    return { available: false, reason: "Redis is not installed (Debian: redis-server)" };
  if (lack !== undefined) return { available: false, reason: `its load needs ${lack}` };
  if (needsWaitAof && version.localeCompare("7.2", "en", { numeric: true }) < 0)
    return { available: false, reason: `Redis ${version} has no WAITAOF (conda-forge: redis-server)` };
  return { available: true, version: `Redis ${version}` };
}

export const REDIS_COMMON: Pick<ContenderOf<Redis>, "packages" | "probe" | "stop"> = {
  packages: ["redis-server", "redis-tools", "gcc"],
  probe: () => probe(false),
  stop: async ({ children }: Redis): Promise<void> => {
    await Promise.all(children.map((child) => child.stop()));
  },
};

export const DURABLE_REDIS_COMMON: typeof REDIS_COMMON = { ...REDIS_COMMON, probe: () => probe(true) };

function mainWorkloads(keys: number, synced: string, barrier?: Work["barrier"]): WorkloadOf<Redis>[] {
  const work = { keys, connections: REDIS_CONNECTIONS, pipeline: 1, barrier };
  return [
    workload("incr-pipelined", `INCR of random keys, pipelined by ${PIPELINE}, ${synced}`, {
      ...work,
      pipeline: PIPELINE,
    }),
    workload("incr", `INCR of random keys, one at a time, ${synced}`, work),
    // Without other traffic, a replica reports its sync only once a second, so a single client with WAITAOF says nothing.
    ...(barrier === undefined
      ? [workload("incr-alone", `INCR of random keys by one client, ${synced}`, { ...work, connections: 1 })]
      : []),
  ];
}

/** The counterpart of Raftally's main rows, with the same durability. */
export function redisDurable(keys: number): Contender {
  return contender<Redis>({
    ...DURABLE_REDIS_COMMON,
    id: "redis-durable",
    name: "Redis with WAITAOF",
    about: `a primary and two replicas, ${keys.toLocaleString("en")} random keys; appendfsync always, and WAITAOF 1 1 0 after each pipeline`,
    start: (context) => startRedis(context, REPLICAS),
    workloads: mainWorkloads(keys, "synced by a majority", WAITAOF),
  });
}

export function redisMain(keys: number): Contender {
  return contender<Redis>({
    ...REDIS_COMMON,
    id: "redis-main",
    name: "Redis, main rows",
    about: `a primary and two replicas, ${keys.toLocaleString("en")} random keys; appendfsync always, but replication is asynchronous, so a failover can lose acknowledged writes`,
    start: (context) => startRedis(context, REPLICAS),
    workloads: mainWorkloads(keys, "synced by the primary alone"),
  });
}
