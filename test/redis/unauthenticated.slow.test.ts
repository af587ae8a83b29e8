/** Connections to a cluster where anonymous clients have no permissions. */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectSecurely } from "node:tls";
import { describe, expect, it, onTestFinished } from "vitest";
import { encode } from "../../chaos/workload/redis-connection.ts";
import { COMMANDS } from "../../src/redis/commands.ts";
import { requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import { startRedis } from "./redis-server.ts";
import { exchange, GENEROUS_RATE_LIMIT, serveRestricted, setSetting } from "./restricted.ts";

const NOAUTH = "-NOAUTH Authentication required.\r\n";
const MGET = ["MGET", ..."abcdefghij"];

const CONVERSATIONS: readonly string[] = [
  "PING\r\nCOMMAND\r\nINFO\r\nFOO a\r\nGET\r\nCLIENT SETNAME a\r\nSUBSCRIBE a\r\nRESET\r\nQUIT\r\nPING\r\n",
  "HELLO\r\nHELLO 3\r\nHELLO 4\r\nHELLO 3 SETNAME a\r\nHELLO 3 AUTH default wrong\r\nAUTH writer\r\nGET a\r\n",
  "WATCH a\r\nMULTI\r\nINCR a\r\nEXEC\r\nDISCARD\r\n",
  "AUTH wrong\r\nPING\r\nAUTH writer\r\nAUTH wrong\r\nPING\r\nRESET\r\nPING\r\n",
  encode(MGET.slice(0, 10)) + encode(MGET),
  `${encode(["ECHO", "x".repeat(16_384)])}*2\r\n$4\r\nECHO\r\n$16385\r\n`,
  `AUTH writer\r\n${encode(MGET)}${encode(["ECHO", "x".repeat(16_385)])}RESET\r\n*11\r\n`,
];

describe.each([
  ["without a rate limit", {}],
  ["with a rate limit", { rateLimit: GENEROUS_RATE_LIMIT }],
])("a port that requires authentication, %s", (_, options) => {
  it("gives the same replies as Redis with requirepass to commands before AUTH, after AUTH and after a wrong password", async (context) => {
    requires(context, "redis-server");
    const directory = mkdtempSync(join(tmpdir(), "raftally-"));
    const redis = await startRedis(directory, ["--requirepass", "writer"]);
    onTestFinished(() => {
      redis.stop();
      rmSync(directory, { recursive: true, force: true });
    });
    const { server } = await serveRestricted(options);
    // Later versions of Redis changed the wording of this error.
    const said = async (port: number, text: string): Promise<string> =>
      (await exchange(port, text)).replaceAll("HELLO <proto> AUTH", "HELLO AUTH");
    for (const text of CONVERSATIONS)
      expect(await said(server.port, text)).toBe(await said(redis.port, text));
  });

  it("accepts a large request that is pipelined behind AUTH or HELLO AUTH", async () => {
    const { server } = await serveRestricted(options);
    for (const first of ["AUTH writer", "HELLO 2 AUTH default writer"])
      expect(await exchange(server.port, `${first}\r\n${encode(MGET)}`)).toContain("*10\r\n$-1\r\n");
  });
});

it("refuses every command but AUTH, HELLO, RESET and QUIT with NOAUTH before authentication", async () => {
  const { connect } = await serveRestricted();
  const client = connect();
  for (const { name, arity } of Object.values(COMMANDS).flat()) {
    if (["auth", "hello", "reset", "quit"].includes(name)) continue;
    const reply = await client.ask(name, ...Array.from({ length: Math.abs(arity) - 1 }, () => "1"));
    expect(reply, name).toContain("NOAUTH Authentication required.");
  }
});

it("serves anonymous clients while they have any permission, and replies NOAUTH once it is withdrawn", async () => {
  const { service, server, connect } = await serveRestricted({ anonymous: { read: [""] } });
  expect(await connect().ask("PING")).toBe("+PONG\r\n");
  expect(await exchange(server.port, encode(MGET))).toMatch(/^\*10\r\n/);
  const client = connect();
  await setSetting(service, "access", { may: {} });
  await until(async () => (await client.ask("PING")) === NOAUTH, "the permission is withdrawn");
});

it("discards a transaction whose token is revoked before EXEC", async () => {
  const { service, connect } = await serveRestricted();
  const client = connect();
  for (const request of [["AUTH", "writer"], ["MULTI"], ["INCR", "a"]]) await client.ask(...request);
  await setSetting(service, "token:writer", undefined);
  await until(async () => (await client.ask("PING")) === NOAUTH, "the token is refused");
  expect(await client.ask("EXEC")).toMatch(/^-EXECABORT /);
  expect(await client.ask("AUTH", "reader")).toBe("+OK\r\n");
  expect(await client.ask("GET", "a")).toBe("$-1\r\n");
});

describe("the timeout for unauthenticated connections", () => {
  const authority = new Authority();
  const tls = { certificate: { ...authority.issue(), expiresMs: 0 }, only: false };
  const authTimeoutMs = 1_000;

  describe.each([
    ["without TLS", {}],
    ["with TLS", { tls }],
  ])("on a port %s", (_, options) => {
    it("closes connections that stay silent, keep failing AUTH or were RESET, and keeps authenticated connections", async () => {
      const { connect } = await serveRestricted({ authTimeoutMs, ...options });
      const [authenticated, reset] = [connect(), connect()];
      for (const client of [authenticated, reset]) await client.ask("AUTH", "writer");
      await reset.ask("RESET");
      const [silent, busy] = [connect(), connect()];
      await until(async () => (await busy.ask("AUTH", "wrong")) === "", "the busy client is disconnected");
      await until(() => silent.socket.closed && reset.socket.closed, "the idle clients are disconnected");
      expect(await authenticated.ask("INCR", "a")).toBe(":1\r\n");
    });
  });

  it("closes a connection that stays silent after its TLS handshake", async () => {
    const { server } = await serveRestricted({ authTimeoutMs, tls });
    const socket = connectSecurely({ port: server.port, host: "localhost", ca: authority.cert });
    await once(socket, "secureConnect");
    socket.resume();
    await until(() => socket.closed, "the client is disconnected");
  });

  it("does not close a silent connection if anonymous clients have any permission", async () => {
    const open = await serveRestricted({ authTimeoutMs: 1, tls, anonymous: { read: ["a"] } });
    const silent = open.connect();
    // A longer timeout on another port shows that the short one has passed.
    const witness = (await serveRestricted({ authTimeoutMs: 300 })).connect();
    await until(() => witness.socket.closed, "the other client is disconnected");
    expect(await silent.ask("PING")).toBe("+PONG\r\n");
  });
});

describe("a transaction without writes", () => {
  it.each([
    ["no token", "", {}],
    ["no token, where anonymous clients may read other keys", "", { read: ["b"] }],
    ["no token, where anonymous clients may read", "", { read: [""] }],
    ["a token that may only read", "AUTH reader\r\n", {}],
  ])("adds no log entry for a client with %s", async (_, auth, anonymous) => {
    const { service, server } = await serveRestricted({ anonymous });
    const lastIndex = async (): Promise<unknown> => {
      const result = await service.read({ kind: "get", key: "a" }, "linearizable");
      return result.kind === "answer" ? result.index : expect.fail(result.detail);
    };
    const before = await lastIndex();
    await exchange(server.port, `${auth}WATCH a\r\nMULTI\r\nEXEC\r\nWATCH a\r\nMULTI\r\nGET a\r\nEXEC\r\n`);
    expect(await lastIndex()).toBe(before);
  });

  it("returns the values that it reads, and is aborted if a watched counter has changed", async () => {
    const { connect } = await serveRestricted();
    const [reader, writer] = [connect(), connect()];
    await reader.ask("AUTH", "reader");
    await writer.ask("AUTH", "writer");
    await writer.ask("SET", "b", "7", "EX", "1000");
    const transact = async (): Promise<string> => {
      for (const request of [["MULTI"], ["GET", "b"], ["TTL", "b"]]) await reader.ask(...request);
      return await reader.ask("EXEC");
    };
    await reader.ask("WATCH", "a", "b");
    expect(await transact()).toMatch(/^\*2\r\n\$1\r\n7\r\n:(?:1000|9\d\d)\r\n$/);
    await reader.ask("WATCH", "a", "b");
    await writer.ask("INCR", "a");
    expect(await transact()).toBe("*-1\r\n");
  });
});
