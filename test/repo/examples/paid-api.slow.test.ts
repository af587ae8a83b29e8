import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { serve } from "@hono/node-server";
import { expect, it, onTestFinished } from "vitest";
import { createApp } from "../../../examples/paid-api/app.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { startTestNode } from "../../../src/testing/index.ts";
import { until } from "../../support/until.ts";

it("the paid API example refuses a customer over quota with 429, and sends a warning email and an invoice", {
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
  const { app, subscribe, topUp } = await createApp(
    client,
    (await client.webhooks.add(`${url}/raftally`, { concurrency: 8 })).secret,
    {
      complete: async (prompt) => ({
        text: "ok",
        ...(prompt !== "no usage" && { tokens: Number(BigInt(prompt)) }),
        model: "large",
      }),
      sendEmail: async (id, customer, text) => void sent.set(id, [customer, text]),
      sendInvoice: async (id, customer, cents) => void sent.set(id, [customer, cents]),
    },
  );
  const ask = async (prompt: string) =>
    (await fetch(`${url}/complete/acme`, { method: "POST", body: prompt })).status;

  await client.subjects.update("acme", { plan: "pro", next: { plan: null, from: "2030-01-20T00:00:00Z" } });
  await subscribe("acme", "pro");
  expect((await client.subjects.get("acme")).next).toBeUndefined();
  await topUp("acme", "order-7", 10_000, await node.now());
  expect([await ask("fail"), await ask("107000"), await ask("22000"), await ask("1")]).toEqual([
    502, 200, 200, 429,
  ]);
  expect((await fetch(`${url}/raftally`, { method: "POST", body: "{}" })).status).toBe(400);
  await node.advance("26d");
  await until(() => sent.size === 2, "an email and an invoice");
  expect([...sent.values()]).toEqual([
    ["acme", "3000 tokens are left."],
    ["acme", 1_900n],
  ]);

  expect([await ask("no usage"), await ask("fail"), await ask("0")]).toEqual([200, 502, 200]);
  expect(await client.policies.subject("tokens", "acme")).toMatchObject({ used: 4_000n });
});
