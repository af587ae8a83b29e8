import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { Authenticator } from "../../../src/node/access/index.ts";
import { Listener, Shedding } from "../../../src/node/connections/index.ts";
import { requires } from "../../support/capability.ts";
import { Authority } from "../../support/certificates.ts";
import { LOOPBACK, shedCallers, shedUsual } from "../../support/shedding.ts";
import { INCREMENT, makeBench, OPERATOR, post, RawConnection } from "../kits/kit.ts";

const AUTHORITY = new Authority();
const CHECK = '{"key":"a","max":5,"window":"1m"}';

async function serve(shedding: Shedding) {
  const bench = makeBench();
  const access = new Authenticator(bench.service, []);
  const tls = { certificate: { ...AUTHORITY.issue(), expiresMs: Date.now() + 86_400_000 }, only: false };
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0, tls, shedding, access });
  onTestFinished(() => server.close(0));
  const open = async (scheme = "http"): Promise<Socket> => {
    const options = { host: "127.0.0.1", port: server.port, allowHalfOpen: true };
    const socket =
      scheme === "http"
        ? connect(options)
        : connectSecurely({ ...options, servername: "localhost", ca: AUTHORITY.cert });
    await once(socket, scheme === "http" ? "connect" : "secureConnect");
    return socket;
  };
  return { ...bench, access, open };
}

function request(line: string, body = "", headers = ""): string {
  const type = "Content-Type: application/json";
  return `${line} HTTP/1.1\r\nHost: localhost\r\n${headers}${type}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

describe.each(["http", "https"])("an overloaded node, over %s,", (scheme) => {
  it.each([
    [`POST ${INCREMENT}`, "", 503, "OVERLOADED"],
    ["POST /v1/batch", '{"operations":[{"key":"hits"}]}', 503, "OVERLOADED"],
    ["GET /v1/counters/hits", "", 503, "OVERLOADED"],
    ["GET /v1/query?key=hits", "", 503, "OVERLOADED"],
    ["GET /metrics/query?name=hits", "", 503, "OVERLOADED"],
    ["POST /v1/counters/hits/release", '{"event":"a"}', 503, "OVERLOADED"],
    ["PUT /v1/policies/api/gate?header=X-Real-IP", "", 503, "OVERLOADED"],
    ["GET /v1/policies/api/gate?header=X-Real-IP", "", 503, "OVERLOADED"],
    ["POST /v1/limit", CHECK, 429, "TOO_MANY_REQUESTS"],
    ["POST /v1/sessions", "", 429, "TOO_MANY_REQUESTS"],
  ])(
    "refuses %s with Retry-After, applies nothing, and keeps the connection open",
    async (line, body, status, code) => {
      const { open, service } = await serve(shedCallers([LOOPBACK]));
      const { index } = service;
      const connection = new RawConnection(await open(scheme));
      for (let attempt = 0; attempt < 2; attempt++) {
        const answer = await connection.send(request(line, body)).answer();
        expect(answer.status).toBe(status);
        expect(answer.head).toMatch(/^Retry-After: 1\r$/m);
        expect(JSON.parse(answer.body)).toMatchObject({ code, outcome: "not-applied", retryAfterMs: 1_000 });
      }
      expect(service.index).toBe(index);
    },
  );

  it.each(["/v1/cluster", "/metrics", "/livez", "/readyz"])("still serves %s", async (path) => {
    const { open } = await serve(shedCallers([LOOPBACK]));
    const answer = await new RawConnection(await open(scheme)).send(request(`GET ${path}`)).answer();
    expect(answer.status).toBe(200);
  });
});

it("under overload, a multi-call request (/v1/calls) gets a 429 result for each call, and an empty one is still served", async () => {
  const { open, service } = await serve(shedCallers([LOOPBACK]));
  const connection = new RawConnection(await open());
  const send = async (calls: object[]) =>
    JSON.parse((await connection.send(request("POST /v1/calls", JSON.stringify({ calls }))).answer()).body);
  const refusal = { status: 429, body: { code: "TOO_MANY_REQUESTS", retryAfterMs: 1_000 } };
  expect(await send([{ path: INCREMENT }, { path: INCREMENT }])).toMatchObject({
    results: [refusal, refusal],
  });
  expect(await send([])).toEqual({ results: [] });
  expect(service.counter("hits")).toBeUndefined();
});

it("under overload, a CORS preflight is still served, and the 503 for the write that follows has CORS headers", async () => {
  const { open, service } = await serve(shedCallers([LOOPBACK]));
  const connection = new RawConnection(await open());
  const send = (line: string, headers = "") => {
    const text = request(line, "", `Origin: http://localhost\r\n${headers}`);
    return connection.send(text.replace("Host: localhost", "Host: localhost")).answer();
  };
  expect((await send(`OPTIONS ${INCREMENT}`, "Access-Control-Request-Method: POST\r\n")).status).toBe(204);
  const { status, head } = await send(`POST ${INCREMENT}`);
  expect([status, service.counter("hits")]).toEqual([503, undefined]);
  expect(head).toMatch(/^access-control-allow-origin: http:\/\/localhost/im);
});

