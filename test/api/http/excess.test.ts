/** Connections beyond the descriptor budget, on both ports. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { RedisConnection } from "../../../chaos/index.ts";
import { createApi, Metrics, serveApi } from "../../../src/api/index.ts";
import { MetricsText } from "../../../src/base/index.ts";
import { connectionFindings, parsePortLoads } from "../../../src/client/doctor/connections.ts";
import { Authenticator } from "../../../src/node/access/index.ts";
import { createPools, DescriptorBudget, PortConnections } from "../../../src/node/connections/index.ts";
import { serveMemory } from "../../redis/service.ts";
import { Authority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";
import { INCREMENT, OPERATOR, RawConnection } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const AUTHORITY = new Authority();
const TOO_MANY_CLIENTS = "-ERR max number of clients reached\r\n";
const EXCESS = 2;

/** A node on which one port can have three connections, and the other port one more. */
async function serve(hasTls = false) {
  const budget = new DescriptorBudget(createPools({ common: 2, own: 1, excess: EXCESS }));
  const counts = { http: new PortConnections(budget, "http"), redis: new PortConnections(budget, "redis") };
  const service = Object.assign(new MemoryService(), { descriptors: budget });
  const metrics = new Metrics(service, { connections: () => [counts.http.use(), counts.redis.use()] });
  const api = createApi(service, {
    access: new Authenticator(service, [OPERATOR]),
    metrics,
    onFatal: () => expect.fail(),
  });
  const tls = hasTls ? { certificate: { ...AUTHORITY.issue(), expiresMs: 0 }, only: false } : undefined;
  const servers = {
    http: await serveApi(api, { host: "127.0.0.1", port: 0, tls, connections: counts.http }),
    redis: await serveMemory({ service, tls, connections: counts.redis }),
  };
  const sockets: Socket[] = [];
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy();
    await Promise.all([servers.http.close(0), servers.redis.close(0)]);
  });
  const open = (name: "http" | "redis", isSecure = hasTls): Socket => {
    const address = { host: "127.0.0.1", port: servers[name].port };
    const socket = isSecure
      ? connectSecurely({ ...address, servername: "localhost", ca: AUTHORITY.cert })
      : connect(address);
    sockets.push(socket.on("error", () => undefined));
    return socket;
  };
  /** The connections send nothing, so with TLS they are still before their handshake. */
  const fill = async (name: "http" | "redis"): Promise<Socket[]> => {
    const leaked = Array.from({ length: budget.available(name) }, () => open(name, false));
    await until(() => budget.available(name) === 0, "a full port");
    return leaked;
  };
  const ask = (line: string, headers = "") =>
    new RawConnection(open("http")).send(format(line, headers)).answer();
  return { budget, metrics, counts, servers, open, fill, ask };
}

function format(line: string, headers = ""): string {
  return `${line} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: 0\r\n\r\n`;
}

describe.each([false, true])("a node at its connection limit (TLS: %s)", (hasTls) => {
  it("refuses a write on one more connection with 503, applies nothing, and recovers when a connection closes", async () => {
    const { budget, fill, ask } = await serve(hasTls);
    const [leaked] = await fill("http");
    const { status, head, body } = await ask(`POST ${INCREMENT}`);
    expect([status, JSON.parse(body).code]).toEqual([503, "OVERLOADED"]);
    expect(head).toMatch(/^retry-after: 1\r$/im);
    leaked?.destroy();
    await until(() => budget.available("http") === 1, "a free descriptor");
    expect(JSON.parse((await ask(`POST ${INCREMENT}`)).body)).toMatchObject({ value: 1 });
  });

  it("refuses a Redis client with Redis's max-clients error, and still serves HTTP", async () => {
    const { open, fill, ask } = await serve(hasTls);
    await fill("redis");
    const [reply] = await once(open("redis").end("INCR hits\r\n"), "data");
    expect(String(reply)).toBe(TOO_MANY_CLIENTS);
    expect(JSON.parse((await ask(`POST ${INCREMENT}`)).body)).toMatchObject({ value: 1 });
  });

  it("frees a connection's file descriptor for new clients when the server closes that connection", async () => {
    const { budget, ask } = await serve(hasTls);
    expect((await ask("GET /livez", "Connection: close\r\n")).status).toBe(200);
    await until(() => budget.available("http") === 3, "a free descriptor");
  });

  it("keeps only two of ten idle connections beyond the limit open, and still serves a status request", async () => {
    const { counts, open, fill, ask } = await serve(hasTls);
    await fill("http");
    const silent = Array.from({ length: 10 }, () => open("http", false).resume());
    await until(() => counts.http.use().refused === 10, "the refusals");
    await until(
      () => silent.filter(({ closed }) => !closed).length === EXCESS,
      "the excess connections to close",
    );
    const { status, head } = await ask("GET /v1/cluster");
    expect(status).toBe(200);
    expect(head).toMatch(/^connection: close/im);
  });

  it("closes idle connections beyond the limit to make room, but keeps an event stream beyond the limit open", async () => {
    const { counts, open, fill } = await serve(hasTls);
    await fill("http");
    const stream = open("http");
    stream.write(format("GET /v1/cluster/events"));
    await once(stream, "data");
    const silent = Array.from({ length: 5 }, () => open("http", false).resume());
    await until(() => counts.http.use().refused === 6, "the refusals");
    await until(
      () => stream.closed || silent.filter(({ closed }) => !closed).length === EXCESS - 1,
      "the excess connections to close",
    );
    expect(stream.closed).toBe(false);
  });
});

