/** The systems of the overload benchmark. Each has three nodes, and responds once two of them have synced a write. */

import type { Child } from "../child.ts";
import { countPuts, etcd, startEtcd } from "../contenders/etcd.ts";
import { probeRaftally } from "../contenders/raftally.ts";
import { startRaftally, sumBelow } from "../contenders/raftally-cluster.ts";
import { DURABLE_REDIS_COMMON, redisSumCheck, startRedis } from "../contenders/redis.ts";
import { DIGITS_MARK, type Target } from "../load/open-load.ts";
import type { Contender, StartContext } from "../types.ts";

const NODES = 3;
/** etcd takes keys in base64, where digits can be appended only if the prefix's length is a multiple of three. */
const PREFIX = "overload:";
const INCR = `*2\r\n$4\r\nINCR\r\n$${(PREFIX + DIGITS_MARK).length}\r\n${PREFIX}${DIGITS_MARK}\r\n`;
/** The loop takes about 2 ms. */
const EVAL = `EVAL "for i = 1, 200000 do end return redis.call('INCR', KEYS[1])" 1 ${PREFIX}${DIGITS_MARK}\r\n`;
/** Like Raftally, Redis then queues 4,096 connections, and accepts as many as its limit on open files allows. */
const REDIS_FLAGS = ["--tcp-backlog", "4096", "--maxclients", "65000"];

export interface System {
  readonly pids: readonly number[];
  readonly target: Target;
  /** The URL of the Raftally node that gets the calls. */
  readonly url?: string;
  readonly readSum: () => Promise<bigint>;
  readonly stop: () => Promise<unknown>;
}

export interface Row {
  readonly id: string;
  readonly label: string;
  readonly isPeer: boolean;
  /** Such a row needs other rates, so it runs only if `--only` names it. */
  readonly isOptional?: boolean;
  readonly probe: Contender["probe"];
  readonly start: (context: StartContext) => Promise<System>;
}

function formatPost(path: string, headers: string, body: string): string {
  return `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

/** @param command - for the Redis port. Without it, the calls are HTTP requests. */
async function startRaftallyRow(
  context: StartContext,
  command?: string,
  role: "leader" | "follower" = "leader",
): Promise<System> {
  const raftally = await startRaftally(context, NODES);
  const { cluster } = raftally;
  const leader = await cluster.leader();
  const follower = leader === "n1" ? "n2" : "n1";
  const { url, redisPort } = cluster.node(role === "leader" ? leader : follower);
  // With this header, the calls are still served if the leader changes.
  const request = formatPost(`/v1/counters/${PREFIX}${DIGITS_MARK}/increment`, "Prefer: forward\r\n", "");
  return {
    pids: cluster.nodes.flatMap(({ id }) => cluster.pid(id) ?? []),
    target:
      command === undefined
        ? { port: Number(new URL(url).port), request }
        : { port: redisPort, request: command, replyLines: 1 },
    url,
    readSum: async () => {
      if (cluster.crashes.length > 0) throw new Error(cluster.crashes.join("; "));
      return await sumBelow(raftally, PREFIX);
    },
    stop: () => cluster.stop(),
  };
}

function ofChildren(children: readonly Child[]): Pick<System, "pids" | "stop"> {
  return {
    pids: children.flatMap(({ pid }) => pid ?? []),
    stop: () => Promise.all(children.map((child) => child.stop("SIGKILL"))),
  };
}

async function startEtcdRow(context: StartContext): Promise<System> {
  const { members, port } = await startEtcd(context, NODES);
  const body = JSON.stringify({ key: `${btoa(PREFIX)}A${DIGITS_MARK}`, value: btoa("1") });
  return {
    ...ofChildren(members),
    target: { port, request: formatPost("/v3/kv/put", "", body) },
    readSum: () => countPuts(port, PREFIX),
  };
}

async function startRedisRow(context: StartContext): Promise<System> {
  const { children, port } = await startRedis(context, NODES - 1, REDIS_FLAGS);
  return {
    ...ofChildren(children),
    target: { port, request: `${INCR}WAITAOF 1 1 0\r\n`, replyLines: 4 },
    readSum: async () => (await redisSumCheck(port, { acknowledged: 0, underway: 0 })).found,
  };
}

export const ROWS: readonly Row[] = [
  {
    id: "http",
    label: "Raftally, HTTP",
    isPeer: false,
    probe: probeRaftally,
    start: (context) => startRaftallyRow(context),
  },
  {
    id: "redis-port",
    label: "Raftally, Redis port",
    isPeer: false,
    probe: probeRaftally,
    start: (context) => startRaftallyRow(context, INCR),
  },
  {
    id: "redis",
    label: "Redis with WAITAOF",
    isPeer: true,
    probe: DURABLE_REDIS_COMMON.probe,
    start: startRedisRow,
  },
  { id: "etcd", label: "etcd, puts over HTTP", isPeer: true, probe: etcd.probe, start: startEtcdRow },
  ...(["leader", "follower"] as const).map(
    (role): Row => ({
      id: `${role}-scripts`,
      label: `Raftally, Lua scripts at the ${role}`,
      isPeer: false,
      isOptional: true,
      probe: probeRaftally,
      start: (context) => startRaftallyRow(context, EVAL, role),
    }),
  ),
];
