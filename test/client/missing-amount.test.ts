import { expect, it } from "vitest";
import { NotBilled, type RaftallyClient } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

/** Without `exactOptionalPropertyTypes`, or in JavaScript, a caller needs no assertion. */
const MISSING = undefined as never;
const ACME = { policy: "tokens", subject: "acme" };
const EVENT = { ...ACME, event: "a" };
const LIMITS = [
  { policy: "jobs", subject: "acme" },
  { policy: "calls", subject: "acme", cost: 3 },
  { ...ACME, cost: 40 },
];

async function start() {
  const cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 100, per: "month" });
  await cluster.client.policies.put("calls", { max: 100, window: "1h" });
  await cluster.client.policies.put("jobs", { max: 10, algorithm: "concurrent" });
  return cluster;
}

const CALLS: Record<string, (client: RaftallyClient, value: never) => Promise<unknown>> = {
  increment: (client, by) => client.increment("k", { by }),
  "increment with an amount": (client, by) => client.increment("k", by),
  "increment with an amount and options": (client, by) => client.increment("k", by, { idempotencyKey: "a" }),
  "a combined increment": (client, by) => client.combining().increment("k", by),
  "a combined increment in a period": (client, by) => client.combining().increment("k", by, { per: "day" }),
  allocate: (client, count) => client.allocate("k", count),
  "an increment in a batch": (client, by) => client.batch([{ key: "k", by }]),
  record: (client, by) => client.usage.record({ ...EVENT, by }),
  "record with a list": (client, by) => client.usage.record([EVENT, { ...EVENT, by }]),
  "limit with a policy": (client, cost) => client.limit({ ...ACME, cost }),
  "limit with a quota": (client, cost) => client.limit("k", { max: 5, cost }),
  "limit with a list": (client, cost) => client.limit([{ key: "k", max: 5, cost }]),
  waitForLimit: (client, cost) => client.waitForLimit({ ...ACME, cost }),
  reserve: (client, cost) => client.reserve([{ ...ACME, cost }], { hold: "1m" }),
};
const CONDITIONS: typeof CALLS = {
  set: (client, ifRevision) => client.set("k", 1, { ifRevision }),
  expire: (client, ifRevision) => client.expire("k", "1h", { ifRevision }),
  delete: (client, ifRevision) => client.delete("k", { ifRevision }),
  "a set in a batch": (client, ifRevision) => client.batch([{ op: "set", key: "k", value: 1, ifRevision }]),
};

it.each(Object.entries(CALLS))("%s sends no missing amount", async (_, call) => {
  const { client, sent } = await start();
  sent.length = 0;
  for (const value of [undefined, null, Number.NaN])
    expect(await failure(call(client, value as never))).toMatchObject({ code: "INVALID_BODY" });
  expect(sent).toEqual([]);
  await call(client, 1 as never);
});

it.each(Object.entries(CONDITIONS))("%s refuses an undefined revision", async (_, call) => {
  const { client } = await start();
  const { revision } = await client.set("k", 7);
  expect(await failure(call(client, MISSING))).toMatchObject({ code: "INVALID_BODY", attempts: [] });
  await call(client, revision as never);
});

it("an undefined amount confirms a whole hold, and an undefined label is absent", async () => {
  const { client } = await start();
  for (const once of ["a", "b"]) await client.increment("k", { by: 5, once, hold: "1h" });
  await client.confirm("k", "a", { by: MISSING });
  await client.batch([{ op: "confirm", key: "k", once: "b", by: MISSING }]);
  expect(await client.holds("k")).toMatchObject({ value: 10n, holds: [] });
  expect(await client.usage.record({ ...EVENT, label: undefined })).toMatchObject({ used: 1n });
});

it("an event without an amount does not settle a hold of another amount", async () => {
  const { client } = await start();
  await client.reserve(LIMITS, { event: EVENT.event, hold: "1m" });
  expect(await failure(client.usage.record(EVENT))).toBeInstanceOf(NotBilled);
  expect(await client.usage.record({ ...EVENT, by: 1 })).toMatchObject({ used: 1n, held: 0n });
  await client.increment("k", { by: -2, event: "a", hold: "1h" });
  expect(await failure(client.increment("k", { event: "a" }))).toMatchObject({ code: "EVENT_CONFLICT" });
});

it.each([
  ["tokens", undefined],
  ["tokens", null],
  ["tokens", Number.NaN],
  ["calls", undefined],
])(
  "settle({ %s: %s }) records the reserved cost, frees the slot, and then throws",
  async (policy, amount) => {
    const { client } = await start();
    const reservation = await client.reserve(LIMITS, { hold: "1m" });
    expect(await failure(reservation.settle({ [policy]: amount as never }))).toBeInstanceOf(TypeError);
    expect((await client.usage.page({ policy: "tokens" })).usage).toMatchObject([{ used: 40n }]);
    expect(await client.policies.subject("calls", "acme")).toMatchObject({ remaining: 97n });
    expect(await client.policies.subject("jobs", "acme")).toMatchObject({ used: 0n });
  },
);

it("settle() accepts an omitted policy, 0, and a missing amount that bills nothing", async () => {
  const { client } = await start();
  for (const amounts of [undefined, { tokens: 0 }, { jobs: MISSING }])
    await (await client.reserve(LIMITS, { hold: "1m" })).settle(amounts);
  expect(await client.policies.subject("tokens", "acme")).toMatchObject({ used: 80n });
  const refused = await client.reserve(LIMITS, { hold: "1m" });
  expect(await refused.settle({ tokens: MISSING })).toEqual([]);
});
