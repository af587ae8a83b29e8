import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { serve } from "@hono/node-server";
import { expect, it, onTestFinished } from "vitest";
import { createApp } from "../../../examples/paid-api/app.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { startTestNode } from "../../../src/testing/index.ts";
import { until } from "../../support/until.ts";

it("the paid API example prices each call, refuses calls over a rate limit, a budget or the quota with 429, and sends warning emails and an invoice", {
  timeout: 120_000,
}, async () => {
  const node = await startTestNode({ now: "2030-01-10T00:00:00Z" });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, timeoutMs: 60_000 });
  const server = serve({ fetch: (request) => app.fetch(request), port: 0, hostname: "127.0.0.1" });
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const sent = new Map<string, unknown>();
  const { app, subscribe, topUp, setBudget } = await createApp(
    client,
    (await client.webhooks.add(`${url}/raftally`, { concurrency: 8 })).secret,
    {
      authenticate: async ({ headers }) => {
        const key = headers.get("x-key");
        return key ? { customer: "acme", project: "web", key } : undefined;
      },
      // The prompt is the number of output tokens, and then that of the cached input tokens.
      complete: async (_model, prompt) => {
        if (prompt === "no usage") return { text: "ok" };
        const [output = 0, cached = 0] = prompt.split(" ").map((one) => Number(BigInt(one)));
        const input = { prompt_tokens: 1 + cached, prompt_tokens_details: { cached_tokens: cached } };
        return { text: "ok", usage: { ...input, completion_tokens: output } };
      },
      sendEmail: async (id, customer, text) => void sent.set(id, [customer, text]),
      sendInvoice: async (id, customer, cents) => void sent.set(id, [customer, cents]),
    },
  );
  const ask = async (prompt: string, model = "large", key = "k1") =>
    (await fetch(`${url}/complete/${model}`, { method: "POST", body: prompt, headers: { "x-key": key } }))
      .status;
  const readUsed = async () => (await client.policies.subject("spend", "acme")).used;

  await client.subjects.update("acme", { plan: "pro", next: { plan: null, from: "2030-01-20T00:00:00Z" } });
  await subscribe("acme", "pro");
  expect((await client.subjects.get("acme")).next).toBeUndefined();
  await topUp("acme", "order-7", 500n, await node.now());
  expect([await ask("1", "large", ""), await ask("1", "huge"), await ask("fail")]).toEqual([401, 400, 502]);
  expect(await readUsed()).toBe(0n);
  expect([await ask("2", "small"), await readUsed()]).toEqual([200, 2n]);

  // A reservation of the large model needs just over 6 cents.
  await setBudget("acme", "key=k2", 7n);
  expect([await ask("4000", "large", "k2"), await ask("1", "large", "k2")]).toEqual([200, 429]);
  // The first of these calls uses up the tokens per minute of its model.
  expect([await ask("1640000"), await ask("1"), await ask("fail", "small")]).toEqual([200, 429, 502]);
  await node.advance("2m");
  expect(await ask("5355000")).toBe(200);
  await node.advance("2m");
  expect(await ask("1")).toBe(429);
  expect(await readUsed()).toBe(104_985_011n);
  expect((await fetch(`${url}/raftally`, { method: "POST", body: "{}" })).status).toBe(400);
  await node.advance("26d");
  await until(() => sent.size === 4, "three emails and an invoice");
  expect([...sent.values()]).toEqual([
    ["acme", expect.stringMatching(/key=k2.*80%/)],
    ["acme", expect.stringMatching(/key=k2.*refuse/)],
    ["acme", expect.stringContaining("$0.50")],
    ["acme", 7_999n],
  ]);

  expect([await ask("no usage"), await ask("fail")]).toEqual([200, 502]);
  expect(await readUsed()).toBe(60_024n);
  expect([await ask("1 1000"), await readUsed()]).toEqual([200, 60_024n + 318n]);
  await client.policies.override("rpm-small", "acme", { max: 1 });
  expect([await ask("1", "small"), await ask("1", "small"), await ask("1")]).toEqual([200, 429, 200]);
});
