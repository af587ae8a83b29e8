/** The fast lane responds like Node's server, and hands it every request that the lane does not support. */

import { EventEmitter, once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { FastLane } from "../../../src/api/http/fast-lane.ts";
import { type ApiServer, serveApi } from "../../../src/api/index.ts";
import { Prng } from "../../../src/base/index.ts";
import { Pool } from "../../fuzz/pool.ts";
import { mutateRequest, REQUESTS } from "../../fuzz/targets/requests.ts";
import { cases } from "../../support/cases.ts";
import { type Bench, INCREMENT, makeBench, RawConnection } from "../kits/kit.ts";

/** Node's server skips an empty line before a request (RFC 9112, section 2.2), and the lane has it do so. */
const BY_NODE = "\r\n";

let bench: Bench;
let server: ApiServer;
beforeEach(async () => {
  bench = makeBench();
  server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
});
afterEach(() => server.close(0));

const LAST = "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

/** It varies with that of the id of a request, which the body of a refusal has. */
const LENGTH = /(?<=^content-length: )\d+/i;
/** Of a request that brought none. */
const MADE_ID = /(?<=x-request-id: |"instance":")[0-9a-f]{8}-[0-9a-z]+/i;

/** All that is answered to `input`, and then to a last request that ends the connection. */
async function conversation(port: number, input: Uint8Array): Promise<readonly string[]> {
  const socket = connect(port, "127.0.0.1");
  const chunks: Buffer[] = [];
  socket.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", () => undefined);
  const closed = once(socket, "close");
  const heard = Promise.race([once(socket, "data"), closed]);
  socket.write(input);
  // What is no whole request gets no answer before it is one. A head may be refused after the lane's wait for its body.
  const mayBeHead = Buffer.from(input).toString("latin1").endsWith("\r\n\r\n");
  await Promise.race([heard, sleep(mayBeHead ? 500 : 30)]);
  socket.end(LAST);
  await Promise.race([closed, sleep(300)]);
  socket.destroy();
  // In which order headers come means nothing.
  const lines = Buffer.concat(chunks).toString("latin1").split("\r\n").sort();
  return lines
    .filter((line) => !/^date: /i.test(line))
    .map((line) =>
      line
        .replace(MADE_ID, "ID")
        .replace(LENGTH, "N")
        .replace(/^[\w-]+: /, (name) => name.toLowerCase()),
    );
}

describe("a response of the HTTP fast lane", () => {
  it("equals the response of Node's HTTP server for fuzzed requests", { timeout: 120_000 }, async () => {
    const prng = new Prng(20_261_224);
    // All others are for Node's server anyway.
    const requests = REQUESTS.filter((request) => request.includes(" /v1/counters/"));
    const pool = new Pool(requests, mutateRequest);
    const inputs = [...requests, ...Array.from({ length: cases(600) }, () => pool.draw(prng))];
    const others = makeBench();
    const nodes = await serveApi(others.api, { host: "127.0.0.1", port: 0 });
    for (const input of inputs) {
      const given = await conversation(server.port, input);
      const expected = await conversation(nodes.port, Buffer.concat([Buffer.from(BY_NODE), input]));
      expect(given, input.toString("latin1")).toEqual(expected);
      expect([bench.service.index, bench.service.digest]).toEqual([
        others.service.index,
        others.service.digest,
      ]);
    }
    await nodes.close(0);
  });
});

const HEAD = `POST ${INCREMENT} HTTP/1.1\r\nHost: localhost\r\n`;
const BEFORE_BODY = `${HEAD}Content-Type: application/json\r\nContent-Length: 8\r\n\r\n`;
const WHOLE = `${HEAD}\r\n`;

/** A connection to a lane, without a network. */
function laneWith(serve: (request: IncomingMessage, answer: ServerResponse) => void) {
  const calls: unknown[] = [];
  const state = { calls, writableNeedDrain: false, destroyed: false, setTimeout: () => undefined };
  const socket = Object.assign(new EventEmitter(), state);
  for (const name of ["write", "pause", "resume", "unshift", "end", "destroy", "destroySoon"]) {
    const call = (what?: string | Buffer) => calls.push(what === undefined ? name : [name, String(what)]);
    Object.assign(socket, { [name]: call });
  }
  const toNode = () => calls.push("to Node");
  const onSilence = () => calls.push("silence");
  const lane = new FastLane({ serve, toNode, onSilence, silenceMs: 10, idleMs: 65_000 });
  lane.take(socket as unknown as Socket);
  return { socket, lane, say: (text: string) => socket.emit("data", Buffer.from(text)) };
}

/** Answers at once. */
const AT_ONCE = (_: unknown, answer: ServerResponse) => {
  answer.writeHead(200, {});
  answer.end("é");
};

describe("the HTTP fast lane (a minimal parser in front of Node's HTTP server)", () => {
  it.each([
    [
      "a request with a JSON body",
      `${HEAD}Content-Type: application/json\r\nContent-Length: 8\r\n\r\n{"by":5}`,
    ],
    ["a request with a token", `${HEAD}Authorization: Bearer abc\r\n\r\n`],
    [
      "a stale read of a counter",
      "GET /v1/counters/a%2Fb?consistency=stale HTTP/1.1\r\nhost: [::1]:4000\r\n\r\n",
    ],
    [
      "a gateway's limit check",
      "GET /v1/policies/api/gate?header=X-Real-IP&cost=2 HTTP/1.1\r\nHost: localhost\r\n\r\n",
    ],
    ["a request to /v1/calls", "POST /v1/calls HTTP/1.1\r\nHost: localhost\r\n\r\n"],
    ["a request to /v1/cluster", "GET /v1/cluster HTTP/1.1\r\nHost: localhost\r\n\r\n"],
    ["a request with Connection: keep-alive", `${HEAD}connection: Keep-Alive\r\n\r\n`],
  ])("serves %s itself, without a handover to Node's server", (_, request) => {
    const { socket, say } = laneWith(AT_ONCE);
    say(request);
    say(request);
    const answer = expect.stringMatching(
      /^HTTP\/1\.1 200 OK\r\nContent-Length: 2\r\nDate: .{29}\r\nConnection: keep-alive\r\nKeep-Alive: timeout=65\r\n\r\né$/,
    );
    expect(socket.calls).toEqual([
      ["write", answer],
      ["write", answer],
    ]);
  });

  it.each([
    ["half of a request", HEAD],
    ["half of a body", `${HEAD}Content-Length: 8\r\n\r\n{"by"`],
    ["bytes beyond Content-Length", `${HEAD}Content-Length: 2\r\n\r\n{}{}`],
    ["two requests in one packet", WHOLE + WHOLE],
    ["a request with chunked encoding", `${HEAD}Transfer-Encoding: chunked\r\n\r\n`],
    ["Expect: 100-continue", `${HEAD}Expect: 100-continue\r\n\r\n`],
    ["an Upgrade header", `${HEAD}Connection: upgrade\r\nUpgrade: x\r\n\r\n`],
    ["Connection: close", `${HEAD}Connection: close\r\n\r\n`],
    ["two Content-Length headers", `${HEAD}Content-Length: 0\r\nContent-Length: 0\r\n\r\n`],
    ["a Content-Length with a sign", `${HEAD}Content-Length: +0\r\n\r\n`],
    ["a request without Host", "GET /v1/counters/a HTTP/1.1\r\n\r\n"],
    ["two Host headers", `${HEAD}host: y\r\n\r\n`],
    ["a folded header", `${HEAD}X-A: b\r\n c\r\n\r\n`],
    ["a lone line feed", `${HEAD}X-A: b\nTransfer-Encoding: chunked\r\n\r\n`],
    ["a space before the colon", `${HEAD}Content-Length : 8\r\n\r\n`],
    ["HTTP/1.0", `POST ${INCREMENT} HTTP/1.0\r\nHost: localhost\r\n\r\n`],
    ["a route that it does not serve", "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n"],
    ["a long header", `${HEAD}X-A: ${"b".repeat(9_000)}\r\n\r\n`],
  ])("hands the connection to Node's HTTP server permanently when it receives %s", (_, bytes) => {
    const { socket, say } = laneWith(AT_ONCE);
    say(bytes);
    say(WHOLE);
    expect(socket.calls).toEqual(["pause", ["unshift", bytes], "to Node", "resume"]);
  });

  it("serves a body that arrives after its headers, and does not close the connection as idle in between", () => {
    const bodies: string[] = [];
    const { socket, lane, say } = laneWith((request, answer) => {
      bodies.push(String(Reflect.get(request, "body")));
      AT_ONCE(request, answer);
    });
    for (const body of ['{"by":5}', '{"by":6}']) {
      say(BEFORE_BODY);
      lane.closeIdle();
      socket.emit("timeout");
      say(body);
    }
    expect(bodies).toEqual(['{"by":5}', '{"by":6}']);
    expect(socket.calls).toEqual(bodies.map(() => ["write", expect.stringContaining("200 OK")]));
  });

  it.each([
    ["only part of the body", '{"by"'],
    ["more bytes than Content-Length", '{"by":5}GET'],
  ])("hands a request to Node's HTTP server if the packet after its headers has %s", (_, rest) => {
    const { socket, say } = laneWith(AT_ONCE);
    say(BEFORE_BODY);
    say(rest);
    expect(socket.calls).toEqual(["pause", ["unshift", BEFORE_BODY + rest], "to Node", "resume"]);
  });

  it("hands a request to Node's server if its body does not follow the headers in time, and keeps it if the body does", () => {
    vi.useFakeTimers();
    const [prompt, late] = [laneWith(AT_ONCE), laneWith(AT_ONCE)];
    for (const { say } of [prompt, late]) say(BEFORE_BODY);
    prompt.say('{"by":5}');
    late.socket.on("data", (bytes) => late.socket.calls.push(String(bytes)));
    vi.runAllTimers().useRealTimers();
    expect(prompt.socket.calls).not.toContain("to Node");
    expect(late.socket.calls).toEqual(["to Node", "resume", BEFORE_BODY]);
  });

  it("parses the same headers from a request whether it is first on its connection or follows a similar request", () => {
    const lines = [
      "X-A: 1",
      "X-A: 12",
      "x-a: 1 ",
      "X-AB: 1",
      "X-B:",
      "X-A: 1\nx",
      "Expect: 1",
      "Host: localhost",
    ];
    const prng = new Prng(1);
    const draw = () =>
      `${HEAD}${Array.from({ length: prng.pick([0, 1, 2, 3]) }, () => `${prng.pick(lines)}\r\n`).join("")}\r\n`;
    const parse = (...requests: string[]) => {
      const seen: unknown[] = [];
      const { say } = laneWith(({ headers, rawHeaders }, answer) => {
        seen.push({ headers, rawHeaders });
        AT_ONCE(undefined, answer);
      });
      for (const request of requests) say(request);
      return seen;
    };
    for (let round = 0; round < cases(4_000); round++) {
      const [first, second] = [draw(), draw()];
      const alone = parse(first);
      if (alone.length > 0)
        expect(parse(first, second), first + second).toEqual([...alone, ...parse(second)]);
    }
  });

  it("responds to the request in progress before it hands the connection to Node's server because of a partial next request", () => {
    const answers: ServerResponse[] = [];
    const { socket, say } = laneWith((_, answer) => answers.push(answer));
    say(WHOLE);
    say(HEAD);
    expect(socket.calls).toEqual(["pause", ["unshift", HEAD]]);
    AT_ONCE(undefined, answers[0] as ServerResponse);
    const answered = ["write", expect.stringContaining("200 OK")];
    expect(socket.calls.slice(2)).toEqual([answered, "to Node", "resume"]);
  });

  it("responds to a client that has half-closed, and then ends the connection", () => {
    const answers: ServerResponse[] = [];
    const { socket, say } = laneWith((_, answer) => answers.push(answer));
    say(WHOLE);
    socket.emit("end");
    expect(socket.calls).toEqual([]);
    AT_ONCE(undefined, answers[0] as ServerResponse);
    expect(socket.calls).toEqual([["write", expect.stringContaining("200 OK")], "end"]);
  });

  it("pauses reading while the client does not read its responses", () => {
    const { socket, say } = laneWith(AT_ONCE);
    socket.writableNeedDrain = true;
    say(WHOLE);
    expect(socket.calls.slice(1)).toEqual(["pause"]);
    socket.emit("drain");
    expect(socket.calls.slice(1)).toEqual(["pause", "resume"]);
  });

  it("closes a connection that is idle after a response, but not a busy one, and reports a timeout if no request has arrived yet", () => {
    const answers: ServerResponse[] = [];
    const { socket, lane, say } = laneWith((_, answer) => answers.push(answer));
    // Its first request may be on its way.
    lane.closeIdle();
    socket.emit("timeout");
    expect(socket.calls).toEqual(["silence"]);
    say(WHOLE);
    socket.emit("timeout");
    lane.closeIdle();
    expect(socket.calls).toEqual(["silence"]);
    AT_ONCE(undefined, answers[0] as ServerResponse);
    socket.emit("timeout");
    lane.closeIdle();
    expect(socket.calls.slice(2)).toEqual(["destroy", "destroy"]);
  });

  it("emits close on the pending response when the client disconnects", async () => {
    const gone: string[] = [];
    const { socket, lane, say } = laneWith((_, answer) => {
      answer.on("close", () => gone.push("gone"));
    });
    say(WHOLE);
    socket.emit("close");
    lane.closeAll();
    expect([gone, socket.calls]).toEqual([["gone"], []]);
  });

  it("hands an invalid header of 8,000 spaces to Node's server without hanging in regex backtracking", () => {
    // An expression that backtracks over the spaces needs ten minutes for these requests.
    const request = `${HEAD}X-A:${" ".repeat(8_000)}\x01\r\n\r\n`;
    for (let round = 0; round < 10_000; round++) {
      const { socket, say } = laneWith(AT_ONCE);
      say(request);
      expect(socket.calls).toContain("to Node");
    }
  });

  it("throws on a response header that contains CRLF, to prevent response splitting", () => {
    const { say } = laneWith((_, answer) => {
      answer.writeHead(200, { Location: "x\r\nSet-Cookie: y" });
      answer.end();
    });
    expect(() => say(WHOLE)).toThrow(/invalid character/i);
  });
});

describe("a connection on the HTTP fast lane", () => {
  /** Holds the writes that come, until each is let go. */
  function holdWrites(): (() => void)[] {
    const held: (() => void)[] = [];
    const write = bench.service.write.bind(bench.service);
    bench.service.write = async (command) => {
      await new Promise<void>((resolve) => held.push(resolve));
      return await write(command);
    };
    return held;
  }

  it("gets the fast result of a multi-call request (/v1/calls) before the slow one, and is then usable for the next request", async () => {
    const held = holdWrites();
    const body = JSON.stringify({ calls: [{ path: INCREMENT }, { path: "/v1/é" }] });
    const socket = connect(server.port, "127.0.0.1");
    let received = "";
    socket.setEncoding("latin1").on("data", (text) => {
      received += text;
    });
    socket.write(
      `POST /v1/calls HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
    );
    await expect.poll(() => received.includes('{"call":1,"status":404')).toBe(true);
    held.shift()?.();
    await expect.poll(() => received.endsWith("\r\n0\r\n\r\n")).toBe(true);
    const [head, ...chunks] = received.split(/\r\n\r\n(?=.)|(?<=\n)\r\n/).map((part) => part.split("\r\n"));
    expect(head).toContain("Transfer-Encoding: chunked");
    for (const [size = "", data = ""] of chunks) expect(Number.parseInt(size || "0", 16)).toBe(data.length);
    expect(JSON.parse(chunks.map(([, data]) => data).join(""))).toMatchObject({
      results: [{ call: 1 }, { call: 0, status: 200 }],
    });
    socket.write("GET /v1/counters/hits HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await expect.poll(() => received.endsWith("}") && received.includes("Content-Length")).toBe(true);
    socket.destroy();
  });

  it("has each increment applied, whether its body arrives 5 ms or 250 ms after the headers", async () => {
    const client = new RawConnection(server.port);
    for (const delayMs of [5, 5, 250, 5]) {
      client.send(BEFORE_BODY);
      await sleep(delayMs);
      expect((await client.send('{"by":5}').answer()).status).toBe(200);
    }
    expect(bench.service.counter("hits")?.value).toBe(20n);
  });

  it.each([
    ["json", 400],
    ["xml", 415],
  ])(
    "that the client closes before its announced %s body gets the same error status as from Node's server",
    async (type, status) => {
      for (const prefix of [BY_NODE, ""]) {
        const client = new RawConnection(server.port);
        client.socket.end(prefix + BEFORE_BODY.replace("json", type));
        expect((await client.answer()).status).toBe(status);
        await client.untilClosed();
      }
    },
  );

  it("has a request applied that the client sends just before it half-closes", async () => {
    const held = holdWrites();
    const client = new RawConnection(server.port).send(WHOLE);
    await expect.poll(() => held.length).toBe(1);
    client.socket.end(WHOLE);
    // By then the end has arrived.
    await sleep(50);
    held[0]?.();
    expect((await client.answer()).status).toBe(200);
    await expect.poll(() => held.length).toBe(2);
    held[1]?.();
    await client.untilClosed();
    expect(bench.service.counter("hits")?.value).toBe(2n);
  });

  it("gets an answer to each request that was on its way when the server began to close", async () => {
    const held = holdWrites();
    const client = new RawConnection(server.port).send(WHOLE);
    const silent = new RawConnection(server.port);
    await expect.poll(() => held.length).toBe(1);
    client.send(WHOLE);
    await sleep(50);
    const closed = server.close(60_000);
    await sleep(50);
    silent.send(WHOLE);
    await expect.poll(() => held.length).toBe(2);
    for (const connection of ["keep-alive", "close"]) {
      for (const go of held.splice(0)) go();
      const { status, head } = await client.answer();
      expect([status, /^connection: (.*?)\r?$/im.exec(head)?.[1]]).toEqual([200, connection]);
      if (connection === "keep-alive") await expect.poll(() => held.length).toBe(1);
    }
    expect((await silent.answer()).status).toBe(200);
    await closed;
    expect(bench.service.counter("hits")?.value).toBe(3n);
  });
});
