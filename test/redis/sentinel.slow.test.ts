import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import type { NodeId, NodeStatus } from "../../src/node/service/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import { MemoryService, OWN } from "../api/kits/memory-service.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import { exchange, serveRestricted } from "./restricted.ts";
import { serveMemory } from "./service.ts";

/** The node n1 of three. A member without a report is unreachable. */
class Node extends MemoryService {
  readonly reports = new Map<string, Partial<NodeStatus>>([
    ["n1", { redisAddress: "0.0.0.0:4300", peerAddress: "pod-1.peers:4100" }],
    ["n2", { redisAddress: "0.0.0.0:4300", advertisedRedis: "[fd00::2]:6379" }],
    ["n3", { redisAddress: "10.0.0.3:4300" }],
  ]);
  readonly asked: string[] = [];
  readonly evacuated = new Set<string>();

  lead(id: string): void {
    const members = ["n1", "n2", "n3"].map((name) => ({ ...OWN, id: nodeId(name) }));
    const configuration = { ...this.status().configuration, members };
    this.about = { configuration, leader: { id: nodeId(id), url: "" } };
  }

  override async memberReport(id: NodeId): ReturnType<MemoryService["memberReport"]> {
    const report = this.reports.get(id);
    this.asked.push(id);
    if (report === undefined)
      return { kind: "failed", code: "MEMBER_UNREACHABLE", detail: "", retryAfterMs: 0 };
    return {
      kind: "report",
      status: { ...this.status(), id, ...report },
      members: [],
      checks: [],
      isEvacuated: this.evacuated.has(id),
      clockMs: 0,
    };
  }
}

async function start(leader: string) {
  const node = new Node();
  node.lead(leader);
  const server = await serveMemory({ service: node });
  const redis = new Redis(server.port, { protocol: 2 });
  onTestFinished(() => server.close(0));
  onTestFinished(() => redis.disconnect());
  return { node, port: server.port, sentinel: (...args: string[]) => redis.call("SENTINEL", ...args) };
}

it.each([
  ["its peer host name if its Redis port listens on 0.0.0.0", "n1", ["pod-1.peers", "4300"]],
  ["its advertised Redis address if it has one", "n2", ["fd00::2", "6379"]],
  ["the IP address that its Redis port listens on", "n3", ["10.0.0.3", "4300"]],
])("SENTINEL reports the leader as master, at %s", async (_, leader, [ip, port]) => {
  const { sentinel } = await start(leader);
  expect(await sentinel("get-master-addr-by-name", "raftally")).toEqual([ip, port]);
  const master = await sentinel("MASTER", "raftally");
  expect(master).toEqual(expect.arrayContaining(["raftally", ip, port, "master"]));
  expect(await sentinel("MASTERS")).toEqual([master]);
});

it("reports the local node as master if the leader has no Redis port, and lists only sentinels that have a port", async () => {
  const { node, sentinel } = await start("n2");
  node.reports.set("n2", {});
  expect(await sentinel("get-master-addr-by-name", "raftally")).toEqual(["pod-1.peers", "4300"]);
  expect(await sentinel("SENTINELS", "raftally")).toEqual([expect.arrayContaining(["10.0.0.3", "sentinel"])]);
  expect(await sentinel("REPLICAS", "raftally")).toEqual([]);
});

it("Sentinel reports any master name other than raftally as unknown, and refuses SENTINEL FAILOVER", async () => {
  const { sentinel } = await start("n1");
  expect(await sentinel("get-master-addr-by-name", "mymaster")).toBeNull();
  await expect(sentinel("MASTER", "mymaster")).rejects.toThrow(/^ERR No such master/);
  await expect(sentinel("FAILOVER", "raftally")).rejects.toThrow(/^ERR unknown subcommand/);
});

it("publishes +switch-master after a leader change only once the former leader is unreachable", async () => {
  const { node, port } = await start("n3");
  const client = new RedisConnection(port);
  await client.ask("SUBSCRIBE", "+switch-master");
  await until(() => node.asked.includes("n3"), "the subscriber's master is known");
  node.lead("n1");
  const { bytesRead } = client.socket;
  const isProbed = (): boolean => node.asked.filter((id) => id === "n3").length > 8;
  await until(() => isProbed() || client.socket.bytesRead > bytesRead, "the former leader was probed");
  expect(await client.ask("PING")).toContain("pong");
  node.reports.delete("n3");
  expect(await client.reply()).toContain("\r\nraftally 10.0.0.3 4300 pod-1.peers 4300\r\n");
});

it("publishes +switch-master away from an unhealthy node only once that node has no unanswered writes", async () => {
  const { node, port } = await start("n3");
  const client = new RedisConnection(port);
  await client.ask("SUBSCRIBE", "+switch-master");
  node.reports.set("n3", { ...node.reports.get("n3"), sick: true });
  node.lead("n1");
  const { bytesRead } = client.socket;
  const isProbed = (): boolean => node.asked.filter((id) => id === "n3").length > 4;
  await until(() => isProbed() || client.socket.bytesRead > bytesRead, "the former leader was probed");
  expect(await client.ask("PING")).toContain("pong");
  node.evacuated.add("n3");
  expect(await client.reply()).toContain("\r\nraftally 10.0.0.3 4300 pod-1.peers 4300\r\n");
});

it("a sick former leader with no unanswered writes left disconnects its clients, but keeps its subscribers and accepts new connections", async () => {
  const { node, port } = await start("n3");
  const client = new RedisConnection(port);
  const subscriber = new RedisConnection(port);
  await client.ask("PING");
  await subscriber.ask("SUBSCRIBE", "+switch-master");
  node.about = Object.assign(node.status(), { role: "follower", isEvacuated: true });
  await until(() => client.socket.readableEnded, "the client is disconnected");
  expect(await subscriber.ask("PING")).toContain("pong");
  expect(await new RedisConnection(port).ask("PING")).toBe("+PONG\r\n");
});

it("publishes +sdown after a leader change to a client that subscribed while the old leader was already unreachable", async () => {
  const { node, port } = await start("n3");
  node.reports.delete("n3");
  const client = new RedisConnection(port);
  await client.ask("PSUBSCRIBE", "[-+]sdown");
  node.lead("n1");
  expect(await client.reply()).toContain("\r\n+sdown\r\n");
});

it("refuses SENTINEL without a token, and serves an authenticated Sentinel client over TLS", async () => {
  const authority = new Authority();
  const { server, service } = await serveRestricted({
    tls: { certificate: { ...authority.issue(), expiresMs: 0 }, only: false },
  });
  service.about = { redisAddress: "0.0.0.0:1", advertisedRedis: `localhost:${server.port}` };
  expect(await exchange(server.port, "SENTINEL MASTERS\r\n")).toMatch(/^-NOAUTH/);
  const tls = { ca: authority.cert };
  const redis = new Redis({
    sentinels: [{ host: "localhost", port: server.port }],
    name: "raftally",
    password: "writer",
    sentinelPassword: "writer",
    enableTLSForSentinelMode: true,
    sentinelTLS: tls,
    tls,
  });
  onTestFinished(() => redis.disconnect());
  expect(await redis.incr("a")).toBe(1);
  expect(redis.stream).toMatchObject({ encrypted: true });
});
