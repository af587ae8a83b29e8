/** Pipelined requests run in order (RFC 9112, section 9.3.2), and a client that half-closes gets its responses. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectSecurely } from "node:tls";
import { Hono } from "hono";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";
import type { ApiEnv } from "../../../src/api/http/call.ts";
import { type Api, type ApiServer, type ServeOptions, serveApi } from "../../../src/api/index.ts";
import { SseStream } from "../../../src/api/streams/sse.ts";
import { Prng } from "../../../src/base/index.ts";
import { Authority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";
import { type Bench, makeBench, RawConnection } from "../kits/kit.ts";

let server: ApiServer | undefined;
afterEach(() => server?.close(0));

const WRITE = "POST /v1/counters/hits/increment HTTP/1.1\r\nHost: localhost\r\n\r\n";

/** Requests that are refused with an answer that ends the connection, and have no body. */
const LAST_WORDS = {
  "without a Host": "GET / HTTP/1.1\r\n\r\n",
  "with two Host headers": "GET / HTTP/1.1\r\nHost: localhost\r\nHost: y\r\n\r\n",
  "with a backslash in its target": "GET /v1/counters/a\\b HTTP/1.1\r\nHost: localhost\r\n\r\n",
  "with an unknown Expect header": "GET / HTTP/1.1\r\nHost: localhost\r\nExpect: more\r\n\r\n",
};

it.each(Object.entries(LAST_WORDS))(
  "a write that is pipelined after a refused request %s is not applied, and the connection closes",
  async (_, refused) => {
    const bench = makeBench();
    server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
    const connection = new RawConnection(server.port).send(refused + WRITE + WRITE);
    const { head } = await connection.answer();
    expect(head).toMatch(/^HTTP\/1\.1 4[0-9]{2} /);
    expect(head).toMatch(/^connection: close\r?$/im);
    await connection.untilClosed();
    expect(bench.service.index).toBe(0);
  },
);

it("writes that follow each other on one connection are carried out and answered in order", async () => {
  const bench = makeBench();
  server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  const connection = new RawConnection(server.port).send(WRITE.repeat(3));
  const values: number[] = [];
  for (let write = 0; write < 3; write++) values.push(JSON.parse((await connection.answer()).body).value);
  expect(values).toEqual([1, 2, 3]);
  connection.socket.destroy();
});

const AUTHORITY = new Authority();
const TLS = { certificate: { ...AUTHORITY.issue(), expiresMs: 0 }, only: false };

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
const READ = get("/v1/counters/hits");

function put(value: number, padding = 0): string {
  const body = `{"value":${value}}${" ".repeat(padding)}`;
  const headers = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  return `PUT /v1/counters/hits HTTP/1.1\r\n${headers}\r\n\r\n${body}`;
}

/** A node whose writes take a few turns of the event loop, as they do with a disk. */
function slowBench(): Bench {
  const bench = makeBench();
  const write = bench.service.write.bind(bench.service);
  bench.service.write = async (command) => {
    await nextTurn();
    await nextTurn();
    return await write(command);
  };
  return bench;
}

/** Holds all writes until `release` is called. */
function holdWrites({ service }: Bench): { readonly count: () => number; readonly release: () => void } {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const write = service.write.bind(service);
  let count = 0;
  service.write = async (command) => {
    count += 1;
    await released;
    return await write(command);
  };
  return { count: () => count, release };
}

