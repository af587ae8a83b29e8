/** TLS and plaintext Redis clients share one port. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { requires } from "../support/capability.ts";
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

/** The seconds until the kernel sends a keepalive, for each idle connection that the server has accepted. */
function readKeepaliveTimers({ port }: RedisServer): number[] {
  const local = port.toString(16).padStart(4, "0");
  // State 01 is "established". Timer 02 is the keepalive timer, in hundredths of a second.
  const row = new RegExp(`: 0100007F:${local} \\S+ 01 \\S+ 02:(\\w+)`, "gi");
  const rows = [...readFileSync("/proc/net/tcp", "utf8").matchAll(row)];
  return rows.map(([, timer = ""]) => Number.parseInt(timer, 16) / 100);
}

it("schedules a TCP keepalive after a minute on plaintext and TLS connections", async (context) => {
  requires(context, "linux-tcp");
  const [server, withoutTls] = [await serve(), await serveMemory({})];
  onTestFinished(() => withoutTls.close(0));
  await secureClient(server).ping();
  for (const one of [server, withoutTls]) await plainClient(one).ask("PING");
  const minutes = (): number[] =>
    [server, withoutTls].flatMap(readKeepaliveTimers).map((seconds) => Math.round(seconds / 60));
  await expect.poll(minutes).toEqual([1, 1, 1]);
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
