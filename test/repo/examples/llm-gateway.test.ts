/** The plans, credits, notices and invoices of the LLM gateway, with a clock that the test sets. */

import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { createGateway } from "../../../examples/llm-gateway/gateway.ts";
import { writeInvoices } from "../../../examples/llm-gateway/invoices.ts";
import type { Completion } from "../../../examples/llm-gateway/model.ts";
import { sendNotices } from "../../../examples/llm-gateway/notices.ts";
import { setUp } from "../../../examples/llm-gateway/plans.ts";
import { NotBilled } from "../../../src/client/index.ts";
import { memoryCluster, syncClock } from "../../client/memory-cluster.ts";

async function* model({ prompt, maxTokens }: Completion, signal: AbortSignal): AsyncGenerator<string> {
  if (prompt === "wait") await once(signal, "abort");
  else yield* Array<string>(maxTokens).fill("word");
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
      body: JSON.stringify({ customer: "acme", prompt: "", maxTokens: 1, ...fields }),
    });
  const idle = () =>
    vi.waitUntil(async () => (await client.policies.subject("llm-streams", "acme")).used === 0n, 20_000);
  const complete = async (model: string, maxTokens: number): Promise<number> => {
    const response = await post({ model, maxTokens });
    await response.text();
    await idle();
    return response.status;
  };
  const directory = mkdtempSync(join(tmpdir(), "llm-gateway-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const invoiceMarch = async (): Promise<unknown> => {
    service.time = Date.parse("2030-04-03T00:00:00Z");
    await client.increment("tick");
    await writeInvoices({ client, policy: "llm-tokens", directory, pageSize: 10 });
    return JSON.parse(readFileSync(join(directory, "1.json"), "utf8"));
  };
  return { client, service, directory, post, idle, complete, invoiceMarch };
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
  const { service, complete } = await start();
  await complete("small", 1);
  const { index } = service;
  await complete("small", 1);
  expect(service.index - index).toBe(2);
});

it("a customer who uses up the quota and then prepaid credits gets each warning (80%, 100%, credits) once, and an invoice by model", async () => {
  const { client, directory, complete, invoiceMarch } = await start();
  // The job must skip the notices of the kinds `low` and `refused`.
  await client.policies.update("llm-tokens", { notifyBelow: 5 });
  const sent: string[] = [];
  const notify = (total: number): Promise<void> => {
    const stop = new AbortController();
    const send = (customer: string, text: string): void => {
      if (sent.push(`${customer} ${/\d+%|credits/.exec(text)}`) === total) stop.abort();
    };
    return sendNotices({ client, directory, signal: stop.signal, send });
  };
  expect([await complete("small", 17), await complete("large", 13)]).toEqual([200, 429]);
  await notify(1);
  await client.grants.put("llm-tokens", "acme", "order-7", { amount: 10 });
  expect([await complete("large", 13), await complete("small", 1)]).toEqual([200, 429]);
  await notify(3);
  expect(sent.sort()).toEqual(["acme 100%", "acme 80%", "acme credits"]);

  expect(await invoiceMarch()).toMatchObject({
    tokens: 30,
    models: { small: 17, large: 13 },
    prepaid: 10,
    cents: 0,
  });
});

it("reports a settlement that is not billed, and does not retry it", async () => {
  const errors: unknown[] = [];
  const { client, service, post } = await start((error) => errors.push(error));
  await client.policies.update("llm-tokens", { expires: "40d" });
  const response = await post({ prompt: "wait" });
  service.time = Date.parse("2030-08-01T00:00:00Z");
  await client.increment("tick");
  await response.body?.cancel();
  await vi.waitUntil(() => errors.length > 0, 20_000);
  expect(String(errors)).toContain(NotBilled.name);
});

it("the invoice job fails after its last invoice if a month has expired, and continues from the checkpoint that it names", async () => {
  const { client, service, directory, complete } = await start();
  await client.policies.update("llm-tokens", { expires: "40d" });
  for (const time of ["2030-04-10", "2030-05-20"]) {
    await complete("small", 1);
    service.time = Date.parse(time);
    await client.increment("tick");
  }
  const job = { client, policy: "llm-tokens", directory, pageSize: 10 };
  const failure = await writeInvoices(job).catch(String);
  expect(readdirSync(directory)).toEqual(["1.json"]);
  writeFileSync(join(directory, "checkpoint"), /2030-\S+Z/.exec(String(failure))?.[0] ?? "");
  expect(await writeInvoices(job)).toMatchObject({ numbers: [] });
});

it("bills a Pro customer for usage above the quota, and responds with 429 to a request that would exceed the plan's overage cap", async () => {
  const { client, complete, invoiceMarch } = await start();
  await client.subjects.update("acme", { plan: "pro" });
  expect([await complete("small", 1_200), await complete("small", 2_801)]).toEqual([200, 429]);
  expect(await invoiceMarch()).toMatchObject({ tokens: 1_200, overage: 200, cents: 30 });
});
