/** Scripts and INFO for clients with few permissions, and fair scheduling between clients. */

import { createHash } from "node:crypto";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { expect, it, onTestFinished, vi } from "vitest";
import { hashOfToken, type Permissions } from "../../src/node/access/index.ts";
import { CallerTurns } from "../../src/node/service/index.ts";
import { serveRestricted, setSetting } from "./restricted.ts";

const TEXT = "return 1";
const SHA = createHash("sha1").update(TEXT).digest("hex");
const SCRIPT_COMMANDS = [
  ["SCRIPT", "LOAD", TEXT],
  ["SCRIPT", "EXISTS", SHA],
  ["EVAL", TEXT, "0"],
  ["EVAL_RO", TEXT, "0"],
  ["EVALSHA", SHA, "0"],
  ["EVALSHA_RO", SHA, "0"],
];
const INCREMENT: Permissions = { increment: [""] };

it.each([
  ["no token, where anonymous clients may only increment", { token: undefined, code: "-NOAUTH" }],
  ["a token that may only increment", { token: INCREMENT, code: "-NOPERM" }],
  ["a token that may only operate the cluster", { token: { operate: [""] }, code: "-NOPERM" }],
])("refuses all script commands to a client with %s", async (_, { token, code }) => {
  const { service, connect } = await serveRestricted({ anonymous: INCREMENT });
  const client = connect();
  if (token !== undefined) {
    await setSetting(service, "token:t", { hash: hashOfToken("t"), may: token });
    await client.ask("AUTH", "t");
  }
  const calls = (["runScripts", "storeScripts", "findScripts"] as const).map((name) =>
    vi.spyOn(service, name),
  );
  for (const command of SCRIPT_COMMANDS) expect((await client.ask(...command)).split(" ")[0]).toBe(code);
  expect(calls.flatMap(({ mock }) => mock.calls)).toEqual([]);
  expect(await client.ask("INCR", "a")).toBe(":1\r\n");
});

it.for(["read", "count", "write"])(
  "runs the scripts of a client that has the %s permission for at least one key",
  async (permission) => {
    const client = (await serveRestricted({ anonymous: { [permission]: ["a"] } })).connect();
    const replies = [];
    for (const command of SCRIPT_COMMANDS) replies.push(await client.ask(...command));
    expect(replies).toEqual([`$40\r\n${SHA}\r\n`, "*1\r\n:1\r\n", ...Array(4).fill(":1\r\n")]);
  },
);

it("shows command and key statistics in INFO only to a client with a token", async () => {
  const client = (await serveRestricted({ anonymous: { read: ["a"], count: ["a"] } })).connect();
  await client.ask("INCR", "a");
  const fields = (await client.ask("INFO", "everything")).match(/^\w+(?=:)/gm);
  expect(fields).toEqual([
    "redis_version",
    "redis_mode",
    "loading",
    "aof_enabled",
    "role",
    "cluster_enabled",
  ]);
  expect(await client.ask("INFO", "keyspace")).toBe("$0\r\n\r\n");
  expect(await client.ask("DBSIZE")).toMatch(/^-NOAUTH/);
  client.send(["AUTH", "reader"], ["INFO"]);
  await client.reply();
  expect(await client.reply()).toMatch(/total_commands_processed:\d+.*db0:keys=\d+/s);
});

it("ioredis and node-redis connect and increment without a token where anonymous clients may only increment", async () => {
  const { server } = await serveRestricted({ anonymous: INCREMENT });
  const ioredis = new Redis(server.port, "127.0.0.1", { enableReadyCheck: true });
  onTestFinished(() => ioredis.disconnect());
  const nodeRedis = await createClient({ url: `redis://127.0.0.1:${server.port}` }).connect();
  onTestFinished(() => nodeRedis.destroy());
  expect([await ioredis.incr("a"), await nodeRedis.incr("a")]).toEqual([1, 2]);
});

it("for fair scheduling, identifies the caller of KEYS by its tenant, or by its token if it has no tenant, or by its address if it has no token", async () => {
  const { service, connect } = await serveRestricted({ anonymous: { read: [""] } });
  await setSetting(service, "token:t", { hash: hashOfToken("t"), may: {}, tenant: "acme" });
  const client = connect();
  for (const token of [undefined, "reader", "t"]) {
    if (token !== undefined) await client.ask("AUTH", token);
    await client.ask("KEYS", "*a");
  }
  const callers = service.reads.flatMap(({ query }) => (query.kind === "scan" ? [query.caller] : []));
  expect(callers).toEqual(["address 127.0.0.1", "token reader", "tenant acme"]);
});

it("splits a long pipeline into batches of 1,024 commands only while another client is active", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const { service, connect } = await serveRestricted({ anonymous: { count: [""] } });
  const [client, other] = [connect(), connect()];
  const writes = vi.spyOn(service, "writeNow");
  const largestBatch = async (): Promise<number> => {
    writes.mockClear();
    client.write("INCR a\r\n".repeat(3_000));
    for (let at = 0; at < 3_000; at++) expect(await client.reply()).toMatch(/^:/);
    return Math.max(...writes.mock.calls.map(([commands]) => commands.length));
  };
  await other.ask("AUTH", "writer");
  await other.ask("PING");
  expect(await largestBatch()).toBeGreaterThan(1_024);
  await other.ask("INCR", "b");
  expect(await largestBatch()).toBe(1_024);
  vi.setSystemTime(Date.now() + 3_000);
  await other.ask("EVAL", TEXT, "0");
  expect(await largestBatch()).toBe(1_024);
});

it("fair scheduling between clients charges a transaction and a pipeline in proportion to their number of commands", async () => {
  const turns = new CallerTurns(() => undefined);
  const run = vi.spyOn(turns, "run");
  const client = (await serveRestricted({ anonymous: { read: [""], write: [""] }, turns })).connect();
  const increments = "INCR a\r\n".repeat(40);
  await client.ask("WATCH", "b");
  run.mockClear();
  client.write(`MULTI\r\n${increments}EXEC\r\n${increments}${increments}`);
  for (let at = 0; at < 122; at++) await client.reply();
  expect(run.mock.calls.reduce((sum, [, weigh]) => sum + weigh(), 0)).toBe(30);
});
