/** Redis commands and scripts on the period of a policy. */

import { expect, it, onTestFinished } from "vitest";
import { assertCounters, toRows } from "../../src/node/scripts/keys.ts";
import { ScratchView } from "../../src/state-machine/index.ts";
import { UsageBench } from "../api/kits/usage-kit.ts";
import { exchange } from "./restricted.ts";
import { serveMemory } from "./service.ts";

/** @param isStored - whether a check has counted in the period, or only an increment. */
async function start(isStored = true) {
  const api = new UsageBench();
  const server = await serveMemory({ service: api.service });
  onTestFinished(async () => {
    await server.close(0);
    api.service.telemetry.close();
  });
  await api.put("tokens", { max: 1_000, per: "month", ...(isStored && { expires: "400d" }) });
  if (isStored) await api.limit({ policy: "tokens", subject: "acme", cost: 500 });
  else await api.increment("tokens:acme", { by: 500, per: "month" });
  const [key = ""] = Object.keys(await api.counters());
  const send = (...commands: string[]) =>
    exchange(server.port, commands.map((command) => `${command.replaceAll("@", key)}\r\n`).join(""));
  return { api, key, send };
}

it.for([
  "DEL @",
  "UNLINK absent @",
  "GETDEL @",
  "EXPIRE @ 1",
  "PERSIST @",
  "GETEX @ EX 1",
  "GETEX @ PERSIST",
  "SET @ 1",
  "SET @ text",
  "GETSET @ 1",
  "MSET @ 1",
  "INCRBYFLOAT @ 0.5",
  `EVAL "return redis.call('INCR',KEYS[1])" 1 @`,
  `EVAL "return redis.call('DEL',ARGV[1])" 0 @`,
])("refuses %s with an error", async (command) => {
  const { api, send } = await start();
  const { counters } = await api.get("/v1/counters");
  expect(await send(command)).toMatch(/^-POLICY_CONFLICT /);
  expect(await api.get("/v1/counters")).toMatchObject({ counters });
});

it.for([
  "DEL @",
  "EXPIRE @ 1",
  "SET @ -50",
  "SET @ text",
  "MSET other 1 tokens:globex:2030-01 1",
  "SETNX tokens:globex:2030-01 1",
  "HSET tokens:globex:2030-01 field 1",
  `EVAL "return redis.call('INCR',KEYS[1])" 1 @`,
  `EVAL "return redis.call('INCR',KEYS[1])" 1 tokens:globex:2030-01`,
])("refuses %s although no period is stored", async (command) => {
  const { api, send } = await start(false);
  const { counters } = await api.get("/v1/counters");
  expect(await send(command)).toMatch(/^-POLICY_CONFLICT /);
  expect(await api.get("/v1/counters")).toMatchObject({ counters });
});

it("counts the increments of code that also sets a TTL, and gives the period none", async () => {
  const { send } = await start(false);
  expect(await send("MULTI", "INCR @", "EXPIRE @ 1", "EXEC")).toContain("*2\r\n:501\r\n-POLICY_CONFLICT ");
  expect(await send("INCREX @ EX 1", "TTL @")).toMatch(/:502\r\n.*:-1\r\n$/s);
});

it("deletes a string from before the policy, which blocks the checks of its period, but not in a script", async () => {
  const { api, key, send } = await start(false);
  await api.ok("DELETE", "/v1/policies/tokens");
  await send("SET @ 1.5");
  await api.put("tokens", { max: 1_000, per: "month", adopt: true });
  expect(await send(`EVAL "return redis.call('SET',KEYS[1],-50)" 1 @`)).toMatch(/^-POLICY_CONFLICT /);
  expect(await send("DEL @")).toBe(":1\r\n");
  await api.limit({ policy: "tokens", subject: "acme" });
  expect(await api.counters()).toEqual({ [key]: 1 });
});

it("increments and reads an open period, and reports failed conditions as usual", async () => {
  const { send } = await start();
  const script = `EVAL "return redis.call('INCRBY','copy',redis.call('GET',KEYS[1]))" 1 @`;
  expect(await send("INCR @", "SETNX @ 1", "EXPIRE @ 1 NX", script)).toBe(":501\r\n:0\r\n:0\r\n:501\r\n");
});

it("lets a script change a period in the previous cluster version", async () => {
  const { api, key, send } = await start();
  api.service.logVersion = 10;
  expect(await send(`EVAL "return redis.call('INCR',KEYS[1])" 1 @`)).toBe(":501\r\n");
  expect(await api.counters()).toEqual({ [key]: 501 });
});

it("applies nothing of a watched list that sets a period, as a script's effects are after a stale read", async () => {
  const { api, key, send } = await start();
  expect(await send("WATCH @", "MULTI", "SET other 1", "SET @ 1", "EXEC")).toContain("\n-POLICY_CONFLICT ");
  expect(await api.counters()).toEqual({ [key]: 500 });
});

it("tells a script that it cannot change a period", async () => {
  const { api, key } = await start();
  const keys = [key, "other"];
  const read = await api.service.read({ kind: "getMany", keys, withIds: true }, "stale");
  if (read.kind === "failed") return expect.unreachable();
  assertCounters(read.answer);
  const view = new ScratchView(toRows(keys, read.answer), api.service.time);
  expect(keys.map((one) => view.perform({ kind: "add", key: one, by: 1n }))).toMatchObject([
    { code: "POLICY_CONFLICT" },
    { kind: "done" },
  ]);
});

it.for(["INCR @", "INCRBY @ 5", "SET @ 1", "DEL @", "INCR @~1"])(
  "refuses %s in a policy with a measure",
  async (command) => {
    const { api, send } = await start();
    await api.put("seats", { max: 10, per: "month", measure: "peak" });
    const { key } = await api.limit({ policy: "seats", subject: "acme", cost: 4, event: "r1" });
    const counters = await api.counters();
    expect(await send(command.replace("@", String(key)))).toMatch(/^-POLICY_CONFLICT /);
    expect(await api.counters()).toEqual(counters);
  },
);

it("counts an increment of a period in the budget total alone, and cannot free a budget", async () => {
  const { api, send } = await start();
  const budgets = "tokens/subjects/acme/budgets";
  const check = { policy: "tokens", subject: "acme", labels: { key: "k1" } };
  await api.patch("tokens", { labels: ["key"] });
  await api.put(`${budgets}/total`, { max: 520 });
  await api.put(`${budgets}/key=k1`, { max: 15 });
  await api.limit({ ...check, cost: 10 });
  expect(await send("INCRBY @ 30")).toBe(":540\r\n");
  for (const command of ["DECRBY @ 30", "INCRBY @ -30", "SET @ 0", "DEL @"])
    expect(await send(command)).toMatch(/^-POLICY_CONFLICT /);
  expect((await api.get(`/v1/policies/${budgets}`))["budgets"]).toMatchObject([{ used: 10 }, { used: 540 }]);
  expect(await api.limit(check)).toMatchObject({ allowed: false, budget: { name: "total" } });
  const [row] = await api.usage("&groupBy=labels.key");
  expect(row?.["parts"]).toEqual([
    { label: "k1", used: 10 },
    { label: null, used: 530 },
  ]);
});
