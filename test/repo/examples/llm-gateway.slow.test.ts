/** The prices, plans, budgets, credits, notices and invoices of the LLM gateway, with a clock that the test sets. */

import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { createGateway } from "../../../examples/llm-gateway/gateway.ts";
import { writeInvoices } from "../../../examples/llm-gateway/invoices.ts";
import { type Chunk, type Completion, fakeModel } from "../../../examples/llm-gateway/model.ts";
import { sendNotices } from "../../../examples/llm-gateway/notices.ts";
import { setUp } from "../../../examples/llm-gateway/plans.ts";
import { NotBilled } from "../../../src/client/index.ts";
import { memoryCluster, syncClock } from "../../client/memory-cluster.ts";

/** Each word of the prompt is a token. Some prompts select a behavior. */
async function* model(completion: Completion, signal: AbortSignal): AsyncGenerator<Chunk> {
  const { prompt, maxTokens } = completion;
  if (prompt.includes("think")) return yield* fakeModel(completion, signal);
  if (prompt === "refuse") throw new Error("the model is overloaded");
  if (prompt === "mute") return yield { text: "word" };
  const output = prompt === "wait" ? 0 : prompt === "fail" ? 2 : maxTokens;
  yield { usage: { prompt_tokens: prompt.match(/\S+/g)?.length ?? 0, completion_tokens: output } };
  yield { text: "word" };
  if (prompt === "wait") await once(signal, "abort");
  if (prompt === "fail") throw new Error("the model is overloaded");
}

async function start(onError = (error: unknown): void => expect.soft(error).toBeUndefined()) {
  const cluster = memoryCluster();
  syncClock(cluster);
  const { client, service } = cluster;
  await setUp(client, "month");
  await client.subjects.update("acme", { plan: "free" });
  const gateway = createGateway({ client, model, onError });
  onTestFinished(() => gateway.close().closeAllConnections());
  await once(gateway.listen(0, "127.0.0.1"), "listening");
  const post = (fields: object): Promise<Response> =>
    fetch(`http://127.0.0.1:${(gateway.address() as AddressInfo).port}`, {
      method: "POST",
      body: JSON.stringify({ customer: "acme", key: "k1", prompt: "", maxTokens: 1, ...fields }),
    });
  const idle = () =>
    vi.waitUntil(async () => (await client.policies.subject("llm-streams", "acme")).used === 0n, 20_000);
  const complete = async (model: string, maxTokens: number): Promise<number> => {
    const response = await post({ model, maxTokens });
    await response.text();
    await idle();
    return response.status;
  };
  /** Returns the last line of the response. */
  const ask = async (fields: object): Promise<unknown> => {
    const text = await (await post(fields)).text();
    await idle();
    return JSON.parse(text.trim().split("\n").at(-1) ?? "");
  };
  const readBudgets = async () =>
    Object.fromEntries(
      (await client.budgets.list("llm-spend", "acme")).map(({ name, used }) => [name, used]),
    );
  const directory = mkdtempSync(join(tmpdir(), "llm-gateway-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const invoiceMarch = async (): Promise<unknown> => {
    service.time = Date.parse("2030-04-03T00:00:00Z");
    await client.increment("tick");
    await writeInvoices({ client, policy: "llm-spend", directory, pageSize: 10 });
    return JSON.parse(readFileSync(join(directory, "1.json"), "utf8"));
  };
  const sent: string[] = [];
  /** Runs the job until it has sent `total` messages in all its runs, and returns them. */
  const notify = async (total: number): Promise<string[]> => {
    const stop = new AbortController();
    const send = (customer: string, text: string): void => {
      const facts = text.match(/\d+%|credits|\w+=\w+|refuse/g)?.join(" ");
      if (sent.push(`${customer} ${facts}`) === total) stop.abort();
    };
    await sendNotices({ client, directory, signal: stop.signal, send });
    return sent.toSorted();
  };
  return { client, service, directory, post, idle, complete, ask, readBudgets, notify, invoiceMarch };
}

it("refuses a free customer's third concurrent stream with 429, allows it after an upgrade, and frees the streams on disconnect", async () => {
  const { client, post, idle } = await start();
  const wait = (): Promise<Response> => post({ prompt: "wait" });
  const responses = [await wait(), await wait(), await wait()];
  await client.subjects.update("acme", { plan: "pro" });
  responses.push(await wait());
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 429, 200]);
  for (const { body } of responses) await body?.cancel();
  await idle();
});

it("appends exactly two log entries for each completion request", async () => {
  const { client, service, complete } = await start();
  for (const name of ["total", "key=k1"]) await client.budgets.put("llm-spend", "acme", name, { max: 100 });
  await complete("small", 1);
  const { index } = service;
  await complete("small", 1);
  expect(service.index - index).toBe(2);
});

