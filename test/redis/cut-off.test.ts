/** The Redis port of a node that has had no leader for some time. */

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { expect, it, onTestFinished, vi } from "vitest";
import { freePorts, RedisConnection } from "../../chaos/index.ts";
import { NO_CONNECTION } from "../../src/base/index.ts";
import type { NodeRefusal } from "../../src/node/service/index.ts";
import { Leadership } from "../../src/redis/leadership.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import { serveMemory } from "./service.ts";

const NO_LEADER: NodeRefusal = { kind: "failed", code: "NO_LEADER", detail: "", retryAfterMs: 0 };

/** Refuses writes and reads of counters while it has no leader. */
class Node extends MemoryService {
  refused = 0;
  /** Delays the response to a write. */
  delay: Promise<void> | undefined;

  set hasLeader(hasLeader: boolean) {
    this.about = hasLeader ? {} : { leader: undefined, role: "follower" };
  }

  override async writeNow(
    ...args: Parameters<MemoryService["writeNow"]>
  ): ReturnType<MemoryService["writeNow"]> {
    if (this.cluster.view.leader === undefined) {
      this.refused += 1;
      return NO_LEADER;
    }
    const result = await super.writeNow(...args);
    await this.delay;
    return result;
  }
}

async function start(options: Parameters<typeof serveMemory>[0] = {}, node = new Node()) {
  const [port = 0] = await freePorts(1);
  const changes: boolean[] = [];
  const onCutOff = (isCutOff: boolean): void => void changes.push(isCutOff);
  const server = await serveMemory({ service: node, port, cutOffMs: 1, onCutOff, ...options });
  onTestFinished(() => server.close(0));
  const client = (): RedisConnection => {
    const connection = new RedisConnection(port);
    onTestFinished(() => void connection.socket.destroy());
    return connection;
  };
  const cutOff = async (): Promise<void> => {
    node.hasLeader = false;
    await until(() => changes.at(-1), "the node is cut off");
  };
  const reopened = (): Promise<boolean> =>
    until(async () => (await client().ask("PING")) === "+PONG\r\n", "the port is open");
  return { node, server, port, changes, client, cutOff, reopened };
}

async function expectRefused(port: number): Promise<void> {
  await expect(once(connect(port, "127.0.0.1"), "connect")).rejects.toMatchObject({ code: "ECONNREFUSED" });
}

it("a node that loses its leader closes idle connections, and refuses new connections until it has a leader", async () => {
  const { node, port, changes, client, cutOff, reopened } = await start();
  for (const value of [1, 2]) {
    const idle = client();
    expect(await idle.ask("INCR", "a")).toBe(`:${value}\r\n`);
    await cutOff();
    expect(await idle.reply()).toBe("");
    await expectRefused(port);
    node.hasLeader = true;
    await reopened();
  }
  expect(changes).toEqual([true, false, true, false]);
});

it("a node that loses its leader fails queued commands with CLUSTERDOWN before it closes the connection", async () => {
  const { node, server, client, cutOff } = await start();
  let respond = (): void => undefined;
  node.delay = new Promise((resolve) => {
    respond = resolve;
  });
  const busy = client();
  // DBSIZE ends a batch, so that each INCR is a write of its own.
  const later = Array.from({ length: 200 }, (_, at) => (at % 2 === 0 ? ["DBSIZE"] : ["INCR", "a"]));
  busy.send(["INCR", "a"], ...later);
  await until(() => server.use().commands.get("incr") === 101, "all commands have arrived");
  await cutOff();
  respond();
  expect(await busy.reply()).toBe(":1\r\n");
  for (const _ of later) expect(await busy.reply()).toMatch(/^-CLUSTERDOWN /);
  expect(await busy.reply()).toBe("");
  expect(node.refused).toBe(0);
});

it("an INCR at a starting node waits for the first leader, and then succeeds", async () => {
  const starting = new Node();
  starting.hasLeader = false;
  const { node, client, changes } = await start({ cutOffMs: 600_000 }, starting);
  const reply = client().ask("INCR", "a");
  await until(() => node.refused > 0, "the command waits");
  node.hasLeader = true;
  expect(await reply).toBe(":1\r\n");
  expect(changes).toEqual([]);
});