it("under overload, a multi-call request (/v1/calls) of only increments is refused, while one that includes a limit check is served", async () => {
  const shedding = shedUsual();
  const { open, service } = await serve(shedding);
  service.time = Date.now();
  const connection = new RawConnection(await open());
  const send = async (...calls: object[]) => {
    const { body } = await connection.send(request("POST /v1/calls", JSON.stringify({ calls }))).answer();
    return JSON.parse(body).results.map(({ status }: { status: number }) => status);
  };
  for (let round = 0; round < 200; round++) expect(await send({ path: INCREMENT })).toEqual([429]);
  expect([service.counter("hits"), shedding.overload.refused]).toEqual([undefined, 200]);
  expect(shedding.overload.hasRoom({ caller: LOOPBACK, kind: "usual" })).toBe(false);
  expect(await send({ path: INCREMENT }, { path: "/v1/limit", body: JSON.parse(CHECK) })).toEqual([200, 200]);
});

it.each([
  ["GET", 429],
  ["PATCH", 200],
])("a node that refuses increments gives a %s in /v1/subject-calls the status %i", async (method, status) => {
  const { open, service } = await serve(shedUsual());
  service.time = Date.now();
  const calls = [{ method, path: "/v1/subjects/acme", body: { plan: null } }];
  const shared = request("POST /v1/subject-calls", JSON.stringify({ calls }));
  const { body } = await new RawConnection(await open()).send(shared).answer();
  expect(JSON.parse(body).results).toMatchObject([{ status }]);
});

it.each([
  ["confirm", -1n],
  ["release", 0n],
])(
  "a node that refuses increments still serves the %s of a hold, alone and in /v1/calls",
  async (action, value) => {
    const bench = await serve(shedUsual());
    bench.service.time = Date.now();
    const connection = new RawConnection(await bench.open());
    const send = (path: string, body: object) =>
      connection.send(request(`POST ${path}`, JSON.stringify(body))).answer();
    for (const event of ["a", "b"])
      await post(bench, INCREMENT, { body: JSON.stringify({ by: -1, event, hold: "1h" }) });
    const path = `/v1/counters/hits/${action}`;
    expect([(await send(INCREMENT, {})).status, (await send(path, { event: "a" })).status]).toEqual([
      503, 200,
    ]);
    const shared = await send("/v1/calls", { calls: [{ path, body: { event: "b" } }] });
    expect(JSON.parse(shared.body).results).toMatchObject([{ status: 200 }]);
    expect(bench.service.counter("hits")?.value).toBe(2n * value);
  },
);

it("sheds all tokens of a flooding tenant and invalid tokens of a flooding address, but serves another tenant", async () => {
  const bench = await serve(shedCallers(["tenant flood", LOOPBACK]));
  const createToken = async (name: string, tenant: string): Promise<string> => {
    const body = JSON.stringify({ name, tenant, may: { count: [""] } });
    const created = await post(bench, "/v1/tokens", {
      body,
      headers: { Authorization: `Bearer ${OPERATOR}` },
    });
    expect(created.status, await created.clone().text()).toBe(201);
    return JSON.parse(await created.text()).token;
  };
  const tokens = [await createToken("a", "flood"), await createToken("b", "flood"), "invalid"];
  tokens.push(await createToken("c", "quiet"));
  await bench.access.identify({ token: undefined, isStranger: false });
  const connection = new RawConnection(await bench.open());
  const statuses: number[] = [];
  for (const token of tokens) {
    const text = request(`POST ${INCREMENT}`, "", `Authorization: Bearer ${token}\r\n`);
    statuses.push((await connection.send(text).answer()).status);
  }
  expect(statuses).toEqual([503, 503, 503, 200]);
});

