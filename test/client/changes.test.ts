/** `client.changes`, and the option `reason`. */

import { expect, it } from "vitest";
import { NodeClient } from "../../src/client/index.ts";
import { PAUSED_SETTING } from "../../src/state-machine/index.ts";
import { OPERATOR } from "../api/kits/kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

it("changes.list() yields the changes of all pages with exact amounts, and leaves out the fields that are null", async () => {
  const { connect, client } = memoryCluster();
  await connect().policies.put("api", { max: 5, window: "1m" });
  for (const max of [1n, 2n ** 62n])
    await client.policies.override("api", "a/b", { max }, { reason: " 100% größer " });
  const changes = await Array.fromAsync(client.changes.list({ subject: "a/b", limit: 1 }));
  expect(changes).toMatchObject([
    { by: "operator", reason: "100% größer", subject: "a/b", before: { max: 1n }, after: { max: 2n ** 62n } },
    { kind: "override" },
    { kind: "policy" },
  ]);
  expect(Object.keys(changes[2] ?? {})).toEqual(["id", "at", "kind", "policies", "after"]);
  expect((await client.changes.page({ kind: "policy" })).changes).toHaveLength(1);
  expect((await client.changes.page({ kind: ["policy", "override"] })).changes).toHaveLength(3);
});

it("a change whose response is lost keeps its reason in the retry, and has one record", async () => {
  const cluster = memoryCluster();
  cluster.intercept = async (_, send) => {
    cluster.intercept = undefined;
    await send();
    throw new TypeError("fetch failed");
  };
  await cluster.client.policies.put("api", { max: 5, window: "1m" }, { reason: "launch" });
  const puts = cluster.sent.filter(({ line }) => line.startsWith("PUT"));
  expect(puts.map(({ headers }) => headers.get("raftally-reason"))).toEqual(["launch", "launch"]);
  expect((await cluster.client.changes.page()).changes).toMatchObject([{ reason: "launch" }]);
});

it("an invalid reason is refused before a request is sent, and a blank one sends no header", async () => {
  const { client, sent } = memoryCluster();
  for (const reason of ["a\nb", "\ud800", "x".repeat(201)])
    await expect(client.policies.delete("api", { reason })).rejects.toMatchObject({ code: "INVALID_HEADER" });
  expect(sent).toEqual([]);
  await client.policies.delete("api", { reason: " " });
  expect(sent.map(({ headers }) => headers.has("raftally-reason"))).toEqual([false]);
});

it("NodeClient.resume() stores its reason", async () => {
  const { client, service, fetch } = memoryCluster();
  await service.write({ operation: { kind: "setting", name: PAUSED_SETTING, value: "1" } });
  await new NodeClient("http://localhost", { token: OPERATOR, fetch }).resume({ reason: "incident 3" });
  expect((await client.changes.page({ limit: 1 })).changes).toMatchObject([
    { kind: "resume", reason: "incident 3" },
  ]);
});
