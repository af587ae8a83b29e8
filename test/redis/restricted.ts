/** A port that requires access, with the tokens "reader" and "writer". It is closed when the test ends. */

import { onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { hashOfToken, type Permissions } from "../../src/node/access/index.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { serveMemory } from "./service.ts";

type Options = NonNullable<Parameters<typeof serveMemory>[0]>;

interface Restricted {
  readonly service: MemoryService;
  readonly server: RedisServer;
  readonly connect: () => RedisConnection;
}

/** A rate limit that charges every command and refuses none. */
export const GENEROUS_RATE_LIMIT = {
  throttling: { charge: async () => ({ isRefused: false }) },
  limit: { requests: 1, seconds: 1 },
} as unknown as NonNullable<Options["rateLimit"]>;

export async function setSetting(
  service: MemoryService,
  name: string,
  value: object | undefined,
): Promise<void> {
  const text = value === undefined ? undefined : JSON.stringify(value);
  await service.write({ operation: { kind: "setting", name, value: text } });
}

export async function serveRestricted({
  anonymous = {},
  ...options
}: Options & { readonly anonymous?: Permissions } = {}): Promise<Restricted> {
  const service = new MemoryService();
  await setSetting(service, "access", { may: anonymous });
  await setSetting(service, "token:reader", { hash: hashOfToken("reader"), may: { read: [""] } });
  await setSetting(service, "token:writer", {
    hash: hashOfToken("writer"),
    may: { read: [""], write: [""] },
  });
  const server = await serveMemory({ service, ...options });
  onTestFinished(() => server.close(0));
  const connect = (): RedisConnection => {
    const client = new RedisConnection(server.port);
    onTestFinished(() => void client.socket.destroy());
    return client;
  };
  return { service, server, connect };
}

/** Sends `bytes` on a new connection, half-closes it, and returns all replies. */
export async function exchange(port: number, bytes: string): Promise<string> {
  const client = new RedisConnection(port);
  client.socket.end(bytes, "latin1");
  let replies = "";
  for (let reply = await client.reply(); reply !== ""; reply = await client.reply()) replies += reply;
  return replies;
}