it("an idle HTTP connection beyond the connection limit gets 503 when newer connections displace it", async () => {
  const { counts, open, fill } = await serve();
  await fill("http");
  const admit = vi.spyOn(counts.http, "admit");
  const first = new RawConnection(open("http"));
  await until(() => counts.http.use().refused === 1, "the refusals");
  for (let count = 0; count < EXCESS; count++) open("http");
  await until(() => counts.http.use().refused === 1 + EXCESS, "the refusals");
  expect(admit.mock.calls.map(([{ destroyed }]) => destroyed)).toEqual([true, false, false]);
  expect((await first.answer()).status).toBe(503);
});

it("at the connection limit, refuses a limit check with 429, so that middleware sees no outage", async () => {
  const { fill, ask } = await serve();
  await fill("http");
  const { status, head, body } = await ask("POST /v1/limit");
  expect([status, JSON.parse(body).code]).toEqual([429, "TOO_MANY_REQUESTS"]);
  expect(head).toMatch(/^retry-after: 1\r$/im);
});

it("at the connection limit, a multi-call request (/v1/calls) gets a 429 result for each call instead of failing as a whole", async () => {
  const { fill, open } = await serve();
  await fill("http");
  const calls = JSON.stringify({ calls: [{ path: INCREMENT }] });
  const head = `POST /v1/calls HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${calls.length}`;
  const answer = await new RawConnection(open("http")).send(`${head}\r\n\r\n${calls}`).answer();
  expect(JSON.parse(answer.body)).toMatchObject({ results: [{ status: 429 }] });
  expect(answer.head).toMatch(/^connection: close/im);
});

it("a Redis client is still served when idle HTTP connections have filled the HTTP port's connection limit", async () => {
  const { servers, fill } = await serve();
  await fill("http");
  const client = new RedisConnection(servers.redis.port);
  expect(await client.ask("INCR", "a")).toBe(":1\r\n");
  client.socket.destroy();
});

it("refuses a backup with 503 if no file descriptor is left for its file", async () => {
  const { fill, ask } = await serve();
  await fill("redis");
  const { status, body } = await ask("GET /v1/backup", `Authorization: Bearer ${OPERATOR}\r\n`);
  expect([status, JSON.parse(body).code]).toEqual([503, "OVERLOADED"]);
});

it("at the connection limit, raftally doctor reports a fault, and names the client address only if its token may read every counter", async () => {
  const { metrics, fill } = await serve();
  const diagnose = async (mayReadAll: boolean) =>
    connectionFindings("n1", parsePortLoads(new MetricsText(await metrics.text(mayReadAll))));
  expect(await diagnose(true)).toEqual([]);
  await fill("redis");
  const finding = { code: "connections-near-limit", severity: "fault" };
  expect(await diagnose(true)).toMatchObject([{ ...finding, what: expect.stringContaining("127.0.0.1") }]);
  expect(await diagnose(false)).toMatchObject([
    { ...finding, what: expect.not.stringContaining("127.0.0.1") },
  ]);
});
