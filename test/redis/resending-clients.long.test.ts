/**
 * Checks the table "Avoid counting twice" of docs/reference/redis.md. The leader applies one `INCR` of each client, and is
 * killed before the client has the reply.
 *
 * Each program gets a key, the name of its settings, the port of a balancer and those of the sentinels. It connects,
 * prints a line, and waits for the end of its input. It then calls `INCR` once, and prints "counted" or "failed".
 * Finally it calls `GET` until that succeeds, and prints the value.
 */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { CAPABILITIES, type Capability, CONDA_PYTHON, requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { balance } from "./balancer.ts";
import { makeLeader } from "./cluster.ts";
import { loseReplies } from "./lost-replies.ts";

interface Library {
  readonly name: string;
  readonly command: readonly [program: string, file: string];
  readonly needs?: Capability;
  /** By the name of the settings. */
  readonly resends: Readonly<Record<string, boolean>>;
}

const LIBRARIES: readonly Library[] = [
  {
    name: "ioredis",
    command: [process.execPath, "resending.mjs"],
    resends: { default: true, once: false, "sentinel-default": true, sentinel: false },
  },
  {
    name: "node-redis",
    command: [process.execPath, "resending.mjs"],
    resends: { default: false, "sentinel-default": true, sentinel: false },
  },
  {
    name: "redis-py-4",
    command: ["/usr/bin/python3", "resending.py"],
    needs: "redis-py",
    resends: { default: false, sentinel: false },
  },
  {
    name: "redis-py-7",
    command: [CONDA_PYTHON, "resending.py"],
    needs: "conda-limiters",
    resends: { default: true, once: false, sentinel: false },
  },
  {
    name: "redis-rb",
    command: ["/usr/bin/ruby", "resending.rb"],
    needs: "redis-rb",
    resends: { default: true, once: false },
  },
  {
    name: "phpredis",
    command: ["/usr/bin/php", "resending.php"],
    needs: "phpredis",
    resends: { default: false },
  },
  {
    name: "redis-cli",
    command: ["/bin/sh", "resending.sh"],
    needs: "redis-tools",
    resends: { default: false, stdin: false },
  },
];

const CLIENTS = LIBRARIES.flatMap(({ name, resends, ...library }) =>
  Object.entries(resends).map(([settings, resends]) => ({
    ...library,
    key: `${name}:${settings}`,
    settings,
    resends,
  })),
);

let cluster: ProcessCluster;
const cleanups: (() => unknown)[] = [];
const outputs = new Map<string, readonly string[]>();

function start(
  { command: [program, file], key, settings }: (typeof CLIENTS)[number],
  ports: readonly number[],
) {
  const child = spawn(program, [file, key, settings, ...ports.map(String)], {
    cwd: `${import.meta.dirname}/clients`,
    stdio: ["pipe", "pipe", "inherit"],
  });
  cleanups.push(() => child.kill());
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
  outputs.set(key, lines);
  return child;
}

beforeAll(async () => {
  const proxy = await loseReplies(() => cluster.node("n1").redisPort);
  cleanups.push(proxy.close);
  const flags = ["--advertise-redis", `127.0.0.1:${proxy.port}`];
  cluster = await ProcessCluster.start({
    flags: ["--election-timeout", "2s"],
    launch: (id) => (id === "n1" ? { flags } : {}),
  });
  cleanups.push(() => cluster.stop());
  await makeLeader(cluster, "n1");
  const ports = [proxy.port, cluster.node("n2").redisPort, cluster.node("n3").redisPort];
  const balancer = await balance(ports);
  cleanups.push(balancer.close);
  const children = [];
  for (const client of CLIENTS) {
    if (client.needs !== undefined && CAPABILITIES[client.needs].probe() !== "present") continue;
    children.push(start(client, [balancer.port, ...ports]));
    // One at a time, so that the load causes no election.
    await until(() => outputs.get(client.key)?.[0], `${client.key} has connected`);
  }
  for (const child of children) child.stdin.end();
  const reader = cluster.client(0, { timeoutMs: 60_000 });
  for (const key of outputs.keys()) await until(() => reader.get(key), `${key} has counted`);
  await cluster.kill("n1");
  // Without a new leader, a resent command could be refused, and go unnoticed.
  await reader.increment("elected");
  proxy.close();
}, 300_000);

afterAll(async () => {
  for (const cleanup of cleanups.toReversed()) await cleanup();
});

it.for(
  CLIENTS.map(
    (client) =>
      [
        client.key,
        client.resends ? "resends it, so it counts twice" : "reports an error, so it counts once",
        client,
      ] as const,
  ),
)(
  "when the leader dies after applying an INCR but before its reply arrives, the client (library:settings) %s fails over and %s",
  async ([, , { key, needs, resends }], context) => {
    if (needs !== undefined) requires(context, needs);
    const value = await until(() => outputs.get(key)?.[2], `${key} has failed over`);
    // A client that times out before the kill resends more than once.
    expect([outputs.get(key)?.[1], Math.min(Number(value), 2)]).toEqual(
      resends ? ["counted", 2] : ["failed", 1],
    );
  },
);
