/** Authentication and permissions of Redis clients with API tokens. */

import { Redis } from "ioredis";
import { afterEach, expect, it } from "vitest";
import { Authenticator, hashOfToken } from "../../src/node/access/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { advanceClock } from "../support/clock.ts";
import { serveMemory } from "./service.ts";

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function setting(service: MemoryService, name: string, value: object | undefined): Promise<void> {
  const text = value === undefined ? undefined : JSON.stringify(value);
  await service.write({ operation: { kind: "setting", name, value: text } });
}

async function closed(): Promise<{
  service: MemoryService;
  access: Authenticator;
  connect: (password?: string) => Redis;
}> {
  const service = new MemoryService();
  await setting(service, "access", { may: { count: ["views:"] } });
  await setting(service, "token:shop", {
    hash: hashOfToken("the-token"),
    may: { count: ["stock:"], read: ["stock:"] },
  });
  const access = new Authenticator(service, []);
  const server = await serveMemory({ service, access });
  ends.push(() => server.close(0));
  const connect = (password?: string): Redis => {
    const client = new Redis({
      port: server.port,
      retryStrategy: () => null,
      ...(password === undefined ? {} : { password }),
    });
    client.on("error", () => undefined);
    ends.push(() => client.disconnect());
    return client;
  };
  return { service, access, connect };
}

it("checks a token's permissions for each command, and refuses forbidden commands with NOPERM", async () => {
  const { connect } = await closed();
  const client = connect("the-token");
  const replies = await client
    .pipeline()
    .incr("stock:a")
    .incr("price")
    .get("stock:a")
    .set("stock:a", 5)
    .incr("views:home")
    .get("price")
    .exec();
  expect(replies?.map(([error, reply]) => error?.message ?? reply)).toEqual([
    1,
    expect.toBeMessage("may not count", "NOPERM", "shop", "stock:", "views:"),
    "1",
    expect.toBeMessage("may not write", "NOPERM", "shop"),
    1,
    expect.toBeMessage("may not read", "NOPERM", "shop", "stock:"),
  ]);
  expect(await client.keys("stock:*")).toEqual(["stock:a"]);
  expect(await client.scan(0, "MATCH", "stock:*")).toEqual(["0", ["stock:a"]]);
  await expect(client.keys("*")).rejects.toThrow("NOPERM");
  await expect(client.dbsize()).rejects.toThrow("NOPERM");
  await expect(client.watch("price")).rejects.toThrow("NOPERM");
  const whole = await client
    .multi()
    .incr("stock:a")
    .set("stock:a", 1)
    .exec()
    .catch((error: Error) => error.message);
  expect(whole).toContain("NOPERM");
  expect(await client.get("stock:a")).toBe("1");
});

it("gives a client without a valid token only the anonymous permissions, and answers NOAUTH or WRONGPASS", async () => {
  const { connect } = await closed();
  const stranger = connect();
  expect(await stranger.incr("views:home")).toBe(1);
  await expect(stranger.incr("stock:a")).rejects.toThrow("NOAUTH");
  await expect(stranger.call("AUTH", "wrong")).rejects.toThrow("WRONGPASS");
  await expect(stranger.call("HELLO", "3", "AUTH", "default", "wrong")).rejects.toThrow("WRONGPASS");
  expect(await stranger.call("AUTH", "any name", "the-token")).toBe("OK");
  expect(await stranger.incr("stock:a")).toBe(1);
  await stranger.call("RESET");
  await expect(stranger.incr("stock:a")).rejects.toThrow("NOAUTH");
});

it("answers NOAUTH to a command after RESET, even if AUTH and RESET are in one pipeline", async () => {
  const { connect } = await closed();
  const client = connect();
  const replies = await Promise.allSettled([
    client.call("AUTH", "the-token"),
    client.incr("stock:a"),
    client.call("RESET"),
    client.incr("stock:a"),
  ]);
  expect(replies.map((reply) => (reply.status === "fulfilled" ? reply.value : reply.reason.message))).toEqual(
    ["OK", 1, "RESET", "NOAUTH Authentication required."],
  );
});

it("refuses a revoked token on an open connection within a second", async () => {
  const { service, connect } = await closed();
  const client = connect("the-token");
  await client.incr("stock:a");
  await setting(service, "token:shop", undefined);
  advanceClock(1_000);
  await expect(client.incr("stock:a")).rejects.toThrow("NOAUTH");
});

it("an INCREX idempotency key (IDMP) that several tokens send counts once per tenant, and is attributed to the token that used it first", async () => {
  const service = new MemoryService();
  const tenants = { "acme-1": "acme", globex: "globex", plain: undefined, "acme-2": "acme" };
  for (const [name, tenant] of Object.entries(tenants))
    await setting(service, `token:${name}`, { hash: hashOfToken(name), may: { count: [""] }, tenant });
  const access = new Authenticator(service, []);
  const server = await serveMemory({ service, access });
  ends.push(() => server.close(0));
  const client = new Redis({ port: server.port, retryStrategy: () => null });
  ends.push(() => client.disconnect());
  const replies: unknown[] = [];
  for (const token of Object.keys(tenants)) {
    await client.auth(token);
    replies.push(await client.call("INCREX", "a", "IDMP", "shop", "17"));
  }
  expect(replies).toEqual([
    [1, 1],
    [2, 1],
    [3, 1],
    [1, 1],
  ]);
  expect(Object.fromEntries(access.idempotencyKeys.recent())).toEqual({ "acme-1": 1, globex: 1, plain: 1 });
});

it.for([
  ["without a token", undefined],
  ["with a token", "page"],
] as const)(
  "counts a retried INCREX with an idempotency key once while the anonymous permissions change, for a client %s",
  async ([, token]) => {
    const { service, access, connect } = await closed();
    const views = { increment: ["views:"] };
    await setting(service, "token:page", { hash: hashOfToken("page"), may: views });
    const client = connect(token);
    for (const rule of [undefined, { may: views }, { may: { count: ["views:"] } }]) {
      await setting(service, "access", rule);
      access.renew();
      expect(await client.call("INCREX", "views:a", "IDMP", "shop", "17")).toEqual([1, 1]);
    }
  },
);

it("counts an authenticated INCREX even if an anonymous client has used its idempotency key first", async () => {
  const { service, connect } = await closed();
  await setting(service, "access", { may: { increment: ["views:"] } });
  await connect().call("INCREX", "views:a", "IDMP", "shop", "17");
  expect(await connect("the-token").call("INCREX", "views:a", "IDMP", "shop", "17")).toEqual([2, 1]);
});
