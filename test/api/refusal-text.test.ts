import { beforeEach, expect, it } from "vitest";
import { hashOfToken } from "../../src/access/index.ts";
import { expectRefusal, INCREMENT, message } from "./kit.ts";
import { UsageBench } from "./usage-kit.ts";

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 100, per: "month" });
});

const LINE = { key: "plums", by: -1, event: "order-7" };

it.each([
  [-1, {}],
  [-2, {}],
  [-2, { hold: "1m" }],
])("names the two lines of one product: %d %j", async (by, options) => {
  const operations = [{ key: "pears" }, {}, { by }].map((line) => ({ ...LINE, ...line, ...options }));
  for (let attempt = 0; attempt < 2; attempt++) {
    const response = await api.send("POST", "/v1/batch", { operations }, { "Idempotency-Key": "k" });
    await expectRefusal(response, "EVENT_CONFLICT", message("two lines", "1", "2", "plums", "order-7"));
  }
  expect(await api.counters()).toEqual({});
});

it.each([{ key: "pears" }, { event: "order-8" }, { per: "day" }, { hold: "1m" }])(
  "reports the amount of an earlier request, after a line with %j",
  async (other) => {
    await api.ok("POST", "/v1/batch", { operations: [{ ...LINE, by: -5 }] });
    const response = await api.send("POST", "/v1/batch", { operations: [{ ...LINE, ...other }, LINE] });
    await expectRefusal(response, "EVENT_CONFLICT", /-5/);
  },
);

it("explains why a confirmed ID cannot be released", async () => {
  await api.increment("a", { event: "e" });
  const response = await api.send("POST", "/v1/counters/a/release", { event: "e" });
  await expectRefusal(response, "HOLD_NOT_FOUND", message("not releasable"));
});

const LIMITS = ["tokens", "tokns"].map((policy) => ({ policy, subject: "acme" }));

it.each<[string, string, object?]>([
  ["POST", "limit", { limits: LIMITS }],
  ["POST", "limit", { limits: LIMITS, dryRun: true }],
  ["POST", "usage", { events: LIMITS.map((limit) => ({ ...limit, event: "e" })) }],
  ["GET", "usage?policy=tokns"],
  ["GET", "policies/tokns"],
  ["PATCH", "policies/tokns", { max: 1 }],
  ["PATCH", "policies/tokns?dryRun=true", { max: 1 }],
  ["GET", "policies/tokns/subjects"],
  ["GET", "policies/tokns/subjects/acme"],
  ["PUT", "policies/tokns/subjects/acme/grants/g", { amount: 1 }],
  ["PUT", "plans/pro", { limits: { tokns: { max: 1 } } }],
])("names the missing policy in %s %s", async (...[method, path, body]) => {
  await expectRefusal(await api.send(method, `/v1/${path}`, body), "POLICY_NOT_FOUND", /tokns/);
});

it.each([
  [INCREMENT, {}],
  ["/v1/limit", LIMITS[0]],
])("tells a write token its prefixes in %s", async (path, body) => {
  const settings = {
    access: { may: {} },
    "token:shop": { hash: hashOfToken("t"), may: { write: ["stock:"] } },
  };
  for (const [name, value] of Object.entries(settings))
    await api.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  const response = await api.send("POST", path, body, { Authorization: "Bearer t" });
  const problem = await expectRefusal(response, "NOT_ALLOWED", message("write prefixes", "shop", "stock:"));
  expect(problem["prefixes"]).toEqual(["stock:"]);
});
