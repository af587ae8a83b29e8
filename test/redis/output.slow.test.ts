/** A client cannot make a node hold more than a few megabytes of replies. */

import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import { Authenticator, hashOfToken } from "../../src/node/access/index.ts";
import { Shedding } from "../../src/node/connections/index.ts";
import { CallerTurns } from "../../src/node/service/index.ts";
import { findCommand } from "../../src/redis/commands.ts";
import { Connection } from "../../src/redis/connection.ts";
import { Identity } from "../../src/redis/identity.ts";
import { Keyspace } from "../../src/redis/keyspace.ts";
import { Leadership } from "../../src/redis/leadership.ts";
import { Runner } from "../../src/redis/runner.ts";
import { ScriptRunner } from "../../src/redis/script-runner.ts";
import { ScriptTexts } from "../../src/redis/script-texts.ts";
import { Sentinel } from "../../src/redis/sentinel.ts";
import { Session } from "../../src/redis/session.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { until } from "../support/until.ts";
import { exchange, serveRestricted, setSetting } from "./restricted.ts";

const MEGABYTE = 1_048_576;

/** A connection whose client reads nothing. A stream stands in for the socket, so no kernel buffer takes any output. */
function connectDeaf(service: MemoryService, isCharged: boolean, info = async (): Promise<string> => "") {
  const stream = new Duplex({ read: () => undefined, write: () => undefined });
  const socket = Object.assign(stream, { setTimeout: () => undefined });
  onTestFinished(() => void socket.destroy());
  const identity = new Identity(new Authenticator(service, []), "127.0.0.1");
  const runner = new Runner(
    {
      service,
      turns: new CallerTurns(() => undefined),
      leadership: new Leadership(service),
    },
    identity,
  );
  const session = new Session({
    id: 1,
    findCommand,
    identity,
    runner,
    scripts: new ScriptRunner(new ScriptTexts(service), runner, () => undefined),
    keyspace: new Keyspace(service),
    sentinel: new Sentinel(service, () => undefined),
    onSubscribe: () => undefined,
    info,
  });
  const planned = { commands: 0 };
  new Connection(socket as unknown as Socket, {
    ...{
      session,
      runner,
      throttle: { applies: isCharged, admit: async (requests) => requests.map(() => undefined) },
    },
    shedding: new Shedding(() => true),
    scriptShedding: new Shedding(() => true),
    onErrorReply: () => undefined,
    count: () => planned.commands++,
    onError: (error) => expect.fail(String(error)),
  });
  return { socket, planned };
}

describe.each([
  ["without a rate limit", false],
  ["with a rate limit", true],
])("%s, a client that never reads its replies", (_, isCharged) => {
  const transaction = `MULTI\r\n${"COMMAND\r\n".repeat(100)}INCR a\r\nEXEC\r\n`;
  it.each([
    ["thousands of COMMAND requests, each with a 4 kB reply", "COMMAND\r\n".repeat(7_000)],
    ["transactions of 100 COMMAND requests each", transaction.repeat(70)],
    ["transactions with WATCH and 100 COMMAND requests each", `WATCH b\r\n${transaction}`.repeat(70)],
  ])("is paused with under 3 MB of buffered replies when it pipelines %s", async (_, chunk) => {
    const { socket, planned } = connectDeaf(new MemoryService(), isCharged);
    for (let at = 0; at < 3; at++) socket.push(chunk);
    await until(() => socket.isPaused() && socket.writableLength >= MEGABYTE, "the replies pile up");
    expect(socket.writableLength).toBeLessThan(3 * MEGABYTE);
    // The reply to COMMAND has 4 kB.
    expect(planned.commands).toBeLessThan(1_000);
  });

  it("has at most 200 kB of replies buffered while it is unauthenticated", async () => {
    const service = new MemoryService();
    await setSetting(service, "access", { may: {} });
    const { socket } = connectDeaf(service, isCharged);
    for (let at = 0; at < 3; at++) socket.push("a\n".repeat(32_000));
    await until(() => socket.isPaused() && socket.writableLength > 0, "the replies pile up");
    expect(socket.writableLength).toBeLessThan(200_000);
  });

  it("is paused before it has queued 40 MB of large requests behind a command that hangs", async () => {
    const { socket } = connectDeaf(new MemoryService(), isCharged, () => new Promise(() => undefined));
    const request = Buffer.from(`*2\r\n$4\r\nINFO\r\n$65000\r\n${"x".repeat(65_000)}\r\n`);
    for (let sent = 0; sent < 40 * MEGABYTE && !socket.isPaused(); sent += request.length) {
      socket.push(request);
      await nextTurn();
    }
    expect(socket.isPaused()).toBe(true);
  });
});

it("sends all replies in order when a pipeline's output is too large for one write", async () => {
  const { server } = await serveRestricted();
  const one = await exchange(server.port, "AUTH writer\r\nCOMMAND\r\n");
  const replies = await exchange(server.port, `AUTH writer\r\n${"COMMAND\r\nINCR a\r\n".repeat(1_000)}`);
  const counts = Array.from({ length: 1_000 }, (_, at) => `:${at + 1}\r\n`);
  expect(replies.split(one.slice("+OK\r\n".length))).toEqual(["+OK\r\n", ...counts]);
});

it("truncates a NOPERM error that would list many long prefixes", async () => {
  const { service, connect } = await serveRestricted();
  const count = Array.from({ length: 6 }, (_, at) => `${at}:`.padEnd(500, "x"));
  await setSetting(service, "token:wide", { hash: hashOfToken("wide"), may: { count } });
  const client = connect();
  await client.ask("AUTH", "wide");
  expect(await client.ask("INCR", "a")).toMatch(/^-NOPERM the token wide may only count in .{1,300}\r\n$/);
});
