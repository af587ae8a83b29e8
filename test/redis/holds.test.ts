/** Redis commands on a counter with holds. */

import { expect, it, onTestFinished } from "vitest";
import { UsageBench } from "../api/kits/usage-kit.ts";
import { exchange } from "./restricted.ts";
import { serveMemory } from "./service.ts";

async function start() {
  const api = new UsageBench();
  const server = await serveMemory({ service: api.service });
  onTestFinished(async () => {
    await server.close(0);
    api.service.telemetry.close();
  });
  await api.increment("stock", { by: -4, once: "cart", hold: "1h" });
  const send = (commands: string) => exchange(server.port, `${commands.replaceAll("; ", "\r\n")}\r\n`);
  return { api, send };
}

it.for([
  "SET stock 10",
  "SET stock 10 XX",
  "SETEX stock 9 10",
  "GETSET stock 10",
  "MSET stock 10",
  "WATCH stock; MULTI; SET stock 10; EXEC",
])("refuses %s, and recommends INCRBY", async (commands) => {
  const { api, send } = await start();
  expect(await send(commands)).toMatch(/-COUNTER_HAS_HOLDS .*INCRBY/);
  expect(await api.counters()).toEqual({ stock: -4 });
});

it.for([2, 1_000, 5_000])("a refused MSET of %i keys sets none of them", async (count) => {
  const { api, send } = await start();
  const words = [
    "MSET",
    ...Array.from({ length: count - 1 }, (_, at) => [`k${at}`, "1"]).flat(),
    "stock",
    "10",
  ];
  const request = [`*${words.length}`, ...words.flatMap((word) => [`$${word.length}`, word])].join("; ");
  expect(await send(request)).toMatch(/^-COUNTER_HAS_HOLDS /);
  expect(await api.counters()).toEqual({ stock: -4 });
});

it.for([
  [1_325, /^\+OK/, 1_325],
  [1_326, /^-ERR .* 700 KB/, 0],
] as const)("an MSET of %i keys of 512 bytes is limited to 700 KB of keys", async ([count, reply, sum]) => {
  const { api, send } = await start();
  const pairs = Array.from({ length: count }, (_, at) => [`k${at}`.padEnd(512, "x"), "1"]);
  const words = ["MSET", ...pairs.flat()];
  const request = [`*${words.length}`, ...words.flatMap((word) => [`$${word.length}`, word])].join("; ");
  expect(await send(request)).toMatch(reply);
  expect(await api.get("/v1/sum?prefix=k")).toMatchObject({ sum });
});

it.for([
  "MULTI; MSET a 1 stock 10 b text; SET c 1; EXEC",
  `EVAL "redis.pcall('MSET','a',1,'stock','text') return redis.call('SET','c',1)" 0`,
])("a refused MSET in %s sets none of its keys, and the next command runs", async (commands) => {
  const { api, send } = await start();
  await send(commands);
  expect(await api.counters()).toEqual({ c: 1, stock: -4 });
  expect(await send("EXISTS b")).toBe(":0\r\n");
});

it.for([
  "INCRBY stock 10",
  "INCRBYFLOAT stock 10",
  `EVAL "return redis.call('SET',KEYS[1],redis.call('GET',KEYS[1])+10)" 1 stock`,
])("accepts %s, whose value includes the holds", async (command) => {
  const { api, send } = await start();
  await send(command);
  expect(await api.get("/v1/counters/stock")).toMatchObject({ value: 6, held: -4 });
});
