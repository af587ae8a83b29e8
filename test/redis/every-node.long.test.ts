/** A follower replies as the leader does, whether it forwards a command or serves it locally. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { cases } from "../support/cases.ts";
import { findRoles, startWithDeadUrls } from "./cluster.ts";
import { compare } from "./compare.ts";
import { expectSameReplies } from "./same-replies.ts";
import { serveMemory } from "./service.ts";

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await startWithDeadUrls();
}, 60_000);

afterAll(() => cluster.stop());

it.each([
  ["a follower", 0],
  ["the leader", 1],
])(
  "%s of a real cluster gives the same replies to random Redis commands as a single in-memory Raftally server",
  { timeout: 120_000 },
  async (_, wanted) => {
    const leader = await cluster.leader();
    const port = cluster.nodes.find(({ id }) => Number(id === leader) === wanted)?.redisPort ?? 0;
    for (let seed = 1; seed <= cases(6); seed++) {
      const server = await serveMemory();
      const clients = [new RedisConnection(port), new RedisConnection(server.port)] as const;
      const left = await clients[0].ask("KEYS", "*");
      for (const [, key = ""] of left.matchAll(/\$\d+\r\n([^\r]+)/g)) await clients[0].ask("DEL", key);
      expect(await clients[0].ask("DBSIZE")).toBe(":0\r\n");
      await compare(clients, { seed, turns: 30, mayDiffer: () => false });
      for (const client of clients) client.socket.destroy();
      await server.close(0);
    }
  },
);

it("a follower gives the same replies as the leader to a large transaction and to commands that hit limits or errors", {
  timeout: 120_000,
}, async () => {
  const { leader, follower } = await findRoles(cluster);
  await expectSameReplies(cluster.node(leader).redisPort, cluster.node(follower).redisPort);
});

it("refuses the 201st command under --rate-limit 200/1h", { timeout: 60_000 }, async () => {
  const limited = await ProcessCluster.start({ flags: ["--rate-limit", "200/1h"] });
  const client = new RedisConnection(limited.nodes[0]?.redisPort ?? 0);
  client.send(...Array.from({ length: 201 }, () => ["PING"]));
  const replies = [];
  for (let at = 0; at < 201; at++) replies.push(await client.reply());
  await limited.stop();
  expect(replies[0]).toBe("+PONG\r\n");
  expect(replies[200]).toBe("-TOOMANYREQUESTS more than 200 commands in 3600 s\r\n");
});