it("a starting node that finds no leader within the timeout closes its Redis port", async () => {
  const starting = new Node();
  starting.hasLeader = false;
  const { port, changes } = await start({}, starting);
  await until(() => changes.at(-1), "the node is cut off");
  await expectRefused(port);
});

it("a node that loses its leader closes TLS connections and those that have sent nothing, and accepts TLS again once it has a leader", async () => {
  const authority = new Authority();
  const tls = { certificate: { ...authority.issue(), expiresMs: 0 }, only: false };
  const { node, port, client, cutOff, reopened } = await start({ tls });
  const silent = client();
  await once(silent.socket, "connect");
  const ping = async () => {
    const socket = connectSecurely({ port, host: "127.0.0.1", servername: "localhost", ca: authority.cert });
    socket.write("PING\r\n");
    expect(String(await once(socket, "data"))).toBe("+PONG\r\n");
    return socket;
  };
  const closed = once(await ping(), "close");
  await cutOff();
  await closed;
  expect(await silent.reply()).toBe("");
  node.hasLeader = true;
  await reopened();
  (await ping()).destroy();
});

it("if another program takes the Redis port while a leaderless node has it closed, the node reports EADDRINUSE and reopens it once it is free", async () => {
  const errors: Error[] = [];
  const { node, port, cutOff, reopened } = await start({ onError: (error) => errors.push(error) });
  await cutOff();
  const other = createServer().listen(port, "127.0.0.1");
  await once(other, "listening");
  node.hasLeader = true;
  await until(() => errors.length > 0, "the failure is reported");
  other.close();
  await reopened();
  expect(errors).toMatchObject([{ name: "ListenError", code: "EADDRINUSE" }]);
});

it.each(["before", "after"])(
  "a leaderless node that has closed its Redis port does not reopen it if it stops just %s a leader appears",
  async (order) => {
    const { node, server, port, cutOff } = await start();
    await cutOff();
    if (order === "after") node.hasLeader = true;
    await server.close(0);
    node.hasLeader = true;
    await expectRefused(port);
  },
);

it("a node counts as cut off from the cluster only after a full timeout without a leader, and a leader in between restarts the timer", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const node = new Node();
  const leadership = new Leadership(node);
  onTestFinished(leadership.watch(5_000, () => undefined));
  for (const hasLeader of [false, true, false]) {
    node.hasLeader = hasLeader;
    vi.advanceTimersByTime(4_999);
    expect(leadership.isCutOff).toBe(false);
  }
  // Other changes of the view do not restart the time.
  node.about = { ...node.about, settingsChanged: 7 };
  vi.advanceTimersByTime(1);
  expect(leadership.isCutOff).toBe(true);
});

it("a follower that has lost its request connection gives that reason, and closes its port without a further wait until it has reconnected", async () => {
  const { node, port, changes, client, reopened } = await start({ cutOffMs: 600_000 });
  const setView = (view: object): void => {
    node.about = { role: "follower", ...view };
  };
  const write = vi.spyOn(node, "writeNow").mockResolvedValue(NO_CONNECTION);
  const waiting = client();
  waiting.send(["INCR", "a"]);
  await until(() => write.mock.calls.length > 0, "the command waits");
  setView({ isConnectionLost: true });
  expect([await waiting.reply(), await waiting.reply()]).toEqual([
    `-CLUSTERDOWN ${NO_CONNECTION.detail}\r\n`,
    "",
  ]);
  setView({ isConnectionLost: true, leader: undefined });
  setView({ isConnectionLost: true });
  await expectRefused(port);
  setView({});
  await reopened();
  expect(changes).toEqual([true, false]);
});

it("a follower closes and reopens its port when only the state of its request connection changes", async () => {
  const { node, changes } = await start({ cutOffMs: 600_000 });
  const { configuration } = node.cluster.view;
  for (const view of [false, true, false].map((isConnectionLost) => ({ isConnectionLost })))
    node.about = { role: "follower", configuration, ...view };
  expect(changes).toEqual([true, false]);
});
