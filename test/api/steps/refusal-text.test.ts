import { beforeEach, describe, expect, it } from "vitest";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { RELEASE_0_5 } from "../../support/released.ts";
import { expectRefusal, INCREMENT, message } from "../kits/kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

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
])(
  "EVENT_CONFLICT names both operations if a batch uses one event ID twice on a key (second amount %d, options %j)",
  async (by, options) => {
    const operations = [{ key: "pears" }, {}, { by }].map((line) => ({ ...LINE, ...line, ...options }));
    for (let attempt = 0; attempt < 2; attempt++) {
      const response = await api.send("POST", "/v1/batch", { operations }, { "Idempotency-Key": "k" });
      await expectRefusal(response, "EVENT_CONFLICT", message("two lines", "1", "2", "plums", "order-7"));
    }
    expect(await api.counters()).toEqual({});
  },
);

it.each([{ key: "pears" }, { event: "order-8" }, { per: "day" }])(
  "EVENT_CONFLICT for an event ID reused from an earlier request names that request's amount, even after a batch operation that differs only in %j",
  async (other) => {
    await api.ok("POST", "/v1/batch", { operations: [{ ...LINE, by: -5 }] });
    const response = await api.send("POST", "/v1/batch", { operations: [{ ...LINE, ...other }, LINE] });
    await expectRefusal(response, "EVENT_CONFLICT", /-5/);
  },
);

it("releasing an event that is already counted gets HOLD_NOT_FOUND, with a message that explains why it cannot be released", async () => {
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
  ["PUT", "policies/tokns/subjects/acme/budgets/total", { max: 1 }],
  ["GET", "policies/tokns/subjects/acme/budgets"],
  ["GET", "policies/tokns/budgets"],
  ["PUT", "plans/pro", { limits: { tokns: { max: 1 } } }],
])("the error for an unknown policy includes its name, in %s /v1/%s", async (...[method, path, body]) => {
  await expectRefusal(await api.send(method, `/v1/${path}`, body), "POLICY_NOT_FOUND", /tokns/);
});

it.each([
  [INCREMENT, {}],
  ["/v1/limit", LIMITS[0]],
])(
  "a token that writes outside its key prefixes at %s gets NOT_ALLOWED, which lists the prefixes that it may write",
  async (path, body) => {
    const settings = {
      access: { may: {} },
      "token:shop": { hash: hashOfToken("t"), may: { write: ["stock:"] } },
    };
    for (const [name, value] of Object.entries(settings))
      await api.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
    const response = await api.send("POST", path, body, { Authorization: "Bearer t" });
    const problem = await expectRefusal(response, "NOT_ALLOWED", message("write prefixes", "shop", "stock:"));
    expect(problem["prefixes"]).toEqual(["stock:"]);
  },
);

const CART_LINE = { key: "plums", by: -2, min: 0, once: "order-7" };

it.each([{}, { hold: "1m" }, { per: "day", min: -3 }])(
  "refuses a batch with two different amounts for one deduplication ID, with the options %j",
  async (options) => {
    await api.ok("PUT", "/v1/counters/plums", { value: 3 });
    const operations = [{ key: "pears", by: 1 }, {}, { by: -3 }].map((line) => ({
      ...CART_LINE,
      ...options,
      ...line,
    }));
    const response = await api.send("POST", "/v1/batch", { operations });
    await expectRefusal(response, "EVENT_CONFLICT", message("two once lines", 1, 2, "plums", "order-7"));
    expect(await api.counters()).toEqual({ plums: 3 });
  },
);

it("refuses a batch's second line with one ID and the same amount, unless it adds 1 or makes the hold permanent", async () => {
  await api.ok("PUT", "/v1/counters/plums", { value: 9 });
  const send = (...operations: object[]) => api.send("POST", "/v1/batch", { operations });
  for (const line of [CART_LINE, { ...CART_LINE, by: -1 }, { ...CART_LINE, hold: "1m" }])
    await expectRefusal(
      await send(line, line),
      "EVENT_CONFLICT",
      message("two once lines", 0, 1, "plums", "order-7"),
    );
  await send({ ...CART_LINE, hold: "1m" }, CART_LINE);
  await send({ key: "visitors", once: "ada" }, { key: "visitors", once: "ada" });
  expect(await api.counters()).toEqual({ plums: 7, visitors: 1 });
});

it.each([
  { by: -2, version: 10 },
  { by: -3, version: RELEASE_0_5.clusterVersion },
])(
  "a batch that adds -2 and then $by under one deduplication ID applies only the first at cluster version $version",
  async ({ by, version }) => {
    api.service.logVersion = version;
    await api.ok("PUT", "/v1/counters/plums", { value: 3 });
    for (let attempt = 0; attempt < 2; attempt++)
      expect(
        await api.ok("POST", "/v1/batch", { operations: [CART_LINE, { ...CART_LINE, by }] }),
      ).toMatchObject({
        results: [{ value: 1 }, { value: 1, changed: false }],
      });
  },
);

it.each([
  [{ op: "release", key: "plums", once: "order-7" }],
  [{ op: "resize", key: "plums", once: "order-7", by: -3 }],
])(
  "a batch may reuse a hold's deduplication ID with another amount, without a warning, after it has changed the hold with %j",
  async (change) => {
    await api.ok("PUT", "/v1/counters/plums", { value: 3 });
    const operations = [{ ...CART_LINE, hold: "1m" }, change, { ...CART_LINE, by: -3 }];
    expect(await api.ok("POST", "/v1/batch", { operations })).not.toHaveProperty("warnings");
    expect(await api.counters()).toEqual({ plums: 0 });
  },
);

describe("the state of a refused hold or release", () => {
  const HOLD = { ...LINE, hold: "1m" };
  const CONFIRM = { op: "confirm", key: LINE.key, event: LINE.event };
  const RELEASE = { ...CONFIRM, op: "release" };
  const send = async (...operations: object[]) => {
    const { code, state } = (await (await api.send("POST", "/v1/batch", { operations })).json()) as Record<
      string,
      unknown
    >;
    return [code, state];
  };

  it("is recorded if an earlier request has recorded the ID", async () => {
    await send(HOLD, CONFIRM);
    expect(await send(HOLD, CONFIRM)).toEqual(["EVENT_CONFLICT", "recorded"]);
    expect(await send(RELEASE, HOLD)).toEqual(["HOLD_NOT_FOUND", "recorded"]);
  });

  it("is absent if the ID is held, or an event has another amount", async () => {
    await send(HOLD);
    expect(await send({ ...HOLD, by: -2 })).toEqual(["EVENT_CONFLICT", undefined]);
    await send(LINE);
    expect(await send({ ...LINE, by: -2 })).toEqual(["EVENT_CONFLICT", undefined]);
  });

  it("is absent if only the refused batch would have recorded the ID", async () => {
    expect(await send(LINE, RELEASE)).toEqual(["HOLD_NOT_FOUND", undefined]);
    await send(HOLD);
    expect(await send(CONFIRM, HOLD)).toEqual(["EVENT_CONFLICT", undefined]);
  });
});
