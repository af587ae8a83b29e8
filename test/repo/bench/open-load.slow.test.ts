import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { DIGITS_MARK, openLoad } from "../../../bench/load/open-load.ts";
import { requires } from "../../support/capability.ts";

const LOAD = { rate: 200, seconds: 0.05 };
const TEN_CALLS = { loads: [LOAD], timeoutSeconds: 3_600 };
const NONE = { served: 0, refused: 0, timedOut: 0, failed: 0, unsent: 0 };
const OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
const UNAVAILABLE = "HTTP/1.1 503 Service Unavailable\r\n";
const REPLIES = [
  ["an HTTP 200", "served", OK, 0],
  [
    "a chunked HTTP 503 for overload",
    "refused",
    `${UNAVAILABLE}\r\n15\r\n{"code":"OVERLOADED"}\r\n0\r\n\r\n`,
    0,
  ],
  ["an HTTP 503 with another code", "failed", `${UNAVAILABLE}Content-Length: 12\r\n\r\n{"code":"X"}`, 0],
  ["the replies to INCR and WAITAOF", "served", ":12\r\n*2\r\n:1\r\n:1\r\n", 4],
  ["an error of WAITAOF", "failed", ":12\r\n-ERR no\r\n", 4],
  ["a Redis OVERLOADED error", "refused", "-OVERLOADED retry\r\n", 1],
  ["the Redis error for too many clients", "refused", "-ERR max number of clients reached\r\n", 4],
] as const;

async function serve(respond: (socket: Socket, request: string) => void, replyLines = 0) {
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on("error", () => undefined).on("data", (request) => respond(socket, String(request)));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, request: `key ${DIGITS_MARK}`, replyLines };
}

async function countConnections(reply: string, lines: number) {
  const sockets = new Set<Socket>();
  const target = await serve((socket) => {
    sockets.add(socket);
    socket.write(reply);
  }, lines);
  await openLoad(target, TEN_CALLS);
  return sockets.size;
}

describe("the open-loop generator", () => {
  beforeEach((context) => requires(context, "compiler"));

  it.each(REPLIES)("counts %s as %s", async (_, outcome, reply, lines) => {
    const target = await serve(
      (socket) => socket.write(reply.slice(0, 5), () => socket.write(reply.slice(5))),
      lines,
    );
    expect(await openLoad(target, TEN_CALLS)).toMatchObject([{ ...NONE, [outcome]: 10 }]);
  });

  it.each(REPLIES)(
    "fails a call whose connection closes before the last byte of %s",
    async (_name, _outcome, reply, lines) => {
      const target = await serve((socket) => socket.end(reply.slice(0, -1)), lines);
      const [step] = await openLoad(target, TEN_CALLS);
      expect(step).toEqual({ ...NONE, failed: 10, lagMs: expect.any(Number) });
    },
  );

  it("keeps its schedule while earlier calls wait, and counts each call at the rate that scheduled it", async () => {
    const waiting = new Map<Socket, string>();
    const target = await serve((socket, request) => {
      if (waiting.set(socket, request).size === 30) for (const one of waiting.keys()) one.write(OK);
    });
    const steps = await openLoad(target, { ...TEN_CALLS, loads: [LOAD, { ...LOAD, rate: 400 }] });
    expect(steps).toMatchObject([{ served: 10 }, { served: 20 }]);
    expect(steps[0]?.p50).toBeGreaterThan(50);
    for (const request of waiting.values()) expect(request).toMatch(/^key \d{3}$/);
    expect(new Set(waiting.values()).size).toBeGreaterThan(20);
  });

  it("reuses a connection after its response", async () => {
    // On a busy machine, all calls of one run may start before the first response.
    await expect.poll(() => countConnections(OK, 0)).toBeLessThan(10);
  });

  it.each([
    ["Connection: close", OK.replace("\r\n", "\r\nConnection: close\r\n"), 0],
    ["an error in a Redis pipeline", "-OVERLOADED retry\r\n", 4],
    ["the Redis error for too many clients", "-ERR max number of clients reached\r\n", 1],
  ])("opens a new connection after %s", async (_, reply, lines) => {
    expect(await countConnections(reply, lines)).toBe(10);
  });

  it("does not blame the server for calls beyond its own limit of connections", async () => {
    const target = await serve(() => undefined);
    const steps = await openLoad(target, { ...TEN_CALLS, timeoutSeconds: 0.1, connectionsMax: 3 });
    expect(steps).toMatchObject([{ ...NONE, timedOut: 3, unsent: 7 }]);
  });
});