async function values(client: RawConnection, count: number): Promise<number[]> {
  const found: number[] = [];
  while (found.length < count) {
    const { status, body } = await client.answer();
    found.push(status === 200 ? JSON.parse(body).value : -status);
  }
  return found;
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

/** Lets the event loop poll often enough for the server to read all that it is willing to read. */
async function letServerRead(): Promise<void> {
  for (let turn = 0; turn < 200; turn++) await nextTurn();
}

describe.each(["http", "https"])("over %s", (scheme) => {
  async function listen(api: Api, options: Partial<ServeOptions> = {}): Promise<ApiServer> {
    const tls = scheme === "https" ? TLS : undefined;
    const started = await serveApi(api, { host: "127.0.0.1", port: 0, tls, ...options });
    onTestFinished(() => started.close(0));
    return started;
  }

  async function dial({ port }: ApiServer): Promise<RawConnection> {
    const address = { host: "127.0.0.1", port, noDelay: true };
    const socket =
      scheme === "https" ? connectSecurely({ ...address, ca: AUTHORITY.cert }) : connect(address);
    onTestFinished(() => void socket.destroy());
    await once(socket, scheme === "https" ? "secureConnect" : "connect");
    return new RawConnection(socket);
  }

  describe("pipelined requests", () => {
    it("run in order when they arrive in one packet", async () => {
      const client = await dial(await listen(slowBench().api));
      expect(await values(client.send(put(100) + WRITE + READ), 3)).toEqual([100, 101, 101]);
    });

    it("run in order when the HTTP fast lane has taken the first one", async () => {
      const bench = slowBench();
      const held = holdWrites(bench);
      const client = (await dial(await listen(bench.api))).send(put(100));
      await until(() => held.count() === 1, "the first write is held");
      // Some of these bytes wait in the lane's buffer, and the others in the kernel.
      const sets = upTo(200).map((value) => put(value, 2_000));
      client.send(WRITE + READ + sets.join(""));
      await letServerRead();
      held.release();
      expect(await values(client, 203)).toEqual([100, 101, 101, ...upTo(200)]);
    });

    it("run in order at a follower that forwards them", async () => {
      const leader = slowBench();
      const { api, service } = makeBench({ writes: "forward" });
      service.follow("http://127.0.0.1:1", leader.service);
      service.read = leader.service.read.bind(leader.service);
      const client = await dial(await listen(api));
      expect(await values(client.send(put(100) + WRITE + READ), 3)).toEqual([100, 101, 101]);
    });

    it.each([1, 2, 3])("run in order however their bytes are split (seed %i)", async (seed) => {
      const prng = new Prng(seed);
      const sets = upTo(300).map((value) => put(value * 10, prng.chance(0.03) ? 200_000 : 0));
      const bytes = sets.map((set) => set + WRITE + READ).join("");
      const client = (await dial(await listen(slowBench().api))).send(WRITE);
      for (let at = 0; at < bytes.length; await nextTurn()) {
        const end = at + prng.between(1, prng.pick([100, 5_000, 300_000]));
        client.send(bytes.slice(at, end));
        at = end;
      }
      client.socket.end();
      const expected = upTo(300).flatMap((value) => [value * 10, value * 10 + 1, value * 10 + 1]);
      expect(await values(client, 901)).toEqual([1, ...expected]);
      await client.untilClosed();
    });

    it("that wait behind a running write are dropped if the client resets the connection", async () => {
      const bench = makeBench();
      const held = holdWrites(bench);
      const { port } = await listen(bench.api);
      const tcp = connect(port, "127.0.0.1");
      const socket = scheme === "https" ? connectSecurely({ socket: tcp, ca: AUTHORITY.cert }) : tcp;
      socket.on("error", () => undefined).write(WRITE.repeat(3));
      await until(() => held.count() > 0, "the first write is held");
      tcp.resetAndDestroy();
      await letServerRead();
      held.release();
      await letServerRead();
      expect(bench.service.counter("hits")?.value).toBe(1n);
    });

    describe.each([
      // The response is larger than the kernel's buffers.
      ["the client does not read", () => new Response(new Uint8Array(32 * 1_048_576))],
      ["takes long", () => new Promise<Response>(() => undefined)],
    ])("behind a response that %s", (_, respond) => {
      it.each([
        ["small requests", () => get("/").repeat(100_000)],
        ["large bodies", () => put(1, 500_000).repeat(20)],
        ["small requests and a huge body", () => get("/").repeat(20) + put(1, 10_000_000)],
      ])("are not started, and the server reads less than 300 KB of a flood of %s", async (_, flood) => {
        const sockets: (Socket | undefined)[] = [];
        const api = new Hono<ApiEnv>().all("*", (context) => {
          sockets.push(context.env.incoming?.socket);
          return sockets.length === 1 ? respond() : new Response("");
        });
        const client = await dial(await listen(api));
        client.socket.pause();
        client.send(get("/") + flood());
        await until(() => sockets.length > 0, "the first request has run");
        await letServerRead();
        expect(sockets.length).toBe(1);
        expect(sockets[0]?.bytesRead).toBeLessThan(300_000);
      });
    });

    it("are all answered when the client reads large responses late", async () => {
      let runs = 0;
      const api = new Hono<ApiEnv>().get("*", () => {
        runs += 1;
        return new Response(`{"value":${runs}}${" ".repeat(runs <= 40 ? 250_000 : 0)}`);
      });
      const client = await dial(await listen(api));
      client.socket.pause();
      client.send(get("/"));
      await until(() => runs > 0, "the first request has run");
      client.send(get("/").repeat(3_000));
      await letServerRead();
      client.socket.resume();
      expect(await values(client, 3_001)).toEqual(upTo(3_001));
    });

    it("all run if five of them arrive in one TCP read while a large response is still waiting to be sent", async () => {
      const sockets: (Socket | undefined)[] = [];
      const api = new Hono<ApiEnv>().get("*", (context) => {
        if (sockets.push(context.env.incoming?.socket) === 1) tcp.pause();
        return new Response(new Uint8Array(sockets.length === 1 ? 32 * 1_048_576 : 0));
      });
      const tcp: Socket = connect((await listen(api)).port, "127.0.0.1");
      onTestFinished(() => void tcp.destroy());
      // TLS bypasses the buffer of a plain socket. With a stream in between, corking `tcp` joins the records.
      const transport = new Duplex({
        read: () => undefined,
        write: (bytes, _, done) => {
          tcp.write(bytes);
          done();
        },
      });
      tcp.on("data", (bytes) => transport.push(bytes));
      const client =
        scheme === "https" ? connectSecurely({ socket: transport, ca: AUTHORITY.cert }) : transport;
      client.resume().write(get("/"));
      await until(() => sockets.length > 0, "the first request has run");
      await letServerRead();
      expect(sockets[0]?.writableNeedDrain).toBe(true);
      tcp.cork();
      for (let write = 0; write < 5; write++) await new Promise((resolve) => client.write(get("/"), resolve));
      tcp.uncork();
      await letServerRead();
      tcp.resume();
      await until(() => sockets.length === 6 || tcp.destroyed, "all requests have run");
      expect(sockets.length).toBe(6);
    });

    const LIMITS = { headersTimeout: 1_000, requestTimeout: 1_000, connectionsCheckingInterval: 10 };

    /** Resolves when a request that began before this call would have timed out. */
    async function outlastTimeout(target: ApiServer): Promise<void> {
      const late = await dial(target);
      expect((await late.send("GET /").answer()).status).toBe(408);
    }

    it.each([
      ["headers", 20],
      ["body", -3],
    ])(
      "get no 408 if one is split in its %s and waits behind slow earlier requests for longer than the request timeout",
      async (_, split) => {
        const bench = makeBench();
        const held = holdWrites(bench);
        const target = await listen(bench.api, { limits: LIMITS });
        const client = (await dial(target)).send(WRITE.repeat(50) + put(7).slice(0, split));
        await until(() => held.count() > 0, "the first write is held");
        client.send(put(7).slice(split) + READ);
        await outlastTimeout(target);
        held.release();
        expect(await values(client, 52)).toEqual([...upTo(50), 7, 7]);
      },
    );

    it("that are complete get their responses before an unfinished last request times out and closes the connection", async () => {
      const bench = makeBench();
      const held = holdWrites(bench);
      const target = await listen(bench.api, { limits: LIMITS });
      const client = (await dial(target)).send(`${WRITE.repeat(50)}GET /`);
      await until(() => held.count() > 0, "the first write is held");
      await outlastTimeout(target);
      held.release();
      expect(await values(client, 50)).toEqual(upTo(50));
      await client.untilClosed();
    });
  });

  describe("a client that half-closes", () => {
    it.each([
      ["one ordinary write", WRITE, [1]],
      ["one write that is preceded by a blank line", `\r\n${WRITE}`, [1]],
      ["an HTTP/1.0 request", WRITE.replace("1.1", "1.0"), [1]],
      ["several requests", put(100) + WRITE + READ, [100, 101, 101]],
      ["a request and part of the next request line", `${WRITE}GET /`, [1]],
      ["a request and part of the next request's body", WRITE + put(7).slice(0, -3), [1, -400]],
    ])("after %s gets its responses, and then the connection closes", async (_, requests, expected) => {
      const bench = slowBench();
      const held = holdWrites(bench);
      const client = await dial(await listen(bench.api));
      client.socket.end(requests);
      await letServerRead();
      held.release();
      expect(await values(client, expected.length)).toEqual(expected);
      await client.untilClosed();
    });

    it.each(["/v1/watch", "/v1/cluster/events"])(
      "gets the start of the event stream %s, and then the connection closes",
      async (path) => {
        const client = await dial(await listen(slowBench().api));
        let text = "";
        client.socket.on("data", (bytes) => {
          text += bytes;
        });
        client.socket.end(WRITE + get(path));
        await client.untilClosed();
        expect(text).toMatch(/"value":1.*text\/event-stream.*retry: 1000/s);
      },
    );
  });

  describe("a server-sent event stream", () => {
    /** Its heartbeat is too rare to reveal that the client has gone. */
    async function openStream(behind: string) {
      let stream: SseStream | undefined;
      const api = new Hono<ApiEnv>().get("/", (context) => {
        stream = new SseStream(context, { heartbeatMs: 3_600_000 });
        return stream.response;
      });
      const target = await listen(api);
      const client = (await dial(target)).send(get("/") + behind);
      await client.answer();
      await letServerRead();
      return { target, client, isOver: () => stream?.isOver };
    }

    it.each([
      ["no other request was sent", ""],
      ["another request is pipelined behind it", get("/other")],
    ])("ends when its client closes the connection: %s", async (_, behind) => {
      const { client, isOver } = await openStream(behind);
      expect(isOver()).toBe(false);
      client.socket.destroy();
      await until(isOver, "the stream has ended");
    });

    it("does not delay a shutdown when a request is pipelined after it", async () => {
      const { target, isOver } = await openStream(get("/other"));
      await target.close(3_600_000);
      expect(isOver()).toBe(true);
    });
  });
});
