/** The field `labels`, in the general and the fast parsers. */

import * as fc from "fast-check";
import { expect, it } from "vitest";
import { BudgetBench } from "../kits/budget-kit.ts";
import { expectRefusal, post } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const OWNER = '"policy":"tokens","subject":"acme"';

it.for([
  ['{"Key":"a"}', /"Key"/],
  ['{"a=b":"c"}', /"a=b"/],
  ['{"__proto__":"a"}', /"__proto__"/],
  [`{"${"a".repeat(33)}":"a"}`, /^labels /],
  ['{"key":""}', /^labels\.key /],
  [`{"key":"${"é".repeat(33)}"}`, /^labels\.key /],
  ['{"key":"a\\nb"}', /^labels\.key /],
  ['{"key":1.5}', /^labels\.key /],
  ['{"key":true}', /^labels\.key /],
  ['{"a":"1","b":"1","c":"1","d":"1","e":"1","f":null}', /5/],
  ['["a"]', /an array/],
  ["1.5", /1\.5/],
] as const)("the labels %s are invalid in a check and in usage", async ([labels, detail]) => {
  const { bench } = await BudgetBench.start({ labels: [] });
  for (const path of ["/v1/limit", "/v1/usage"]) {
    const body = `{${OWNER},"event":"e","labels":${labels}}`;
    await expectRefusal(await post(bench, path, { body }), "INVALID_BODY", detail);
  }
});

it("an integer is the same value as its digits, and a name may be one that every object has", async () => {
  const api = await BudgetBench.start();
  await api.spend(null, 1, { labels: { key: 17, constructor: "a" } });
  await api.spend(null, 2, { labels: { key: "17", constructor: "a" } });
  expect([await api.parts(), await api.parts("constructor")]).toEqual([{ 17: 3 }, { a: 3 }]);
});

it("a retry with the same labels in another order is replayed, and one with other labels is refused", async () => {
  const api = await BudgetBench.start();
  const send = (labels: object) =>
    api.send("POST", "/v1/limit", { policy: "tokens", subject: "acme", labels }, { "Idempotency-Key": "k" });
  await send({ key: "k1", key1: "é" });
  expect((await send({ key1: "é", key: "k1" })).headers.get("idempotency-replayed")).toBe("true");
  await expectRefusal(await send({ key: "k2", key1: "é" }), "IDEMPOTENCY_KEY_REUSED");
});

it("the calls of /v1/calls meet budgets", async () => {
  const api = await BudgetBench.start();
  await api.budget("key=k1", 25);
  const calls = ["k1", "k1", "k1", "k2"].map((key, at) => ({
    path: "/v1/limit",
    headers: {},
    body: {
      limits: [{ policy: "tokens", subject: "acme", cost: 10 }],
      event: `e${at}`,
      hold: "5m",
      labels: { key },
    },
  }));
  const results = (await api.ok("POST", "/v1/calls", { calls }))["results"] as { body: Fields }[];
  expect(results.filter(({ body }) => body["allowed"])).toHaveLength(3);
  expect(await api.budgets()).toMatchObject([{ held: 20 }]);
});

it("checks and usage with random labels have the same results in the fast parsers as in the general one", async () => {
  const fast = await BudgetBench.start({ max: 10_000, labels: [] });
  const general = await BudgetBench.start({ max: 10_000, labels: [] });
  const name = fc.constantFrom("a", "a1", "a_", "ab", "b", "c", "d", "A", "constructor");
  const value = fc.constantFrom(
    "x",
    "y",
    null,
    "null",
    ": ,{}",
    " ",
    "=",
    "",
    'q"',
    "v".repeat(64),
    "v".repeat(65),
  );
  const at = fc.constantFrom("2030-01-10T11:00:00.000Z", "2030-01-09T00:00:00Z", "2030-02-30T00:00:00Z");
  const draw = fc.tuple(
    fc.array(fc.tuple(name, value), { maxLength: 6, size: "max" }),
    fc.constantFrom("", " "),
    at,
  );
  const statuses = new Set<number>();
  for (const [number, [pairs, space, time]] of (await fc.sample(draw, { seed: 1, numRuns: 150 })).entries()) {
    const fields = pairs.map(([name, value]) => `"${name}":${space}${JSON.stringify(value)}`);
    const labels = `"labels":{${fields.join(`,${space}`)}}`;
    const event = `{${OWNER},"by":2,"event":"u${number}","at":"${time}",${labels}}`;
    const check =
      number % 2 === 0
        ? `{${OWNER},"cost":3,${labels}}`
        : `{"limits":[{${OWNER},"cost":3}],"event":"u${number}","hold":"5m",${labels}}`;
    for (const [path, body] of [
      ["/v1/limit", check],
      ["/v1/usage", number % 3 === 0 ? event : `{"events":[${event}]}`],
    ] as const) {
      const response = await post(fast.bench, path, { body });
      // No fast parser takes a leading space.
      const expected = await post(general.bench, path, { body: ` ${body}` });
      statuses.add(response.status);
      expect({ ...((await response.json()) as Fields), instance: "" }).toEqual({
        ...((await expected.json()) as Fields),
        instance: "",
      });
    }
  }
  expect([...statuses].sort()).toEqual([200, 400]);
  expect(fast.service.digest).toBe(general.service.digest);
});
