/** The Redis port for clients on other machines, and in a paused cluster. */

import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";
import type { AnonymousFrom } from "../../src/base/index.ts";
import { Authenticator, hashOfToken, operatorToken } from "../../src/node/access/index.ts";
import { adviseStranger } from "../../src/node/access/strangers.ts";
import { Identity } from "../../src/redis/identity.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { setSetting } from "./restricted.ts";
import { serveMemory } from "./service.ts";

const OPERATOR = operatorToken("a secret of the cluster");

async function connectFrom(address: string | undefined, anonymousFrom?: AnonymousFrom) {
  const service = new MemoryService();
  await setSetting(service, "token:shop", { hash: hashOfToken("shop"), may: { read: ["stock:"] } });
  const identity = new Identity(new Authenticator(service, [], { anonymousFrom }), address);
  await identity.refresh();
  return { service, identity };
}

it.for([
  ["127.0.0.1", "loopback", false],
  ["::ffff:127.0.0.1", "loopback", false],
  ["192.0.2.1", "loopback", true],
  [undefined, "loopback", true],
  ["192.0.2.1", "network", false],
  ["192.0.2.1", "anywhere", false],
] as const)("a client at %s under %s must authenticate: %s", async ([address, from, needsAuth]) => {
  expect((await connectFrom(address, from)).identity.needsAuth).toBe(needsAuth);
});

it("a stranger gets NOAUTH with the remedies, and then only the permissions of its token", async () => {
  const { identity } = await connectFrom("192.0.2.1");
  expect(identity.authError).toMatch(/^NOAUTH /);
  expect(identity.authError).toContain(adviseStranger("loopback"));
  await expect(identity.signIn("wrong")).rejects.toThrow(/^WRONGPASS /);
  await identity.signIn("shop");
  await identity.refresh();
  await identity.restrictions();
  expect(identity.needsAuth).toBe(false);
  expect(identity.caller?.permissions).toMatchObject({ read: ["stock:"], write: [] });
  identity.signOut();
  await identity.refresh();
  expect(identity.needsAuth).toBe(true);
});

it("a stranger must authenticate again once its token is revoked", async () => {
  const { service, identity } = await connectFrom("192.0.2.1");
  await identity.signIn("shop");
  await setSetting(service, "token:shop", undefined);
  service.cluster.publish();
  await identity.refresh();
  expect(identity.needsAuth).toBe(true);
});

it("a paused cluster answers CLUSTERDOWN to everybody but the operator", async () => {
  const service = new MemoryService();
  await setSetting(service, "token:ops", { hash: hashOfToken("ops"), may: { write: [""], operate: [""] } });
  await service.write({ operation: { kind: "setting", name: "paused", value: "0" } });
  const server = await serveMemory({ service, access: new Authenticator(service, [OPERATOR]) });
  onTestFinished(() => server.close(0));
  const client = new Redis({ port: server.port, enableReadyCheck: false, retryStrategy: () => null });
  onTestFinished(() => client.disconnect());
  const { index } = service;
  const refused = [["INCR", "a"], ["GET", "a"], ["DBSIZE"], ["AUTH", "ops"]] as const;
  for (const [name, ...args] of refused)
    await expect(client.call(name, ...args), name).rejects.toThrow(/^CLUSTERDOWN .*raftally resume/);
  expect(service.index).toBe(index);
  await client.call("AUTH", OPERATOR);
  expect(await client.incr("a")).toBe(1);
});