it("a customer who uses up the quota and then prepaid credits gets each warning (80%, 100%, credits) once, and an invoice by model", async () => {
  const { client, complete, notify, invoiceMarch } = await start();
  // The job must skip the notices of the kinds `low` and `refused`.
  await client.policies.update("llm-spend", { notifyBelow: 5 });
  await client.policies.override("llm-spend", "acme", { max: 200 });
  expect([await complete("small", 275), await complete("large", 9)]).toEqual([200, 429]);
  await notify(1);
  await client.grants.put("llm-spend", "acme", "order-7", { amount: 100 });
  expect([await complete("large", 9), await complete("small", 1)]).toEqual([200, 429]);
  expect(await notify(3)).toEqual(["acme 100%", "acme 80%", "acme credits"]);

  expect(await invoiceMarch()).toMatchObject({
    used: 300,
    models: { small: 165, large: 135 },
    prepaid: 100,
    cents: 0,
  });
});

it.for([
  { model: "large", prompt: "a b c", maxTokens: 2, microdollars: 39 },
  { model: "small", prompt: "a b c d", maxTokens: 4, microdollars: 3 },
  { model: "small", prompt: "a b c", maxTokens: 1, microdollars: 2 },
])(
  "bills $microdollars microdollars, rounded up once, for $prompt and $maxTokens output tokens of the $model model",
  async ({ microdollars, ...fields }) => {
    const { ask, invoiceMarch } = await start();
    expect(await ask(fields)).toMatchObject({ microdollars });
    expect(await invoiceMarch()).toMatchObject({ used: microdollars, calls: [{ cost: microdollars }] });
  },
);

it("bills the reasoning tokens as output, and a cached prompt at its own price", async () => {
  const { client, ask } = await start();
  const call = { model: "large", prompt: "think about my ten words of this prompt once more", maxTokens: 4 };
  expect([await ask(call), await ask(call)]).toMatchObject([{ microdollars: 90 }, { microdollars: 63 }]);
  expect(await client.policies.subject("llm-tpm-large", "acme")).toMatchObject({ used: 28n });
});

it("limits the requests and the tokens per minute of each model, and Pro raises them", async () => {
  const { client, ask } = await start();
  await client.grants.put("llm-spend", "acme", "order-7", { amount: 5_000_000 });
  // Each call reserves 14,000 of the 30,000 tokens, and uses 4,001.
  const call = { model: "large", prompt: "x".repeat(10_000), maxTokens: 4_000 };
  for (let count = 0; count < 4; count++) expect(await ask(call)).toMatchObject({ microdollars: 60_003 });
  expect(await ask(call)).toEqual({ error: expect.stringContaining("llm-tpm-large") });
  await client.limit({ policy: "llm-rpm-large", subject: "acme", cost: 26 });
  expect(await ask({ model: "large" })).toEqual({ error: expect.stringContaining("llm-rpm-large") });
  expect(await ask({ ...call, model: "small" })).toMatchObject({ microdollars: 2_401 });
  await client.subjects.update("acme", { plan: "pro" });
  expect(await ask(call)).toMatchObject({ microdollars: 60_003 });
});

it.for([
  { prompt: "refuse", microdollars: 0, tokens: 0n },
  { prompt: "mute", microdollars: 162, tokens: 14n },
])(
  "bills $microdollars microdollars for the prompt $prompt, whose model reports no usage",
  async ({ prompt, microdollars, tokens }) => {
    const { client, ask } = await start(() => {});
    expect(await ask({ model: "large", prompt, maxTokens: 10 })).toMatchObject({ microdollars });
    const read = async (policy: string) => {
      const { used, held = 0n } = await client.policies.subject(policy, "acme");
      return used + held;
    };
    const counts = await Promise.all(["llm-rpm-large", "llm-tpm-large", "llm-spend"].map(read));
    expect(counts).toEqual([1n, tokens, BigInt(microdollars)]);
  },
);

it.for([{ model: "huge" }, { model: "constructor" }, { key: undefined }, { project: "" }])(
  "responds to %o with 400, and reserves nothing",
  async (fields) => {
    const { service, post } = await start();
    const { index } = service;
    expect([(await post(fields)).status, service.index]).toEqual([400, index]);
  },
);

it("refuses a call that exceeds the budget of its key, its project or its customer, and names that budget", async () => {
  const { client, ask, readBudgets } = await start();
  for (const [name, max] of Object.entries({ "key=k1": 30, "project=web": 60, total: 90 }))
    await client.budgets.put("llm-spend", "acme", name, { max });
  const callers = [
    { budget: "key=k1", project: "web", key: "k1" },
    { budget: "project=web", project: "web", key: "k2" },
    { budget: "total", key: "k3" },
  ];
  for (const { budget, ...labels } of callers) {
    const call = { ...labels, model: "large", maxTokens: 2 };
    expect(await ask(call)).toMatchObject({ microdollars: 30 });
    expect(await ask(call)).toEqual({ error: expect.stringContaining(budget) });
  }
  expect(await readBudgets()).toEqual({ "key=k1": 30n, "project=web": 60n, total: 90n });
});

