import { expect, it } from "vitest";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { memoryCluster } from "../../client/memory-cluster.ts";
import { type Headers, INCREMENT, OPERATOR } from "../kits/kit.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

const ASSIGN = { method: "PATCH", path: "/v1/subjects/acme", body: { plan: "pro" } };

async function createBench(): Promise<LimitBench> {
  const bench = new LimitBench();
  await bench.put("api", { max: 5, per: "month" });
  await bench.ok("PUT", "/v1/plans/pro", { limits: { api: { max: 50 } } });
  return bench;
}

async function run(
  bench: LimitBench,
  calls: readonly unknown[],
  headers: Headers = {},
  path = "/v1/subject-calls",
) {
  const { results } = await bench.ok("POST", path, { calls }, headers);
  return (results as { call: number; status: number; body: Fields }[]).sort((a, b) => a.call - b.call);
}

it.each([
  ASSIGN,
  { ...ASSIGN, path: "/v1/subjects/a%2Fb?dryRun=true" },
  { ...ASSIGN, body: { plan: "none" } },
  { ...ASSIGN, body: undefined },
  { method: "GET", path: "/v1/subjects/acme", body: undefined },
  { method: "GET", path: "/v1/subjects/acme?limits=no", body: undefined },
  { method: "GET", path: "/v1/counters/a/events?limit=1", body: undefined },
])("$method $path with $body gets the same response inside /v1/subject-calls as alone", async (call) => {
  const [shared] = await run(await createBench(), [call]);
  const response = await (await createBench()).send(call.method, call.path, call.body);
  const alone = { ...((await response.json()) as Fields), instance: 0 };
  expect([shared?.status, { ...shared?.body, instance: 0 }]).toEqual([response.status, alone]);
});

it("a subject that is read with limits=false has its plan, and no limits", async () => {
  const bench = await createBench();
  await run(bench, [ASSIGN]);
  expect(await bench.ok("GET", "/v1/subjects/acme?limits=false")).toEqual({
    subject: "acme",
    plan: "pro",
    limits: [],
  });
});

it("/v1/subject-calls reaches no other route, and /v1/calls reaches no subject", async () => {
  const bench = await createBench();
  const others = [
    { method: "DELETE", path: ASSIGN.path },
    { method: "PATCH", path: "/v1/policies/api", body: { max: 1 } },
    { method: "GET", path: `${ASSIGN.path}/refusals` },
    { method: "PATCH", path: INCREMENT },
    { ...ASSIGN, path: "/v1/subjects/%2e." },
  ];
  expect((await run(bench, others)).map(({ status }) => status)).toEqual([400, 404, 404, 404, 404]);
  const results = await run(bench, [ASSIGN, { ...ASSIGN, method: undefined }], {}, "/v1/calls");
  expect(results.map(({ status }) => status)).toEqual([400, 404]);
});

it("each call inside /v1/subject-calls needs the permission of its own route", async () => {
  const bench = await createBench();
  const settings = {
    access: { may: {} },
    "token:t": { hash: hashOfToken("t"), may: { customers: ["api:acme:"] } },
  };
  for (const [name, value] of Object.entries(settings))
    await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  const calls = [
    ASSIGN,
    { ...ASSIGN, path: "/v1/subjects/other" },
    { method: "GET", path: "/v1/counters/a/events" },
  ];
  const results = await run(bench, calls, { Authorization: "Bearer t" });
  expect(results.map(({ status }) => status)).toEqual([200, 403, 403]);
});

it.each([
  { shareSubjectCalls: true, fault: "none", isShared: true },
  { shareSubjectCalls: true, fault: "a lost response", isShared: true },
  { shareSubjectCalls: true, fault: "a node without the route", isShared: false },
  { shareSubjectCalls: false, fault: "none", isShared: false },
])(
  "a client with shareSubjectCalls $shareSubjectCalls changes 100 plans once, each with its reason (fault: $fault)",
  async ({ shareSubjectCalls, fault, isShared }) => {
    const cluster = memoryCluster();
    await cluster.client.policies.put("api", { max: 5, per: "month" });
    await cluster.client.plans.put("pro", { limits: { api: { max: 50 } } });
    let requests = 0;
    cluster.intercept = async (line, send) => {
      if (line !== "POST /v1/subject-calls") return send();
      // The first request is the probe.
      if (++requests > 1 && fault === "a node without the route") return new Response("", { status: 404 });
      const response = await send();
      if (requests !== 2 || fault !== "a lost response") return response;
      await response.text();
      throw new TypeError("the connection broke");
    };
    const client = cluster.connect({
      token: OPERATOR,
      shareRequests: true,
      shareSubjectCalls,
    });
    const names = Array.from({ length: 100 }, (_, at) => `c${at}`);
    const results = await Promise.all(
      names.map((name) => client.subjects.update(name, { plan: "pro" }, { reason: `for ${name}` })),
    );
    expect(results).toMatchObject(names.map((subject) => ({ subject, plan: "pro", changed: true })));
    const { changes } = await client.changes.page({ subject: "c99" });
    expect(changes.filter(({ kind }) => kind === "assignment")).toMatchObject([{ reason: "for c99" }]);
    expect(cluster.sent.filter(({ line }) => line.startsWith("PATCH")).length < names.length).toBe(isShared);
  },
);
