/**
 * Real clients against a real cluster. Each program in `clients` gets a port, calls typed methods and prints what they gave in one
 * line, and counts from there on until it is ended. It prints a line for each attempt: "counted", or "failed" and why.
 */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { type Capability, requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { balance, type TcpBalancer } from "./balancer.ts";
import { findRoles, makeLeader, startWithDeadUrls } from "./cluster.ts";
import { Running } from "./running-client.ts";

interface Client {
  readonly command: readonly [program: string, file: string];
  /** The counter that it counts on, and the start of its other keys. */
  readonly name: string;
  readonly needs?: Capability;
  /** What it prints first, if not that of {@link typedOf}. */
  readonly typed?: string;
}

const CLIENTS: readonly Client[] = [
  { command: [process.execPath, "ioredis.mjs"], name: "io" },
  { command: [process.execPath, "idmp.mjs"], name: "idmp", typed: "0 0" },
  { command: [process.execPath, "node-redis.mjs"], name: "node" },
  {
    command: [process.execPath, "rate-limiter-flexible.mjs"],
    ...{ name: "flexible", typed: "1 true 0 true 0 true 3 true" },
  },
  {
    command: [process.execPath, "rate-limit-redis.mjs"],
    ...{ name: "express", typed: "1 2 1 true null" },
  },
  {
    command: ["/bin/sh", "redis-cli.sh"],
    ...{ name: "cli", needs: "redis-tools", typed: "OK 15 15  OK QUEUED QUEUED 16 16 1 " },
  },
  { command: ["/usr/bin/python3", "redis-py.py"], name: "py", needs: "redis-py" },
  {
    command: ["/usr/bin/python3", "fixed-window.py"],
    ...{ name: "limits", needs: "limits", typed: "[True, True, False] 0" },
  },
  { command: ["/usr/bin/ruby", "redis-rb.rb"], name: "rb", needs: "redis-rb" },
  { command: ["/usr/bin/php", "phpredis.php"], name: "php", needs: "phpredis" },
];

const typedOf = (name: string): string =>
  `6 16 10 9 9 1,2 100 50 10,10,11 12,12,13 1 1 nil ${name}:b,${name}:c,${name}:d`;

let cluster: ProcessCluster;
let balancer: TcpBalancer;
const running = new Map<string, Running>();

/** Waits until every program that runs has counted so many times more. */
async function goOn(times: number): Promise<void> {
  const all = [...running].map(([name, one]) => ({ name, one, from: one.count("counted") }));
  for (const { name, one, from } of all)
    await until(
      () => one.hasEnded || one.count("counted") >= from + times,
      `${name} went on: ${one.lines.at(-1)}`,
    );
}

beforeAll(async () => {
  cluster = await startWithDeadUrls();
  // All clients connect to one follower, which then becomes the leader and is killed.
  const { follower } = await findRoles(cluster);
  const order = cluster.nodes.toSorted((a, b) => Number(b.id === follower) - Number(a.id === follower));
  balancer = await balance(order.map(({ redisPort }) => redisPort));
  for (const { name, command } of CLIENTS) running.set(name, new Running(command, balancer.port));
  await goOn(100);
  await makeLeader(cluster, follower);
  await cluster.kill(follower);
  await goOn(100);
  for (const one of running.values()) await one.end();
}, 120_000);

afterAll(async () => {
  balancer.close();
  await cluster.stop();
});

it("counts an INCREX with an idempotency key once when it is sent to every live node", async () => {
  const replies = [];
  for (const { redisPort } of [...cluster.nodes, ...cluster.nodes]) {
    const client = new RedisConnection(redisPort);
    replies.push(await client.ask("INCREX", "once", "IDMP", "\u00e9\r\n", "x".repeat(1_000)));
    client.socket.destroy();
  }
  // One of the three is dead.
  const answer = "*2\r\n:1\r\n:1\r\n";
  expect(replies.toSorted()).toEqual(["", "", answer, answer, answer, answer]);
});

it("after redis-benchmark sends 5,000 INCRs to a real cluster, the counter is exactly 5,000", async (context) => {
  requires(context, "redis-tools");
  const args = ["-p", String(balancer.port), "-t", "incr", "-n", "5000", "-c", "20", "-P", "4", "-q"];
  // The balancer is in this process.
  const { stdout } = await promisify(execFile)("redis-benchmark", args);
  expect(stdout).toContain("INCR: ");
  expect((await cluster.client().get("counter:__rand_int__"))?.value).toBe(5_000n);
});

it.for(CLIENTS)(
  "the client $command.1 keeps counting when its node is killed, and loses no acknowledged increment",
  async (client, context) => {
    const { name, needs, typed = typedOf(name) } = client;
    if (needs !== undefined) requires(context, needs);
    const program = running.get(name);
    const lines = program?.lines ?? [];
    const [counted = 0, failed = 0] = [program?.count("counted"), program?.count("failed")];
    // A second or two may have passed since it gave those ends.
    expect(lines[0]?.replace(/ 9\d 50 | (?:9\d|100) 4\d /, " 100 50 ")).toBe(typed);
    expect(lines).toHaveLength(1 + counted + failed);
    expect(counted).toBeGreaterThanOrEqual(200);
    const value = (await cluster.client().get(name))?.value;
    // An attempt that failed may have counted, and so may the last one, whose answer nobody read.
    expect(Number(value)).toBeGreaterThanOrEqual(counted);
    expect(Number(value)).toBeLessThanOrEqual(counted + 1 + (name === "idmp" ? 0 : failed));
  },
);
