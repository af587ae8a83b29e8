/** A node enforces the permissions that the command table declares. */

import { connect } from "node:net";
import { afterAll, beforeAll, expect, it } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { PERMISSIONS } from "../../src/base/index.ts";
import { Authenticator, hashOfToken, type Permission } from "../../src/node/access/index.ts";
import { COMMANDS } from "../../src/redis/commands.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { serveMemory } from "./service.ts";

/** Of commands that take more than their keys. */
const ARGUMENTS: Readonly<Record<string, string>> = {
  incrby: "1",
  decrby: "1",
  incrbyfloat: "1.5",
  ...Object.fromEntries(["hget", "hmget", "hexists", "hdel"].map((name) => [name, "f"])),
  ...Object.fromEntries(["hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat"].map((name) => [name, "f 1"])),
  set: "1",
  setnx: "1",
  setex: "100 1",
  psetex: "100 1",
  getset: "1",
  mset: "1",
  msetnx: "1",
  expire: "100",
  pexpire: "100",
  expireat: "4000000000",
  pexpireat: "4000000000000",
};

/** Without keys of their own. */
const WHOLE: Readonly<Record<string, string>> = { scan: "0", keys: "*" };

/** These are about the connection and what is in others. */
const APART =
  /^(?:multi|exec|discard|unwatch|eval(?:sha)?(?:_ro)?|script|hello|echo|select|auth|client|.*subscribe|reset|quit|config|wait|sentinel)$/;

const TABLE = Object.values(COMMANDS)
  .flat()
  .filter(({ name }) => !APART.test(name));

let server: RedisServer;

beforeAll(async () => {
  const service = new MemoryService();
  const setting = async (name: string, value: object): Promise<unknown> =>
    await service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  await setting("access", { may: {} });
  for (const right of PERMISSIONS)
    await setting(`token:${right}`, { hash: hashOfToken(right), may: { [right]: [""] } });
  await setting("token:both", { hash: hashOfToken("both"), may: { read: [""], write: [""] } });
  server = await serveMemory({ service, access: new Authenticator(service, []) });
});
afterAll(() => server.close(0));

it("names the token's allowed prefix in a one-line NOPERM error, even if the prefix is not ASCII", async () => {
  const service = new MemoryService();
  const setting = async (name: string, value: object): Promise<unknown> =>
    await service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  await setting("access", { may: {} });
  await setting("token:shop", { hash: hashOfToken("shop"), may: { count: ["počet:"] } });
  const port = await serveMemory({ service, access: new Authenticator(service, []) });
  const client = new RedisConnection(port.port);
  client.send(["AUTH", "shop"], ["INCR", "visits"], ["PING"]);
  const replies = [await client.reply(), await client.reply(), await client.reply()];
  client.socket.destroy();
  await port.close(0);
  expect(replies.map((reply) => Buffer.from(reply, "latin1").toString())).toEqual([
    "+OK\r\n",
    expect.toBeMessage("one prefix", "-NOPERM", "shop", "počet:"),
    "+PONG\r\n",
  ]);
});

function answered(text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(server.port, "127.0.0.1", () => socket.end(text));
    let said = "";
    socket.on("data", (chunk: Buffer) => {
      said += chunk.toString();
    });
    socket.on("end", () => resolve(said)).on("error", reject);
  });
}

function suffices(holder: Permission | "both", needs: readonly Permission[]): boolean {
  const may: readonly Permission[] = holder === "both" ? ["read", "write", "count"] : [holder];
  const included: Partial<Record<Permission, readonly Permission[]>> = {
    count: ["increment"],
    write: ["increment", "count"],
  };
  return needs.every((need) => may.some((one) => one === need || included[one]?.includes(need)));
}

it.each(TABLE)(
  "the command $name gets NOPERM only if the token lacks one of the permissions in the list $needs",
  async ({ name, keys: [first], needs }) => {
    const line = [name, first > 0 ? "a" : (WHOLE[name] ?? ""), ARGUMENTS[name] ?? ""].join(" ").trim();
    for (const holder of ["read", "increment", "count", "write", "operate", "both"] as const) {
      const said = await answered(`AUTH ${holder}\r\n${line}\r\n`);
      expect([holder, said.includes("-NOPERM")], said).toEqual([holder, !suffices(holder, needs)]);
    }
  },
);
