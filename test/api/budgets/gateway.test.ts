/** The labels of the forward-auth route. */

import { hash } from "node:crypto";
import { expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { BudgetBench } from "../kits/budget-kit.ts";
import { expectRefusal, type Headers, RawConnection } from "../kits/kit.ts";

const GATE = "/v1/policies/tokens/gate?header=X-Customer";
const BY_CLIENT = `${GATE}&labels=key:X-Client`;

function check(api: BudgetBench, target: string, headers: Headers): Promise<Response> {
  return api.send("GET", target, undefined, { "Raftally-Token": "none", "X-Customer": "acme", ...headers });
}

it("a gateway's check meets the budget of its label, which RateLimit and Retry-After follow", async () => {
  const api = await BudgetBench.start();
  await api.budget("key=k1", 1);
  api.goTo("2030-01-31T23:59:00Z");
  const results = [];
  for (const key of ["k1", "k1", "k2"]) {
    const { status, headers } = await check(api, BY_CLIENT, { "X-Client": key });
    results.push([status, headers.get("ratelimit"), headers.get("retry-after")]);
  }
  expect(results).toEqual([
    [200, '"tokens";r=0;t=60', null],
    [429, '"tokens";r=0;t=60', "60"],
    [200, '"tokens";r=98;t=60', null],
  ]);
});

async function sendRaw(api: BudgetBench, lines: string) {
  const server = await serveApi(api.bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const head = `GET ${BY_CLIENT} HTTP/1.1\r\nHost: localhost\r\nRaftally-Token: none\r\nX-Customer: acme`;
  return await new RawConnection(server.port).send(`${head}\r\n${lines}\r\n\r\n`).answer();
}

it.for([[["key"]], [[]]])("a repeated header fails the check if the policy lists %j", async ([labels]) => {
  const api = await BudgetBench.start({ labels });
  const answer = await sendRaw(api, "X-Client: k1\r\nX-Client: k2");
  expect(answer).toMatchObject({ status: 500, body: expect.stringMatching(/MALFORMED_REQUEST.*x-client/) });
  expect(await api.counters()).toEqual({});
});

it.for(["X-Other: k1", "X-Client:", "X_Client: k1"])(
  "an end user who sends %j escapes no budget, because the check fails and names the label",
  async (lines) => {
    const api = await BudgetBench.start();
    const answer = await sendRaw(api, lines);
    expect(answer).toMatchObject({ status: 500, body: expect.stringMatching(/POLICY_CONFLICT.*key/) });
    expect(await api.counters()).toEqual({});
  },
);

it("a missing header of a name that the policy does not list counts in the part null", async () => {
  const api = await BudgetBench.start({ labels: [] });
  expect((await check(api, BY_CLIENT, {})).status).toBe(200);
  expect(await api.parts()).toEqual({ null: 1 });
});

it.for<[string, Headers, string]>([
  ["key:Authorization", { Authorization: "Bearer sk-1" }, "sk-1"],
  ["key:X-Api-Key", { "X-Api-Key": "sk-1" }, "sk-1"],
  ["key:X-Client", { "X-Client": "v".repeat(65) }, "v".repeat(65)],
  ["key:X-Client", { "X-Client": "a\tb" }, "a\tb"],
  ["key:x-customer&hash=true", {}, "acme"],
  ["key:X-Credentials", { "X-Credentials": "sk-1" }, "sk-1"],
  ["key:X-Client:hash", { "X-Client": "k1" }, "k1"],
  ["key:X-Session-Id:hash", { "X-Session-Id": "s1" }, "s1"],
  ["key:X-Key-Id:plain", { "X-Key-Id": "v".repeat(65) }, "v".repeat(65)],
])("the label of labels=%s with %j is a hash", async ([labels, headers, value]) => {
  const api = await BudgetBench.start();
  await check(api, `${GATE}&labels=${labels}`, headers);
  expect(await api.parts()).toEqual({ [hash("sha256", value)]: 1 });
});

it.for(["X-Key-Id", "X-Api-Key"])("the value of %s meets its budget with :plain", async (header) => {
  const api = await BudgetBench.start();
  await api.budget("key=k1", 1);
  const send = async () =>
    (await check(api, `${GATE}&labels=key:${header}:plain`, { [header]: "k1" })).status;
  expect([await send(), await send()]).toEqual([200, 429]);
});

it.for(["X-Key-Id", "X-Session-Id", "X-Token-Name"])(
  "a label from %s, which may be a secret, counts nothing without :plain or :hash",
  async (header) => {
    const api = await BudgetBench.start();
    const response = await check(api, `${GATE}&labels=key:${header}`, { [header]: "k1" });
    await expectRefusal(response, "GATEWAY_MISCONFIGURED", /^INVALID_QUERY: .*:hash.*:plain/);
    expect(await api.counters()).toEqual({});
  },
);

it("a label needs no :hash if its header is the subject's, and the URL has hash=true", async () => {
  const api = await BudgetBench.start();
  const target = "/v1/policies/tokens/gate?header=X-Key-Id&hash=true&labels=key:X-Key-Id";
  await check(api, target, { "X-Key-Id": "k1" });
  expect(await api.parts()).toEqual({ [hash("sha256", "k1")]: 1 });
});

it("each label comes from its own header", async () => {
  const api = await BudgetBench.start();
  await check(api, `${BY_CLIENT},app:X-App&hash=true`, { "X-Client": "k1", "X-App": "web" });
  expect([await api.parts("key"), await api.parts("app")]).toEqual([{ k1: 1 }, { web: 1 }]);
});

it.for([
  "",
  "key",
  "key:",
  "Key:A",
  "key:A:B",
  "key:A:",
  "key:A:hash:plain",
  "key:A,key:B",
  "key:A,b:A,c:A,d:A,e:A,f:A",
])("labels=%s is a misconfiguration", async (labels) => {
  const response = await check(await BudgetBench.start(), `${GATE}&labels=${labels}`, { A: "a", B: "b" });
  await expectRefusal(response, "GATEWAY_MISCONFIGURED", /^INVALID_QUERY: labels/);
});
