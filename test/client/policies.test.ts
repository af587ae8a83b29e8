import { expect, it, onTestFinished, vi } from "vitest";
import { PeriodsExpired, Refused, type UsageListQuery } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const RULE = { max: 2n ** 60n + 1n, window: "1m", algorithm: "sliding" } as const;
const STORED = { name: "api", ...RULE, enforce: true, subjectMode: "auto", overrides: 0 };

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

it("refuses to create a policy whose key prefix already has counters, unless the option adopt is set", async () => {
  const { client } = memoryCluster();
  await client.increment("api:old");
  expect(await failure(client.policies.put("api", RULE))).toMatchObject({ code: "POLICY_CONFLICT" });
  expect(await client.policies.put("api", RULE, { adopt: true })).toMatchObject({ changed: true });
});

it("sets a per-subject limit, reads the usage and resets it for a subject whose name contains reserved URL characters", async () => {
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

it("lists a policy's three per-subject overrides in pages of two, linked by a cursor", async () => {
  const { policies } = memoryCluster().client;
  await policies.put("api", RULE);
  for (const subject of ["a", "b", "c"]) await policies.override("api", subject, { enforce: false });
  const { overrides, cursor = "" } = await policies.overrides("api", { limit: 2 });
  expect(overrides.map(({ subject }) => subject)).toEqual(["a", "b"]);
  expect(await policies.overrides("api", { cursor })).toEqual({
    overrides: [{ subject: "c", enforce: false }],
  });
});

it('refuses a subject such as ".." or a misplaced dryRun option before anything is sent', async () => {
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

it("createToken() with the permissions `limit` and `policies` returns a token with exactly these permissions", async () => {
  const may = { limit: ["api:"], policies: ["tokens:"] };
  expect((await memoryCluster().client.createToken("web", may)).may).toEqual(may);
});

it("an update of a policy or override changes only the given fields and removes those set to null, and put() accepts its own result as input", async () => {
  const { policies } = memoryCluster().client;
  const stored = await policies.put("tokens", { max: 10, per: "month", lateEvents: "3d", expires: "40d" });
  expect(await policies.put("tokens", stored)).toEqual({ ...stored, changed: false });
  const { expires: _, warnings: __, ...kept } = stored;
  expect(await policies.update("tokens", { expires: null })).toEqual(kept);
  await policies.override("tokens", "acme", { max: 5, enforce: false });
  expect(await policies.updateOverride("tokens", "acme", { max: null, zone: "Asia/Tokyo" })).toEqual({
    subject: "acme",
    zone: "Asia/Tokyo",
    enforce: false,
    changed: true,
  });
});

it("ifClosed: current bills a late usage event to the current period, and a period whose counters have expired is flagged in results and lists", async () => {
  const { client, service } = memoryCluster();
  await client.policies.put("tokens", { max: 10, per: "day", lateEvents: "1h", expires: "2d" });
  const call = { policy: "tokens", subject: "acme", event: "a", at: "2030-03-09T12:00:00Z" };
  expect(await client.usage.record({ ...call, ifClosed: "current" })).toMatchObject({
    key: "tokens:acme:2030-03-10",
  });
  service.time += 5 * 86_400_000;
  expect(await failure(client.usage.record(call))).toMatchObject({
    results: [{ status: "tooLate", expired: true }],
  });
  expect(await failure(client.limit(call))).toMatchObject({ code: "EVENT_TOO_LATE", expired: true });

  for (const subject of ["a", "b"]) await client.limit({ policy: "tokens", subject });
  service.time += 86_400_000;
  await client.increment("tick");
  const [onWarning, warn] = [vi.fn(), vi.spyOn(console, "warn").mockReturnValue()];
  onTestFinished(() => warn.mockRestore());
  const query = { policy: "tokens", closedFrom: new Date(0), limit: 1 };
  const subjects: string[] = [];
  const list = async (given: UsageListQuery): Promise<void> => {
    for await (const { subject } of client.usage.list(given)) subjects.push(subject);
  };
  const error = (await failure(list(query))) as PeriodsExpired;
  expect(error).toBeInstanceOf(PeriodsExpired);
  expect(error.message).toContain(error.closedTo);
  await list({ ...query, closedFrom: error.closedTo });
  await list({ ...query, onWarning });
  expect(subjects).toEqual(["a", "b", "a", "b"]);
  expect(onWarning.mock.calls).toMatchObject([[{ code: "PERIODS_EXPIRED" }]]);
  expect(warn).not.toHaveBeenCalled();
  await list({ policy: "tokens", since: new Date(0), limit: 1 });
  expect(warn).toHaveBeenCalledOnce();
});

it("after a decrement of a period's counter by 500, limit() reports more remaining than the limit, with a policy or a plain quota", async () => {
  const { client } = memoryCluster();
  await client.increment("tokens:acme", { by: -500, per: "month" });
  await client.policies.put("tokens", { max: 1_000, per: "month" }, { adopt: true });
  expect(await client.limit({ policy: "tokens", subject: "acme" })).toMatchObject({ remaining: 1_499n });
  for (const cost of [1, 2_000])
    expect(await client.limit("tokens:acme", { max: 1_000, per: "month", cost })).toMatchObject({
      used: -498n,
      remaining: 1_498n,
    });
});

it("usage.list passes each counter that is on no invoice to onLeftOut, or else warns, and yields all rows", async () => {
  const { client, service } = memoryCluster();
  await client.policies.put("tokens", { max: 100, per: "month", lateEvents: "1d" });
  const { key } = await client.increment("tokens:acme", { by: 7, per: "day" });
  await client.limit({ policy: "tokens", subject: "globex" });
  service.time += 40 * 86_400_000;
  await client.increment("tick");
  const [onLeftOut, warn] = [vi.fn(), vi.spyOn(console, "warn").mockReturnValue()];
  onTestFinished(() => warn.mockRestore());
  const query = { policy: "tokens", closedFrom: new Date(0), limit: 1 };
  expect(await Array.fromAsync(client.usage.list({ ...query, onLeftOut }))).toMatchObject([
    { subject: "globex" },
  ]);
  expect(onLeftOut.mock.calls).toEqual([[{ subject: "acme", key, value: 7n }]]);
  expect(warn).not.toHaveBeenCalled();
  expect(await Array.fromAsync(client.usage.list(query))).toHaveLength(1);
  expect(warn.mock.calls).toEqual([[expect.stringContaining(key)]]);
});
