import { expect, it, onTestFinished, vi } from "vitest";
import { memoryCluster } from "./memory-cluster.ts";

/** Without `exactOptionalPropertyTypes`, or in JavaScript, a caller needs no assertion. */
const MISSING = undefined as never;
const EVENT = { policy: "tokens", subject: "acme", event: "a" };
const LIMITS = [
  { policy: "jobs", subject: "acme" },
  { policy: "calls", subject: "acme", cost: 3 },
  { policy: "tokens", subject: "acme", cost: 40 },
];

async function start() {
  Reflect.deleteProperty(globalThis, Symbol.for("raftally.missingAmount"));
  const { connect, client: operator } = memoryCluster();
  await operator.policies.put("tokens", { max: 100, per: "month" });
  await operator.policies.put("calls", { max: 100, window: "1h" });
  await operator.policies.put("jobs", { max: 10, algorithm: "concurrent" });
  const warnings: string[] = [];
  const warn = vi.spyOn(console, "warn").mockImplementation((text) => void warnings.push(text));
  onTestFinished(() => warn.mockRestore());
  return { client: connect(), connect, warnings };
}

it("record() bills 1 for an undefined amount, and all clients together warn once", async () => {
  const { client, connect, warnings } = await start();
  await client.reserve(LIMITS, { event: EVENT.event });
  expect(await client.usage.record({ ...EVENT, by: MISSING })).toMatchObject({ used: 1n });
  await connect().usage.record({ ...EVENT, event: "b", by: MISSING });
  await (await client.reserve(LIMITS)).settle({ tokens: MISSING });
  expect(warnings).toHaveLength(1);
  expect(warnings[0]).toBeMessage("missing amount", "record()", "tokens", "1");
});

it("record() warns of a duplicate in a list, even if the caller has emptied the list", async () => {
  const { client, warnings } = await start();
  const events = [{ ...EVENT, policy: "jobs", by: MISSING }, EVENT, { ...EVENT, by: MISSING }];
  const results = client.usage.record(events);
  events.length = 0;
  expect((await results)[2]).toMatchObject({ status: "duplicate" });
  expect(warnings[0]).toBeMessage("missing amount", "record()", "tokens", "1");
});

it.each([
  ["tokens", undefined, 40n],
  ["tokens", null, 40n],
  ["calls", undefined, 3n],
])("settle({ %s: %s }) bills the estimate, and warns", async (policy, amount, used) => {
  const { client, warnings } = await start();
  const results = await (await client.reserve(LIMITS)).settle({ [policy]: amount as never });
  expect(results.find((result) => result.policy === policy)).toMatchObject({ used });
  expect(warnings[0]).toBeMessage("missing amount", "settle()", policy, `${used}`);
});

it("does not warn of an omitted key, of 0, or of a call that bills nothing", async () => {
  const { client, warnings } = await start();
  await client.usage.record({ ...EVENT, event: "b" });
  await client.usage.record([{ ...EVENT, by: 0 }]);
  expect(await client.usage.record({ ...EVENT, by: MISSING })).toMatchObject({ status: "conflict" });
  for (const amounts of [undefined, { tokens: 0 }, { jobs: MISSING }])
    await (await client.reserve(LIMITS)).settle(amounts);
  const refused = await client.reserve(LIMITS);
  expect(await refused.settle({ tokens: MISSING })).toEqual([]);
  expect(warnings).toEqual([]);
});
