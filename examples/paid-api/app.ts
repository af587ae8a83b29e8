/** A paid API that stores nothing of its own. docs/how-to/webhooks.md explains it. */

import { Hono } from "hono";
import { InvalidWebhook, type RaftallyClient, verifyWebhook } from "../../src/client/index.ts";

/** Your model, your mailer and your payment provider. The last two must ignore a repeated `id`. */
export interface Services {
  complete(prompt: string): Promise<{ text: string; tokens?: number; model: string }>;
  sendEmail(id: string, customer: string, text: string): Promise<void>;
  sendInvoice(id: string, customer: string, cents: bigint): Promise<void>;
}

interface PaidApi {
  readonly app: Hono;
  subscribe(customer: string, plan: string | null): Promise<unknown>;
  topUp(customer: string, order: string, amount: number, paidAt: Date): Promise<unknown>;
}

export async function createApp(
  client: RaftallyClient,
  secret: string,
  services: Services,
): Promise<PaidApi> {
  await client.policies.put("tokens", { max: 10_000, per: "month", lateEvents: "3d", notifyBelow: 5_000 });
  await client.plans.put("pro", { limits: { tokens: { max: 100_000, maxOverage: 20_000 } } });
  const subscribe = (customer: string, plan: string | null) =>
    client.subjects.update(customer, { plan, next: null });
  const topUp = (customer: string, order: string, amount: number, paidAt: Date) =>
    client.grants.put("tokens", customer, order, { amount, asOf: paidAt });

  const app = new Hono();
  app.post("/complete/:customer", async (c) => {
    const [subject, cost] = [c.req.param("customer"), 4_000];
    const call = await client.reserve([{ policy: "tokens", subject, cost }], { hold: "5m" });
    if (!call.allowed) return c.text("Your tokens are used up.", 429);
    const answer = await services.complete(await c.req.text()).catch(() => undefined);
    // A failed call is free, and an answer without usage costs the estimate.
    await call.settle({ tokens: answer ? (answer.tokens ?? cost) : 0 }, { label: answer?.model });
    return answer ? c.text(answer.text) : c.text("The model has failed.", 502);
  });
  app.post("/raftally", async (c) => {
    const message = await verifyWebhook(secret, await c.req.text(), c.req.raw.headers);
    if (message.type === "notice" && message.data.kind === "low")
      await services.sendEmail(
        message.id,
        message.data.subject,
        `${message.data.remaining} tokens are left.`,
      );
    if (message.type === "period.closed" && message.data.policy === "tokens")
      await services.sendInvoice(message.id, message.data.subject, message.data.overage / 10n);
    if (message.type === "gap") console.error(message.data.detail);
    return c.body(null, 204);
  });
  app.onError((error, c) => c.text(error.name, error instanceof InvalidWebhook ? 400 : 500));
  return { app, subscribe, topUp };
}