it("warns a customer when a budget reaches its threshold, and when it begins to refuse calls", async () => {
  const { client, complete, notify } = await start();
  await client.budgets.put("llm-spend", "acme", "key=k1", { max: 100, notifyAt: [75] });
  expect([await complete("large", 5), await complete("large", 2)]).toEqual([200, 429]);
  expect(await notify(2)).toEqual(["acme 75% key=k1", "acme key=k1 refuse"]);
});

it("a stream whose model fails costs the usage that it has reported, and frees the rest of its budget", async () => {
  const { client, ask, readBudgets } = await start(() => {});
  await client.budgets.put("llm-spend", "acme", "key=k1", { max: 1_512 });
  expect(await ask({ model: "large", prompt: "fail", maxTokens: 100 })).toMatchObject({ microdollars: 33 });
  expect(await ask({ model: "large", maxTokens: 98 })).toMatchObject({ microdollars: 1_470 });
  expect(await readBudgets()).toEqual({ "key=k1": 1_503n });
});

it("a stream that is disconnected after its hold has expired still counts in its budget", async () => {
  const { client, service, post, readBudgets } = await start();
  await client.budgets.put("llm-spend", "acme", "project=web", { max: 100 });
  const response = await post({ project: "web", model: "large", prompt: "wait" });
  service.time += 120_000;
  await client.increment("tick");
  await response.body?.cancel();
  await expect.poll(readBudgets, { timeout: 20_000 }).toEqual({ "project=web": 3n });
});

it("reports a settlement that is not billed, and does not retry it", async () => {
  const errors: unknown[] = [];
  const { client, service, post } = await start((error) => errors.push(error));
  await client.policies.update("llm-spend", { expires: "40d" });
  const response = await post({ prompt: "wait" });
  service.time = Date.parse("2030-08-01T00:00:00Z");
  await client.increment("tick");
  await response.body?.cancel();
  await vi.waitUntil(() => errors.length > 0, 20_000);
  expect(String(errors)).toContain(NotBilled.name);
});

it("the invoice job fails after its last invoice if a month has expired, and continues from the checkpoint that it names", async () => {
  const { client, service, directory, complete } = await start();
  await client.policies.update("llm-spend", { expires: "40d" });
  for (const time of ["2030-04-10", "2030-05-20"]) {
    await complete("small", 1);
    service.time = Date.parse(time);
    await client.increment("tick");
  }
  const job = { client, policy: "llm-spend", directory, pageSize: 10 };
  const failure = await writeInvoices(job).catch(String);
  expect(readdirSync(directory)).toEqual(["1.json"]);
  writeFileSync(join(directory, "checkpoint"), /2030-\S+Z/.exec(String(failure))?.[0] ?? "");
  expect(await writeInvoices(job)).toMatchObject({ numbers: [] });
});

it("the invoice job writes its invoices and its checkpoint, and reports a counter that is on no invoice once", async () => {
  const { client, service, directory, complete } = await start();
  await complete("small", 1);
  const { key } = await client.increment("llm-spend:acme", { by: 7, per: "month", anchor: "2030-01-02" });
  service.time = Date.parse("2030-05-01");
  await client.increment("tick");
  const job = { client, policy: "llm-spend", directory, pageSize: 1 };
  expect(await writeInvoices(job)).toMatchObject({ numbers: [1n], leftOut: [{ key, value: 7n }] });
  expect(await writeInvoices(job)).toMatchObject({ numbers: [], leftOut: [] });
});

it.for([
  { overage: 14_999, cents: 1 },
  { overage: 15_000, cents: 2 },
])("bills $cents cents for a Pro customer's overage of $overage microdollars", async ({ overage, cents }) => {
  const { client, complete, invoiceMarch } = await start();
  await client.subjects.update("acme", { plan: "pro" });
  const by = 10_000_000 + overage - 15_000;
  const labels = { project: null, key: null };
  await client.usage.record({ policy: "llm-spend", subject: "acme", event: "earlier", by, labels });
  // Each of these calls alone would round to 0 cents.
  for (let call = 0; call < 4; call++) await complete("large", 250);
  expect(await invoiceMarch()).toMatchObject({ used: 10_000_000 + overage, overage, cents });
});

it("responds with 429 to a call that could exceed the overage cap of Pro", async () => {
  const { client, complete } = await start();
  await client.subjects.update("acme", { plan: "pro" });
  const labels = { project: null, key: null };
  await client.usage.record({
    policy: "llm-spend",
    subject: "acme",
    event: "earlier",
    by: 40_000_000 - 30,
    labels,
  });
  expect([await complete("large", 3), await complete("large", 2)]).toEqual([429, 200]);
});
