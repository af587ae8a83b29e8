/** The Redis port of a sick follower. test/node/health.test.ts covers when the node refuses writes. */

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
