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

it.for([
  "INCRBY stock 10",
  "INCRBYFLOAT stock 10",
  `EVAL "return redis.call('SET',KEYS[1],redis.call('GET',KEYS[1])+10)" 1 stock`,
])("accepts %s, whose value includes the holds", async (command) => {
  const { api, send } = await start();
  await send(command);
  expect(await api.get("/v1/counters/stock")).toMatchObject({ value: 6, held: -4 });
});