it("under overload, a connection whose requests keep being refused is closed, but only after more than 100 refusals", async () => {
  const { open } = await serve(shedCallers([LOOPBACK]));
  const connection = new RawConnection(await open());
  let refusals = 0;
  while (!(await connection.send(request(`POST ${INCREMENT}`)).answer()).head.includes("Connection: close"))
    refusals++;
  expect(refusals).toBeGreaterThan(100);
});

describe.each([
  ["http", `POST ${INCREMENT}`, ""],
  ["https", `POST ${INCREMENT}`, ""],
  ["http", "POST /v1/batch", '{"operations":[{"key":"hits"}]}'],
])("a queued request on an overloaded node, over %s, %s", (scheme, line, body) => {
  /** Sends a request, and lets the node respond once it has seen the end of the connection. */
  async function sendAndLeave(leave: (socket: Socket) => void) {
    const shedding = new Shedding(() => true);
    const hasQueue = vi.spyOn(shedding.overload, "hasQueue", "get").mockReturnValue(true);
    const abandon = vi.spyOn(shedding.overload, "abandon");
    const { open, service } = await serve(shedding);
    const write = service.write.bind(service);
    const connection = new RawConnection(await open(scheme));
    vi.spyOn(service, "write").mockImplementation(async (command) => {
      hasQueue.mockClear();
      leave(connection.socket);
      await expect.poll(() => hasQueue.mock.calls.length + abandon.mock.calls.length).toBeGreaterThan(0);
      return await write(command);
    });
    return { abandon, connection: connection.send(request(line, body)) };
  }

  it("is reported to the load shedder as abandoned if its client closes the connection", async () => {
    const { abandon } = await sendAndLeave((socket) => socket.destroy());
    await expect.poll(() => abandon.mock.calls.length).toBe(1);
  });

  it("gets its response, and is not abandoned, if its client only half-closes", async () => {
    const { abandon, connection } = await sendAndLeave((socket) => socket.end());
    expect((await connection.answer()).status).toBe(200);
    await connection.untilClosed();
    expect(abandon).not.toHaveBeenCalled();
  });
});

describe("the accept queue", () => {
  beforeEach((context) => requires(context, "linux-tcp"));

  async function listen() {
    const accepted: Socket[] = [];
    const server = createServer((socket) => accepted.push(socket));
    const listener = await Listener.open(server, {
      host: "127.0.0.1",
      port: 0,
      onError: (error) => expect.fail(error.message),
    });
    const sockets: Socket[] = [];
    onTestFinished(() => {
      for (const socket of [...sockets, ...accepted]) socket.destroy();
      listener.close();
    });
    /** Resolves when the system has completed or queued the handshakes, before the server has had a turn. */
    const connectAtOnce = async (length: number): Promise<Socket[]> => {
      const added = Array.from({ length }, () =>
        connect(listener.port, "127.0.0.1").on("error", () => undefined),
      );
      sockets.push(...added);
      await new Promise((resolve) => process.nextTick(resolve));
      return added;
    };
    return { server, listener, accepted, connectAtOnce };
  }

  it("drains by one connection per event loop turn, and reports a queueing delay until it is empty", async () => {
    const { server, listener, accepted, connectAtOnce } = await listen();
    await connectAtOnce(50);
    await once(server, "connection");
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    expect(accepted.length).toBeLessThanOrEqual(11);
    expect(listener.queueMs).toBeGreaterThan(0);
    await expect.poll(() => [accepted.length, listener.queueMs]).toEqual([50, undefined]);
  });

  it("drops waiting connections when the listen backlog is shortened, and holds 100 new ones once it is restored", async () => {
    const { server, listener, accepted, connectAtOnce } = await listen();
    const stale = await connectAtOnce(100);
    listener.shortenQueue(1);
    await once(server, "listening");
    await expect.poll(() => stale.every(({ destroyed }) => destroyed)).toBe(true);
    expect(accepted).toEqual([]);
    listener.restoreQueue();
    const wave = await connectAtOnce(100);
    // Only a connection that found no room is still connecting after the next poll for events.
    for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
    expect(wave.filter(({ connecting }) => connecting)).toEqual([]);
  });
});
