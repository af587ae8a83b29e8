/** A paid API that stores nothing of its own. docs/how-to/webhooks.md explains it. */

import { Hono } from "hono";
import { InvalidWebhook, type RaftallyClient, verifyWebhook } from "../../src/client/index.ts";

/** Your own services. `sendEmail` and `sendInvoice` must ignore a repeated `id`. */
export interface Services {
  /** `key` is the ID of the API key. */
  authenticate(
    request: Request,
  ): Promise<{ customer: string; project: string | null; key: string } | undefined>;
  complete(model: string, prompt: string, maxTokens: number): Promise<{ text: string; usage?: Usage }>;
  sendEmail(id: string, customer: string, text: string): Promise<void>;
  sendInvoice(id: string, customer: string, cents: bigint): Promise<void>;
}

/** The `usage` of OpenAI's chat completions. `completion_tokens` includes the reasoning tokens. */
interface Usage {
  readonly prompt_tokens: number;
  readonly prompt_tokens_details?: { readonly cached_tokens?: number };
  readonly completion_tokens: number;
}

/** Prices in cents for a million tokens, and the requests and tokens per minute without a plan. */
type Model = Readonly<Record<"input" | "cached" | "output" | "rpm" | "tpm", number>>;

interface PaidApi {
  readonly app: Hono;
  subscribe(customer: string, plan: string | null): Promise<unknown>;
  topUp(customer: string, order: string, cents: bigint, paidAt: Date): Promise<unknown>;
  /** `name` is `total`, `project=ID` or `key=ID`. */
  setBudget(customer: string, name: string, cents: bigint): Promise<unknown>;
}

// The cluster counts millionths of a dollar.
const CENT = 10_000n;
const DOLLAR = 1_000_000n;
const OUTPUT_TOKENS_MAX = 4_000;
const MODELS = new Map<string, Model>([
  ["small", { input: 15, cached: 3, output: 60, rpm: 60, tpm: 200_000 }],
  ["large", { input: 300, cached: 30, output: 1_500, rpm: 30, tpm: 30_000 }],
]);

/** Rounds the cost up to a millionth of a dollar, so that small calls are not free. */
function measure(price: Model, usage: Usage): { tokens: number; cost: number } {
  const { prompt_tokens: input, completion_tokens: output } = usage;
  const cached = usage.prompt_tokens_details?.cached_tokens ?? 0;
  const exact = (input - cached) * price.input + cached * price.cached + output * price.output;
  return { tokens: input + output, cost: Math.ceil(exact / 100) };
}

export async function createApp(
  client: RaftallyClient,
  secret: string,
  services: Services,
): Promise<PaidApi> {
  await client.policies.put("spend", {
    max: DOLLAR,
    per: "month",
    lateEvents: "3d",
    notifyBelow: 50n * CENT,
    labels: ["project", "key"],
  });
  // Labels do not divide a rate limit, so each model has its own policies.
  const rates: Record<string, { max: number }> = {};
  for (const [name, model] of MODELS)
    for (const unit of ["rpm", "tpm"] as const) {
      await client.policies.put(`${unit}-${name}`, { max: model[unit], window: "1m", algorithm: "sliding" });
      rates[`${unit}-${name}`] = { max: 10 * model[unit] };
    }
  const spend = { max: 20n * DOLLAR, maxOverage: 80n * DOLLAR };
  await client.plans.put("pro", { limits: { ...rates, spend } });

  const app = new Hono();
  app.post("/complete/:model", async (c) => {
    const caller = await services.authenticate(c.req.raw);
    if (caller === undefined) return c.text("The API key is unknown.", 401);
    const model = c.req.param("model");
    const price = MODELS.get(model);
    if (price === undefined) return c.text("The model has no price.", 400);
    const prompt = await c.req.text();
    // A token has at least one byte.
    const most = measure(price, {
      prompt_tokens: Buffer.byteLength(prompt),
      completion_tokens: OUTPUT_TOKENS_MAX,
    });
    const { customer: subject, project, key } = caller;
    const labels = { project, key, model };
    const limits = [
      { policy: `rpm-${model}`, subject },
      { policy: `tpm-${model}`, subject, estimate: most.tokens },
      { policy: "spend", subject, estimate: most.cost },
    ];
    const call = await client.reserve(limits, { hold: "5m", labels });
    if (call.budget?.allowed === false)
      return c.text(`The call exceeds the budget ${call.budget.name}.`, 429);
    if (!call.allowed) return c.text(`The call exceeds the limit ${limits[call.position]?.policy}.`, 429);
    const answer = await services.complete(model, prompt, OUTPUT_TOKENS_MAX).catch(() => undefined);
    // A failed call is free, and an answer without usage costs the estimate.
    const { tokens, cost } = answer?.usage ? measure(price, answer.usage) : most;
    if (answer === undefined) await call.cancel();
    else await call.settle({ [`tpm-${model}`]: tokens, spend: cost });
    return answer ? c.text(answer.text) : c.text("The model has failed.", 502);
  });
  app.post("/raftally", async (c) => {
    const message = await verifyWebhook(secret, await c.req.text(), c.req.raw.headers);
    if (message.type === "notice") {
      const { kind, subject, budget, percent } = message.data;
      const state = percent === undefined ? "has begun to refuse calls" : `is at ${percent}%`;
      if (kind === "budget") await services.sendEmail(message.id, subject, `Your budget ${budget} ${state}.`);
      if (kind === "low") await services.sendEmail(message.id, subject, "Your balance is below $0.50.");
    }
    // Payment providers take whole cents, so the month's total is rounded once.
    if (message.type === "period.closed" && message.data.policy === "spend")
      await services.sendInvoice(message.id, message.data.subject, (message.data.overage + CENT / 2n) / CENT);
    if (message.type === "gap") console.error(message.data.detail);
    return c.body(null, 204);
  });
  app.onError((error, c) => c.text(error.name, error instanceof InvalidWebhook ? 400 : 500));
  return {
    app,
    subscribe: (customer, plan) => client.subjects.update(customer, { plan, next: null }),
    topUp: (customer, order, cents, paidAt) =>
      client.grants.put("spend", customer, order, { amount: cents * CENT, asOf: paidAt }),
    setBudget: (customer, name, cents) =>
      client.budgets.put("spend", customer, name, { max: cents * CENT, notifyAt: [80] }),
  };
}
