/** One port for http and https. */

import { once } from "node:events";
import { Agent, get as getSecure, request } from "node:https";
import { connect } from "node:net";
import { connect as connectSecurely, type TLSSocket } from "node:tls";
import { describe, expect, it, onTestFinished } from "vitest";
import { type ApiServer, type ServeOptions, serveApi } from "../../../src/api/index.ts";
import { Authority, type CertificateWishes } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";
import { type Bench, INCREMENT, makeBench, message, RawConnection } from "../kits/kit.ts";

const AUTHORITY = new Authority();
const DAY_MS = 86_400_000;

const issued = (wishes?: CertificateWishes) => ({
  ...AUTHORITY.issue(wishes),
  expiresMs: Date.now() + DAY_MS,
});

interface Served extends Bench {
  readonly server: ApiServer;
  readonly port: number;
}

async function serve(options: Partial<ServeOptions> = {}, only = false): Promise<Served> {
  const bench = makeBench();
  const tls = { certificate: issued(), only };
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0, tls, ...options });
  onTestFinished(() => server.close(0));
  return { ...bench, server, port: server.port };
}

interface Got {
  readonly status: number | undefined;
  readonly text: string;
  readonly location: string | undefined;
}

/** By https, with a connection of its own. */
function ask(port: number, path: string, body?: string): Promise<Got> {
  return new Promise((resolve, reject) => {
    const headers = body === undefined ? {} : { "Content-Type": "application/json" };
    const options = { host: "localhost", port, path, ca: AUTHORITY.cert, agent: false, headers } as const;
    const asked = request({ ...options, method: body === undefined ? "GET" : "POST" }, (response) => {
      let text = "";
      response.on("data", (chunk: Buffer) => {
        text += chunk.toString();
      });
      response.on("end", () =>
        resolve({ status: response.statusCode, text, location: response.headers.location }),
      );
    });
    asked.on("error", reject);
    asked.end(body);
  });
}

async function secured(port: number): Promise<TLSSocket> {
  const socket = connectSecurely({ port, host: "localhost", ca: AUTHORITY.cert });
  socket.on("error", () => undefined);
  onTestFinished(() => void socket.destroy());
  await once(socket, "secureConnect");
  return socket;
}

