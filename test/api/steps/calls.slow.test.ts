import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { splitUsualCalls } from "../../../src/api/request/shared-call.ts";
import { CALLS_MAX } from "../../../src/base/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { CallerTurns } from "../../../src/node/service/index.ts";
import { get, type Headers, INCREMENT, post } from "../kits/kit.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

const CHECK = { path: "/v1/limit", body: { policy: "api", subject: "acme" } };

async function run(bench: LimitBench, calls: readonly unknown[], headers: Headers = {}) {
  const { results } = await bench.ok("POST", "/v1/calls", { calls }, headers);
  return (results as { call: number; status: number; body: Fields }[]).sort((a, b) => a.call - b.call);
}

it("gives each call inside /v1/calls the same response as a separate request to its route", async () => {
  const calls = [
    CHECK,
    { path: "/v1/limit", body: { policy: "none", subject: "acme" } },
    { path: "/v1/limit" },
    { path: "/v1/usage", body: { policy: "api", subject: "b\n", event: "e", by: 7 } },
    { path: "/v1/counters/a%2Fb/increment" },
    { path: "/v1/counters/%zz/increment" },
    { path: INCREMENT, body: { by: 1.5 } },
    { path: INCREMENT, body: { by: 2, max: 1 } },
    { path: INCREMENT, headers: { "raftally-session": "id=9" } },
  ];
  const [shared, single] = [new LimitBench(), new LimitBench()];
  for (const bench of [shared, single]) {
    await bench.put("api", { max: 5, per: "month" });
    await bench.limit({ policy: "api", subject: "first" });
  }
  const comparable = (body: unknown) => ({ ...(body as Fields), instance: 0, index: 0, revision: 0 });
  for (const { call, status, body } of await run(shared, calls)) {
    const given: { path?: string; body?: object; headers?: Headers } = calls[call] ?? {};
    const response = await single.send("POST", `${given.path}`, given.body, given.headers);
    expect([status, comparable(body)]).toEqual([response.status, comparable(await response.json())]);
  }
  expect(await shared.counters()).toEqual(await single.counters());
});

it("two limit checks inside /v1/calls are each counted once if their policy's time zone has changed since the previous request", async () => {
  const bench = new LimitBench();
  await bench.put("api", { max: 5, per: "month" });
  await run(bench, [CHECK]);
  await bench.put("api", { max: 5, per: "month", zone: "Asia/Tokyo" });
  const results = await run(bench, [CHECK, CHECK]);
  expect(results.map(({ body }) => body["used"]).sort()).toEqual([2, 3]);
});

it("a limit check inside /v1/calls is refused without a Raft log write if its subject has already used up the limit", async () => {
  const bench = new LimitBench();
  await bench.put("api", { max: 1, window: "1m" });
  for (const allowed of [true, false])
    expect(await run(bench, [CHECK])).toMatchObject([{ body: { allowed } }]);
  const { index } = bench.service;
  expect(await run(bench, [CHECK])).toMatchObject([{ body: { allowed: false } }]);
  expect(bench.service.index).toBe(index);
});

it("/v1/calls refuses only its malformed calls and those to unsupported routes, and runs the others", async () => {
  const calls = [
    null,
    { path: INCREMENT, headers: { authorization: "x" } },
    { path: "/v1/calls" },
    { path: "/v1/counters/a?by=2/increment" },
    { path: INCREMENT },
  ];
  expect((await run(new LimitBench(), calls)).map(({ status }) => status)).toEqual([400, 400, 404, 400, 200]);
});

it("an increment by 2^53 + 1 inside /v1/calls returns that exact value", async () => {
  const { bench } = new LimitBench();
  const body = `{"calls":[{"path":"${INCREMENT}","body":{"by":9007199254740993}}]}`;
  expect(await (await post(bench, "/v1/calls", { body })).text()).toContain('"value":9007199254740993');
});

it.each([CHECK, { path: INCREMENT, body: { by: 2 } }])(
  "a call to $path inside /v1/calls gets the replayed response if a separate request has already used its idempotency key",
  async (call) => {
    const bench = new LimitBench();
    await bench.put("api", { max: 5, window: "1m" });
    const headers = { "idempotency-key": "k" };
    const { index: _, ...body } = await bench.ok("POST", call.path, call.body, headers);
    expect(await run(bench, [{ ...call, headers }])).toMatchObject([{ replayed: true, body }]);
  },
);

it("inside one /v1/calls request, the calls that the token may not make get 403, and the others succeed", async () => {
  const bench = new LimitBench();
  await bench.put("api", { max: 5, per: "day" });
  const settings = {
    access: { may: {} },
    "token:t": { hash: hashOfToken("t"), may: { limit: ["api:acme:"] } },
    "token:u": { hash: hashOfToken("u"), may: { count: ["own:"] } },
  };
  for (const [name, value] of Object.entries(settings))
    await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  const others = [
    { ...CHECK, body: { policy: "api", subject: "other" } },
    { path: "/v1/usage", body: { ...CHECK.body, event: "e" } },
    { path: INCREMENT },
  ];
  const statuses = async (calls: readonly unknown[], token: string) =>
    (await run(bench, calls, { Authorization: `Bearer ${token}` })).map(({ status }) => status);
  // The first request reads the policy, and the second has it cached.
  for (const _ of [1, 2]) expect(await statuses([CHECK, ...others], "t")).toEqual([200, 403, 403, 403]);
  expect(
    await statuses(
      ["/v1/counters/own:1/increment", INCREMENT].map((path) => ({ path, headers: {}, body: {} })),
      "u",
    ),
  ).toEqual([200, 403]);
});

