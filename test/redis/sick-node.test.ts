/** The Redis port of a sick follower. test/node/health.slow.test.ts covers when the node refuses writes. */

import { once } from "node:events";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { SICK } from "../../src/base/index.ts";
import type { NodeService } from "../../src/node/service/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { until } from "../support/until.ts";
import { serveMemory } from "./service.ts";

const REFUSED = `-CLUSTERDOWN ${SICK.detail}\r\n`;

class Node extends MemoryService {
  isSick = false;
  isStuck = false;

  override async writeNow(...[commands, , canFailOver]: Parameters<NodeService["writeNow"]>) {
    return this.isStuck || (this.isSick && canFailOver) ? SICK : super.writeNow(commands);
  }
}

/** `before` connects before the node leads, `during` while it leads, and `after` once it is a follower again. */
async function start() {
  const node = new Node();
  node.about = { role: "follower" };
  const server = await serveMemory({ service: node });
  onTestFinished(() => server.close(0));
  const connect = async (): Promise<RedisConnection> => {
    const connection = new RedisConnection(server.port);
    onTestFinished(() => void connection.socket.destroy());
    await connection.ask("PING");
    return connection;
  };
  const before = await connect();
  node.about = { role: "leader" };
  const during = await connect();
  await during.ask("INCR", "a");
  node.about = { role: "follower" };
  node.isSick = true;
  return { node, before, during, after: await connect() };
}

describe("a sick follower", () => {
  it("refuses INCR only on connections that were open while it led, and gives the reason", async () => {
    const { before, during, after } = await start();
    const replies = await Promise.all([before, during, after].map((client) => client.ask("INCR", "a")));
    expect(replies).toEqual([REFUSED, REFUSED, ":2\r\n"]);
  });

  it("serves INCR and DECR on a connection that was opened after it had led", async () => {
    const { after } = await start();
    expect([await after.ask("INCRBY", "b", "2"), await after.ask("DECR", "b")]).toEqual([":2\r\n", ":1\r\n"]);
  });

  it("sets a TTL on a connection whose other writes it refuses", async () => {
    const { during } = await start();
    expect([await during.ask("EXPIRE", "a", "60"), await during.ask("TTL", "a")]).toEqual([
      ":1\r\n",
      ":60\r\n",
    ]);
  });

  it("sets a TTL that is pipelined between refused writes", async () => {
    const { during } = await start();
    during.socket.write("INCR b\r\nEXPIRE a 60\r\nDECR a\r\nGET a\r\nTTL a\r\n");
    const replies = [];
    while (replies.length < 5) replies.push(await during.reply());
    expect(replies).toEqual([REFUSED, ":1\r\n", REFUSED, "$1\r\n1\r\n", ":60\r\n"]);
  });

  it("refuses a transaction of INCR and EXPIRE as a whole", async () => {
    const { during } = await start();
    for (const command of [["MULTI"], ["INCR", "a"], ["EXPIRE", "a", "60"]]) await during.ask(...command);
    expect([await during.ask("EXEC"), await during.ask("TTL", "a")]).toEqual([REFUSED, ":-1\r\n"]);
  });

  it("responds to every command of a pipeline if its stuck front end also refuses EXPIRE", async () => {
    const { node, after } = await start();
    node.isStuck = true;
    after.socket.write("INCR a\r\nEXPIRE a 60\r\n");
    expect([await after.reply(), await after.reply()]).toEqual([REFUSED, REFUSED]);
  });

  it("marks the scripts of connections that were open while it led, so that the node can refuse them", async () => {
    const { node, during, after } = await start();
    const run = vi.spyOn(node, "runScripts").mockResolvedValue(SICK);
    for (const client of [during, after]) await client.ask("EVAL", "return redis.call('INCR', 'a')", "0");
    expect(run.mock.calls.map(([job]) => job.canFailOver)).toEqual([true, false]);
  });

  it("refuses the commands that were queued behind a slow EXPIRE, even after it has recovered, because their client may have resent them", async () => {
    const { node, during } = await start();
    node.isSick = false;
    let finishExpire = (): void => undefined;
    const expire = new Promise<void>((resolve) => {
      finishExpire = resolve;
    });
    const write = node.writeNow.bind(node);
    const writeNow = vi
      .spyOn(node, "writeNow")
      .mockImplementationOnce((...args) => expire.then(() => write(...args)));
    during.send(["EXPIRE", "a", "60"]);
    await until(() => writeNow.mock.calls.length === 1, "EXPIRE is pending");
    during.send(["INCR", "a"], ["EVAL", "return redis.call('INCR', 'a')", "0"]);
    node.about = Object.assign(node.status(), { isEvacuated: true });
    node.about = { role: "follower" };
    finishExpire();
    expect([await during.reply(), await during.reply(), await during.reply()]).toEqual([
      ":1\r\n",
      REFUSED,
      REFUSED,
    ]);
  });

  it("closes only the connections that were open while it led, once their writes are answered", async () => {
    const { node, before, during, after } = await start();
    node.about = Object.assign(node.status(), { isEvacuated: true });
    await until(
      () => before.socket.readableEnded && during.socket.readableEnded,
      "two connections are closed",
    );
    expect(await after.ask("INCR", "a")).toBe(":2\r\n");
  });
});

it("a read that times out at a node with a leader does not blame a missing leader", async () => {
  const { node, after } = await start();
  node.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "", retryAfterMs: 0 };
  expect(await after.ask("GET", "a")).toBeMessage("behind the leader", "-CLUSTERDOWN");
});

