/** TLS and plaintext Redis clients share one port. */

import { once } from "node:events";
import { connect } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { serveApi } from "../../src/api/index.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { makeBench } from "../api/kits/kit.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { Authority } from "../support/certificates.ts";
import { serveMemory } from "./service.ts";

const AUTHORITY = new Authority();

async function serve(only = false): Promise<RedisServer> {
  const certificate = { ...AUTHORITY.issue(), expiresMs: 0 };
  const server = await serveMemory({ tls: { certificate, only } });
  onTestFinished(() => server.close(0));
  return server;
}

function secureClient({ port }: RedisServer): Redis {
  const client = new Redis(`rediss://localhost:${port}`, { tls: { ca: AUTHORITY.cert } });
  onTestFinished(() => void client.disconnect());
  return client;
}

function plainClient({ port }: RedisServer): RedisConnection {
  const client = new RedisConnection(port);
  onTestFinished(() => void client.socket.destroy());
  return client;
}

it("serves redis:// and rediss:// on one port, and keeps connections open when the certificate is renewed", async () => {
  const server = await serve();
  const client = secureClient(server);
  expect(await client.incr("a")).toBe(1);
  expect(await plainClient(server).ask("INCR", "a")).toBe(":2\r\n");
  server.renew({ ...AUTHORITY.issue(), expiresMs: 0 });
  expect(await client.incr("a")).toBe(3);
  expect(await secureClient(server).incr("a")).toBe(4);
  expect(server.use().connections).toBe(3);
});

it("refuses plaintext clients in TLS-only mode", async () => {
  const server = await serve(true);
  const refusal = "-ERR This node accepts only TLS connections: use rediss://\r\n";
  expect(await plainClient(server).ask("INCR", "a")).toBe(refusal);
  expect(await secureClient(server).incr("a")).toBe(1);
});

it("closes unused plaintext and TLS connections at shutdown", async () => {
  const server = await serve();
  const silent = connect(server.port, "127.0.0.1");
  await once(silent, "connect");
  const begun = connectSecurely({ port: server.port, host: "localhost", ca: AUTHORITY.cert });
  await once(begun, "secureConnect");
  const closed = [silent, begun].map((socket) => once(socket.resume(), "close"));
  await server.close(60_000);
  await Promise.all(closed);
});

it("a follower that does not trust the leader's certificate replies CLUSTERDOWN with the reason", async () => {
  const tls = { certificate: { ...AUTHORITY.issue(), expiresMs: 0 }, only: false };
  const leader = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0, tls });
  onTestFinished(() => leader.close(0));
  const service = new MemoryService();
  const url = `https://localhost:${leader.port}`;
  service.about = { apiUrl: url, configuration: { ...service.status().configuration, members: [] } };
  service.writeNow = async () => ({ kind: "redirect", leader: service.id, url });
  const follower = await serveMemory({ service });
  onTestFinished(() => follower.close(0));
  expect(await plainClient(follower).ask("INCR", "a")).toMatch(
    /^-CLUSTERDOWN Nothing was changed, .* untrusted certificate authority\. To do: specify the authority's certificate/,
  );
});
