import { expect, it } from "vitest";
import { Refused } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const RULE = { max: 2n ** 60n + 1n, window: "1m", algorithm: "sliding" } as const;
const STORED = { name: "api", ...RULE, enforce: true, overrides: 0 };

it("stores, reads, lists and deletes a policy, and changes nothing in a dry run", async () => {
  const { policies } = memoryCluster().client;
  expect(await policies.put("api", RULE, { dryRun: true })).toEqual({ ...STORED, changed: true });
  expect(await policies.get("api")).toBeUndefined();
  const stored = await policies.put("api", RULE);
  expect(await policies.put("api", stored)).toEqual({ ...STORED, changed: false });
  expect(await policies.delete("api", { dryRun: true })).toEqual({ changed: true });
  expect([await policies.get("api"), await policies.list()]).toEqual([STORED, [STORED]]);
  expect(await policies.delete("api")).toEqual({ changed: true });
  expect(await policies.list()).toEqual([]);
});

it("creates a policy over existing counters only with adopt", async () => {
  const { client } = memoryCluster();
  await client.increment("api:old");
  expect(await failure(client.policies.put("api", RULE))).toMatchObject({ code: "POLICY_CONFLICT" });
  expect(await client.policies.put("api", RULE, { adopt: true })).toMatchObject({ changed: true });
});

it("overrides, reads and resets a subject whose name has the characters of a URL", async () => {
  const { client } = memoryCluster();
  const { policies } = client;
  const subject = "a/b?c#d %2F:ü";
  await policies.put("tokens", { max: 10, per: "month" });
  const override = { max: 100n, anchor: "2030-01-31T09:30:00.000Z" };
  const stored = await policies.override("tokens", subject, { max: 100, anchor: new Date(override.anchor) });
  expect(stored).toEqual({ subject, ...override, changed: true });
  await client.limit({ policy: "tokens", subject, cost: 73 });
  expect(await policies.subject("tokens", subject)).toMatchObject({
    subject,
    used: 73n,
    limit: 100n,
    override,
  });
  expect(await policies.reset("tokens", subject)).toMatchObject({ used: 0n, remaining: 100n });
  expect(await policies.deleteOverride("tokens", subject)).toEqual({ changed: true });
  expect(await policies.subject("tokens", subject)).not.toHaveProperty("override");
});

it("lists overrides in pages", async () => {
  const { policies } = memoryCluster().client;
  await policies.put("api", RULE);
  for (const subject of ["a", "b", "c"]) await policies.override("api", subject, { enforce: false });
  const { overrides, cursor = "" } = await policies.overrides("api", { limit: 2 });
  expect(overrides.map(({ subject }) => subject)).toEqual(["a", "b"]);
  expect(await policies.overrides("api", { cursor })).toEqual({
    overrides: [{ subject: "c", enforce: false }],
  });
});

it("sends nothing for a subject that would change the path, or for a misplaced option", async () => {
  const { client, sent } = memoryCluster();
  const calls = [
    ...["", ".", "..", "\ud800", undefined].map((subject) =>
      client.policies.deleteOverride("api", subject as string),
    ),
    client.policies.delete(".."),
    client.policies.put("api", { ...RULE, dryRun: true } as never),
    client.policies.reset("api", "a", { dryRun: true } as never),
  ];
  for (const error of await Promise.all(calls.map(failure))) expect(error).toBeInstanceOf(Refused);
  expect(sent).toEqual([]);
});

it("grants the permissions for limits to a token", async () => {
  const may = { limit: ["api:"], policies: ["tokens:"] };
  expect((await memoryCluster().client.createToken("web", may)).may).toEqual(may);
});