it("counts each call inside /v1/calls against the node's request rate limit", async () => {
  const bench = new LimitBench({ rateLimit: { requests: 3, seconds: 600 } });
  const results = await run(bench, Array(5).fill({ path: INCREMENT }));
  expect(results.map(({ status }) => status)).toEqual([200, 200, 200, 429, 429]);
});

it("/v1/calls accepts 256 calls in a request and counts each in the metrics, but refuses 257 with 400", async () => {
  const bench = new LimitBench();
  const calls = Array(CALLS_MAX + 1).fill({ path: INCREMENT });
  expect((await bench.send("POST", "/v1/calls", { calls })).status).toBe(400);
  await run(bench, calls.slice(1));
  expect(await bench.counters()).toEqual({ hits: CALLS_MAX });
  expect(await (await get(bench.bench, "/metrics")).text()).toMatch(
    /_count\{[^}]*:key\/increment[^}]*\} 256\n/,
  );
});

it("the fast parser for /v1/calls bodies returns the same calls as JSON.parse for every randomly edited body that it accepts", async () => {
  const text = JSON.stringify({
    calls: [
      { path: INCREMENT, headers: {}, body: { by: -12 } },
      { path: "/v1/limit", headers: { "raftally-session": "id=1" }, body: { policy: "a", subject: "}},{" } },
      { path: INCREMENT, headers: { "idempotency-key": '"k-1"' }, body: {} },
      { path: "/v1/limit", headers: {}, body: { limits: [{ cost: 5 }], labels: { a: "}]", b: null } } },
      { path: "/v1/usage", headers: {}, body: { events: [{ by: 5, labels: { a: "x" } }] } },
      { path: "/v1/limit", headers: {}, body: { limits: [{ cost: 0 }, { cost: 5 }, {}], renew: true } },
      { path: "/v1/limit", headers: {}, body: { subject: 'größe "a\\b"\n\u0001', dryRun: false } },
    ],
  });
  expect(splitUsualCalls(text)).toHaveLength(7);
  const edit = fc.tuple(fc.nat(text.length), fc.nat(3), fc.constantFrom("", ...'"\\{}[],:0a \n', "]}"));
  const property = fc.property(fc.array(edit, { maxLength: 2 }), (edits) => {
    const edited = edits.reduce(
      (all, [at, cut, added]) => all.slice(0, at) + added + all.slice(at + cut),
      text,
    );
    const calls = splitUsualCalls(edited) as { body: string }[] | undefined;
    if (calls !== undefined)
      expect({ calls: calls.map((call) => ({ ...call, body: JSON.parse(call.body) })) }).toEqual(
        JSON.parse(edited),
      );
  });
  await fc.assert(property, { seed: 1, numRuns: 5_000 });
});

it("the fast parser for /v1/calls bodies takes a text of half a million escapes", () => {
  const calls = [{ path: "/v1/limit", headers: {}, body: { subject: "\n".repeat(500_000) } }];
  expect(splitUsualCalls(JSON.stringify({ calls }))).toHaveLength(1);
});

it.for([
  { limits: 1, weights: [200] },
  { limits: 2, weights: [256, 144] },
  { limits: 3, weights: [258, 258, 84] },
])(
  "beside another caller, 200 checks of $limits limits inside /v1/calls take turns with the weights $weights",
  async ({ limits, weights }) => {
    const turns = new CallerTurns(() => undefined);
    const bench = new LimitBench({ turns });
    await bench.put("api", { max: 1_000, window: "1m" });
    const body = {
      limits: Array.from({ length: limits }, (_, at) => ({ policy: "api", subject: `s${at}` })),
    };
    await bench.limit(body);
    vi.spyOn(turns, "isAlone").mockReturnValue(false);
    const taken = vi.spyOn(turns, "run");
    const results = await run(bench, Array(200).fill({ path: "/v1/limit", headers: {}, body }));
    expect(taken.mock.calls.map(([, weigh]) => weigh())).toEqual(weights);
    expect(new Set(results.map(({ body }) => body["used"])).size).toBe(200);
  },
);

it("a usage event gets the same result whether its field order selects the fast body parser or the general one", async () => {
  const [usual, other] = [new LimitBench(), new LimitBench()];
  for (const bench of [usual, other]) await bench.put("tokens", { max: 5, per: "month" });
  const text = (...more: string[]) =>
    fc.oneof({ arbitrary: fc.string({ maxLength: 3 }), weight: 3 }, fc.constantFrom(...more));
  const fields = {
    policy: fc.constantFrom("tokens", "tokens", "tokens", ".a", "other"),
    subject: text("é", "a".repeat(600)),
    by: fc.constantFrom(0, 7, -1, 1.5, 999_999_999_999_999),
    event: text("e".repeat(512), "e".repeat(513)),
    label: text("l".repeat(64), "l".repeat(65)),
  };
  const events = fc.record(fields, { requiredKeys: ["policy", "subject", "event"] });
  for (const { policy, subject, by, event, label } of await fc.sample(events, { seed: 1, numRuns: 300 })) {
    const [expected] = await run(other, [{ path: "/v1/usage", body: { label, event, by, subject, policy } }]);
    const [result] = await run(usual, [{ path: "/v1/usage", body: { policy, subject, by, event, label } }]);
    expect({ ...result?.body, instance: "" }).toEqual({ ...expected?.body, instance: "" });
  }
  const report = "/v1/usage?policy=tokens&groupBy=label";
  expect((await usual.ok("GET", report))["usage"]).toEqual((await other.ok("GET", report))["usage"]);
});
