/** The customer acme of a paid API, for the test and the screenshot of a subject's page. */

import { RaftallyClient } from "../../src/client/index.ts";
import type { TestNode } from "../../src/testing/index.ts";

export const CUSTOMER_NOW = "2030-03-21T09:30:00Z";

/** Gives acme two closed months. It then has 2,400 tokens left, and ten calls for 3,000 are refused. */
export async function createCustomer({ url, token }: TestNode): Promise<RaftallyClient> {
  const client = new RaftallyClient({ urls: [url], token, discoverMs: 0, timeoutMs: 60_000 });
  const { policies, plans } = client;
  const tokens = { policy: "tokens", subject: "acme" };
  await policies.put("tokens", { max: 10_000, per: "month" });
  await policies.put("api", { max: 60, window: "1m", algorithm: "sliding" });
  await policies.put("jobs", { max: 2, algorithm: "concurrent" });
  await plans.put("pro", { limits: { tokens: { max: 50_000 } } });
  await plans.put("team", { limits: { tokens: { max: 200_000 } } });
  await client.usage.record([
    { ...tokens, event: "job-1", by: 8_200, at: "2030-01-20T12:00:00Z" },
    { ...tokens, event: "=1+1", label: '@<b>a,"b"', by: 11_000, at: "2030-02-10T12:00:00Z" },
  ]);
  await client.limit({ ...tokens, cost: -500, at: "2030-02-11T12:00:00Z" });
  await policies.update("tokens", { lateEvents: "3d" });
  await client.subjects.update("acme", { plan: "pro" });
  await policies.override("jobs", "acme", { max: 5 });
  await client.grants.put("tokens", "acme", "order-7", { amount: 5_000, expires: "90d" });
  const days = Array.from({ length: 20 }, (_, day) => ({
    ...tokens,
    event: `call-${day}`,
    label: ["large", "small", "large", "embeddings", "small"][day % 5],
    by: 1_230 + 100 * day + 300 * ((day * 3) % 4),
    at: new Date(Date.UTC(2030, 2, day + 1, 12)),
  }));
  await client.usage.record(days);
  await client.limit({ policy: "jobs", subject: "acme", cost: 2, hold: "1h" });
  await client.limit({ policy: "api", subject: "acme", cost: 14 });
  for (let call = 0; call < 10; call++) await client.limit({ ...tokens, cost: 3_000 });
  return client;
}