describe("a server with a certificate", () => {
  it("answers http and https on one port", async () => {
    const { port } = await serve();
    expect(await ask(port, INCREMENT, '{"by":2}')).toMatchObject({ status: 200 });
    const plain = await fetch(`http://127.0.0.1:${port}${INCREMENT}`, { method: "POST" });
    expect(await plain.json()).toMatchObject({ value: 3 });
    expect((await ask(port, "/")).text).toContain(`https://localhost:${port}/v1/counters`);
  });

  it("accepts a large batch over https and http, and a plain request that arrives byte by byte", async () => {
    const { port } = await serve();
    const operations = Array.from({ length: 900 }, (_, at) => ({ key: `${at}`.padStart(500, "k") }));
    const body = JSON.stringify({ operations });
    expect(await ask(port, "/v1/batch", body)).toMatchObject({ status: 200 });
    const headers = { "Content-Type": "application/json" };
    expect((await fetch(`http://127.0.0.1:${port}/v1/batch`, { method: "POST", headers, body })).status).toBe(
      200,
    );
    const raw = new RawConnection(port);
    onTestFinished(() => void raw.socket.destroy());
    for (const letter of `POST ${INCREMENT} HTTP/1.1\r\nHost: localhost\r\n\r\n`) {
      raw.send(letter);
      await new Promise(setImmediate);
    }
    expect((await raw.answer()).status).toBe(200);
    const twice = `GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(2);
    raw.send(twice);
    expect([(await raw.answer()).status, (await raw.answer()).status]).toEqual([200, 200]);
  });

  it("uses a renewed certificate for new connections, and keeps the open ones", async () => {
    const { port, server } = await serve();
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ca: AUTHORITY.cert });
    onTestFinished(() => agent.destroy());
    const serials: string[] = [];
    const live = (used: Agent | false) =>
      new Promise<void>((resolve, reject) => {
        const options = { host: "localhost", port, path: "/livez", ca: AUTHORITY.cert, agent: used };
        getSecure(options, (response) => {
          serials.push((response.socket as TLSSocket).getPeerCertificate().serialNumber);
          response.resume().on("end", resolve);
        }).on("error", reject);
      });
    await live(agent);
    server.renew(issued());
    await live(agent);
    await live(false);
    expect(serials[1]).toBe(serials[0]);
    expect(serials[2]).not.toBe(serials[0]);
  });

  it("cuts clients off that stay silent, or do not finish their handshake", async () => {
    const { port } = await serve({ limits: { headersTimeout: 150, connectionsCheckingInterval: 10 } });
    const closed = [Buffer.alloc(0), Buffer.from([0x16]), Buffer.from("1603010200", "hex")].map(
      async (bytes) => {
        const socket = connect(port, "127.0.0.1");
        socket.on("error", () => undefined);
        socket.write(bytes);
        socket.resume();
        // It goes on with single bytes.
        await until(() => {
          socket.write(bytes.subarray(0, 1));
          return socket.destroyed;
        }, "it was cut off");
      },
    );
    await Promise.all(closed);
    const socket = await secured(port);
    socket.write("GET /livez HTTP/1.1\r\nHo");
    await once(socket.resume(), "close");
  });

  it("keeps serving after clients disconnect during the handshake or the request", async () => {
    const { port } = await serve();
    for (const bytes of ["", "\x16", "\x16\x03\x01\x00\x05hello", "GET /"]) {
      const socket = connect(port, "127.0.0.1");
      await once(socket, "connect");
      socket.write(Buffer.from(bytes, "latin1"));
      socket.resetAndDestroy();
      const other = connect(port, "127.0.0.1");
      other.end(Buffer.from(bytes, "latin1"));
      await once(other.resume(), "close");
    }
    expect((await ask(port, "/livez")).status).toBe(200);
  });

  it("shuts down at once despite silent, handshaking and idle connections", async () => {
    const { port, server } = await serve();
    const silent = connect(port, "127.0.0.1");
    const begun = connect(port, "127.0.0.1");
    begun.write(Buffer.from([0x16]));
    await Promise.all([once(silent, "connect"), once(begun, "connect")]);
    const idle = await secured(port);
    idle.write("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await once(idle, "data");
    const closed = [silent, begun, idle].map((socket) => once(socket.resume(), "close"));
    await server.close(60_000);
    await Promise.all(closed);
  });

  it("delivers a counter's change to a /v1/watch event stream over https", async () => {
    const { port, service } = await serve();
    const socket = await secured(port);
    let text = "";
    socket.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    socket.write("GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await until(() => text.includes("event: open"), "the stream began");
    await ask(port, INCREMENT, "{}");
    await until(() => text.includes('"key":"hits"'), "the change was told");
    expect(service.index).toBeGreaterThan(0);
  });

  it("redirects http to https with --tls-only, except for health checks", async () => {
    const { port } = await serve({}, true);
    const options = { method: "POST", redirect: "manual" } as const;
    const plain = await fetch(`http://127.0.0.1:${port}${INCREMENT}?a=b`, options);
    expect(plain.headers.get("location")).toBe(`https://127.0.0.1:${port}${INCREMENT}?a=b`);
    expect(await plain.json()).toMatchObject({
      status: 307,
      detail: message("only https"),
    });
    expect((await fetch(`http://127.0.0.1:${port}/livez`)).status).toBe(200);
    expect((await fetch(`http://127.0.0.1:${port}/readyz?leader`)).status).toBe(200);
    expect((await ask(port, INCREMENT, "{}")).status).toBe(200);
  });

  it("refuses a plain request with a token instead of redirecting it under --tls-only", async () => {
    const { port, service } = await serve({}, true);
    const options = { method: "POST", headers: { Authorization: "Bearer a" }, redirect: "manual" } as const;
    const plain = await fetch(`http://127.0.0.1:${port}${INCREMENT}`, options);
    expect([plain.status, plain.headers.get("location"), service.index]).toEqual([400, null, 0]);
    expect(await plain.json()).toMatchObject({ code: "MALFORMED_REQUEST", detail: message("only https") });
  });

  it("responds to a gateway's plain-http check with 500 instead of a redirect under --tls-only", async () => {
    const { port } = await serve({}, true);
    const options = { headers: { "Raftally-Token": "none" }, redirect: "manual" } as const;
    const plain = await fetch(`http://127.0.0.1:${port}/v1/policies/api/gate?header=X-Real-IP`, options);
    expect([plain.status, plain.headers.get("location")]).toEqual([500, null]);
    expect(await plain.json()).toMatchObject({ code: "GATEWAY_MISCONFIGURED" });
  });
});

describe("a follower with a certificate", () => {
  async function following(url: string, leader?: Served): Promise<Served> {
    const follower = await serve();
    follower.service.follow(url, leader?.service);
    return follower;
  }

  it("redirects a write to the leader's https URL if it came over https, and to the leader's http URL if it came over http", async () => {
    const secure = await following("https://localhost:1");
    expect(await ask(secure.port, INCREMENT, "{}")).toMatchObject({
      status: 307,
      location: `https://localhost:1${INCREMENT}`,
    });
    const plain = await following("http://localhost:1");
    const options = { method: "POST", redirect: "manual" } as const;
    const answer = await fetch(`http://127.0.0.1:${plain.port}${INCREMENT}`, options);
    expect(answer.headers.get("location")).toBe(`http://localhost:1${INCREMENT}`);
  });

  it("forwards an https write to a leader with an http URL, instead of redirecting it", async () => {
    const leader = await serve();
    const follower = await following(`http://127.0.0.1:${leader.port}`, leader);
    expect(await ask(follower.port, INCREMENT, "{}")).toMatchObject({ status: 200 });
    expect(leader.service.index).toBeGreaterThan(0);
  });
});
