/** Redis strings and hashes on three real nodes. */

import { expect, it } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { raftally } from "../cli/terminal.ts";
import { expectEqualStates, makeLeader, NODES, OPERATOR, operator, startMixed } from "./mixed-cluster.ts";

it("followers forward Redis strings and hashes, which survive a restart and are left out of sums, lists and exports", async () => {
  const cluster = await startMixed(new Map());
  const ask = async (id: string, ...command: readonly string[]): Promise<string> => {
    const connection = new RedisConnection(cluster.node(id).redisPort);
    return await connection.ask(...command).finally(() => connection.socket.destroy());
  };
  const script = ["EVAL", "return redis.call('HINCRBY', KEYS[1], 'f', 1)", "1", "h"];
  await makeLeader(cluster, "n1");
  expect(await ask("n2", "SET", "n", "5")).toBe("+OK\r\n");
  for (const [at, id] of NODES.entries()) expect(await ask(id, ...script)).toBe(`:${at + 1}\r\n`);
  const large = "\xff".repeat(4_096);
  expect(await ask("n2", "SET", "s", large)).toBe("+OK\r\n");

  // These outcomes are too large for the leader's response, so the follower takes them from its log.
  const follower = new RedisConnection(cluster.node("n2").redisPort);
  const transaction = [
    ["MULTI"],
    ["INCR", "n"],
    ...Array.from({ length: 999 }, () => ["GET", "s"]),
    ["EXEC"],
  ];
  follower.send(...transaction);
  const replies: string[] = [];
  for (const _ of transaction) replies.push(await follower.reply());
  follower.socket.destroy();
  expect(replies.at(-1) === `*1000\r\n:6\r\n${`$4096\r\n${large}\r\n`.repeat(999)}`).toBe(true);

  for (const id of NODES) await cluster.terminate(id);
  await cluster.startAll();
  expect(await ask("n3", "HGET", "h", "f")).toBe("$1\r\n3\r\n");
  await expectEqualStates(cluster);
  expect(await operator(cluster).sum()).toMatchObject({ sum: 6n, counters: 1, skipped: 2 });
  expect((await operator(cluster).list({ match: "*" })).counters).toMatchObject([{ key: "n" }]);
  const exported = await raftally(["export", "--url", cluster.urls.join(","), "--token", OPERATOR]);
  expect(exported.out.split("\n")).toHaveLength(2);
  expect(exported.error).toBeMessage("export without small values", 2);
});