describe("a node whose commands time out", () => {
  const UNKNOWN = expect.stringMatching(/^-UNKNOWNOUTCOME /);
  const INCR = ["INCR", "a"];
  const EVAL = ["EVAL", "return redis.call('INCR', 'a')", "0"];

  async function startHung(isSickFollower: boolean) {
    const node = new MemoryService();
    const setSick = (isSick: boolean): void => {
      node.about = Object.assign(node.status(), { role: "follower", isSickFollower: isSick });
    };
    setSick(isSickFollower);
    const timeout = { kind: "failed", code: "OUTCOME_UNKNOWN", detail: "", retryAfterMs: 0 } as const;
    const write = vi.spyOn(node, "writeNow").mockResolvedValue(timeout);
    const run = vi.spyOn(node, "runScripts").mockResolvedValue(timeout);
    const server = await serveMemory({ service: node });
    onTestFinished(() => server.close(0));
    const client = new RedisConnection(server.port);
    await client.ask("PING");
    const pipeline = async (...commands: string[][]): Promise<string[]> => {
      client.send(...commands);
      const replies = [];
      for (const _ of commands) replies.push(await client.reply());
      return replies;
    };
    return { node, server, client, write, run, setSick, pipeline };
  }

  it.each([
    ["write", INCR, UNKNOWN],
    ["script", EVAL, UNKNOWN],
    ["read", ["GET", "a"], expect.stringMatching(/^-CLUSTERDOWN /)],
  ])(
    "closes the connection after one %s if it is a sick follower, and keeps its port open",
    async (_, command, reply) => {
      const { node, server, client } = await startHung(true);
      if (command[0] === "GET")
        node.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "", retryAfterMs: 0 };
      expect([await client.ask(...command), await client.reply()]).toEqual([reply, ""]);
      expect(await new RedisConnection(server.port).ask("PING")).toBe("+PONG\r\n");
    },
  );

  it("serves a caller that sends one command right after another until its second timeout", async () => {
    const { client, write } = await startHung(true);
    write.mockRestore();
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const replies = [];
    for (const command of [EVAL, INCR, INCR, INCR, EVAL, INCR]) {
      replies.push(await client.ask(...command));
      vi.advanceTimersByTime(command === EVAL ? 50 : 1_000);
    }
    expect(replies).toEqual([UNKNOWN, ":1\r\n", ":2\r\n", ":3\r\n", UNKNOWN, ""]);
  });

  it("keeps the connection if it is not a sick follower", async () => {
    const { client, pipeline } = await startHung(false);
    expect(await pipeline(INCR, EVAL, INCR)).toEqual([UNKNOWN, UNKNOWN, UNKNOWN]);
    expect(await client.ask("PING")).toBe("+PONG\r\n");
  });

  it("keeps the connection after a refusal that is not a timeout", async () => {
    const { client, write } = await startHung(true);
    write.mockResolvedValue(SICK);
    expect([await client.ask(...INCR), await client.ask("PING")]).toEqual([REFUSED, "+PONG\r\n"]);
  });

  it("serves the rest of a pipeline after one timeout in each of two pauses", async () => {
    const { write, setSick, pipeline } = await startHung(true);
    write.mockRestore();
    expect(await pipeline(EVAL, INCR)).toEqual([UNKNOWN, ":1\r\n"]);
    setSick(false);
    expect(await pipeline(INCR)).toEqual([":2\r\n"]);
    setSick(true);
    expect(await pipeline(EVAL, INCR)).toEqual([UNKNOWN, ":3\r\n"]);
  });

  it("refuses the rest of a pipeline after the second timeout without running it, and then closes the connection", async () => {
    const { client, write, run, pipeline } = await startHung(true);
    const replies = await pipeline(INCR, EVAL, INCR, EVAL, ["GET", "a"], ["MULTI"], INCR, ["EXEC"]);
    expect(replies).toEqual([UNKNOWN, UNKNOWN, REFUSED, REFUSED, REFUSED, "+OK\r\n", "+QUEUED\r\n", REFUSED]);
    expect([write.mock.calls.length, run.mock.calls.length, await client.ask("PING")]).toEqual([1, 1, ""]);
  });

  it("closes a connection that pipelines only reads after the third timeout, because two take only 6 s", async () => {
    const { node, client, pipeline } = await startHung(true);
    node.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "", retryAfterMs: 0 };
    for (const pong of ["+PONG\r\n", "+PONG\r\n", ""]) {
      await pipeline(["GET", "a"], ["GET", "b"]);
      expect(await client.ask("PING")).toBe(pong);
    }
  });

  it("does not reset the connection of a client that keeps sending and reads its replies 5 s late", async () => {
    const { server, client, run } = await startHung(true);
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    client.socket.pause();
    client.send(INCR, EVAL, INCR);
    await until(() => run.mock.calls.length > 0 && client.socket.readableLength > 0, "replies have arrived");
    const other = new RedisConnection(server.port);
    for (let second = 0; second < 5; second++) {
      await other.ask("PING");
      vi.advanceTimersByTime(1_000);
      client.send(INCR);
    }
    const closed = once(client.socket.resume(), "close");
    expect([await client.reply(), await client.reply(), await client.reply()]).toEqual([
      UNKNOWN,
      UNKNOWN,
      REFUSED,
    ]);
    expect(await closed).toEqual([false]);
  });
});
