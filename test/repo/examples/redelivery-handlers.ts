/** The handlers of the guides and examples, each with one message that a queue or a webhook can deliver again. */

import { mkdtempSync, rmSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runInThisContext } from "node:vm";
import { onTestFinished } from "vitest";
import { writeInvoices } from "../../../examples/llm-gateway/invoices.ts";
import { setUp } from "../../../examples/llm-gateway/plans.ts";
import { handleWebhook } from "../../../examples/llm-gateway/stripe-webhook.ts";
import { createApp } from "../../../examples/paid-api/app.ts";
import { DAY_MS } from "../../../src/base/index.ts";
import { type RaftallyClient, Refused } from "../../../src/client/index.ts";
import type { MemoryCluster } from "../../client/memory-cluster.ts";
import { CUSTOMER, FakeStripe, WEBHOOK_SECRET, type Webhook } from "../../support/fake-stripe.ts";
import { findBlock } from "../docs/blocks.ts";

/** Python code finds its client in `raftally`, and the cluster time in `now`. */
export type Delivery = ((client: RaftallyClient) => Promise<unknown>) | { readonly python: string };

export interface Handler {
  /** Creates what the handler needs, and returns the delivery of its message. */
  prepare(cluster: MemoryCluster): Promise<Delivery>;
  /** Whether each run is another request of a customer, which is billed if its last call arrives. */
  readonly isRequest?: true;
}

export const SUBJECT: string = CUSTOMER;
const CART = { "stock:mugs": 2, "stock:caps": 1 };
const PAID_AT = "2030-03-10T12:14:00Z";

async function createLimits({ client }: MemoryCluster): Promise<void> {
  await client.policies.put("api", { max: 100, window: "1m" });
  for (const name of ["jobs", "team"]) await client.policies.put(name, { max: 10, algorithm: "concurrent" });
  for (const name of ["tokens", "words"]) await client.policies.put(name, { max: 100_000, per: "month" });
  await client.plans.put("pro", { limits: { words: { max: 200_000 } } });
  await client.batch(Object.keys(CART).map((key) => ({ key, by: 10 })));
}

/** Takes a function from a page. `call` is JavaScript that calls it. */
function fromGuide(page: string, name: string, call: string): Handler {
  const start = `async function ${name}(`;
  const block = findBlock(`docs/${page}`, start);
  const source = block.slice(block.indexOf(start)).replace(/^}$[\s\S]*/m, "}");
  const scope = "client, Refused, shop = client, console = { log() {} }";
  const run = runInThisContext(`async (${scope}) => { ${stripTypeScriptTypes(source)}\n${call} }`);
  return withLimits((client) => run(client, Refused));
}

function withLimits(delivery: Delivery): Handler {
  return { prepare: (cluster) => createLimits(cluster).then(() => delivery) };
}

function fromPythonGuide(name: string, call: string): Handler {
  return withLimits({ python: `${findBlock("docs/how-to/python.md", `def ${name}(`)}\n${call}` });
}

function fromFastApi(call: string): Handler {
  return withLimits({ python: `import app, services\napp.raftally = raftally\n${call}` });
}

type PaidApi = Awaited<ReturnType<typeof createApp>>;

function fromPaidApi(call: (api: PaidApi) => Promise<unknown>): Handler {
  const services = {
    authenticate: async () => ({ customer: SUBJECT, project: "web", key: "k1" }),
    complete: async () => ({ text: "ok", tokens: { input: 2, output: 70 } }),
    sendEmail: async () => {},
    sendInvoice: async () => {},
  };
  return {
    async prepare({ client }) {
      await createApp(client, "unused", services);
      return async (restarted) => call(await createApp(restarted, "unused", services));
    },
  };
}

/** @param act - causes the message, which is the last webhook. `deliver` handles the webhooks so far. */
function fromStripe(act: (stripe: FakeStripe, deliver: () => Promise<void>) => unknown): Handler {
  return {
    async prepare(cluster) {
      await setUp(cluster.client, "month");
      const outbox: Webhook[] = [];
      const stripe = new FakeStripe((webhook) => outbox.push(webhook));
      const options = {
        stripe: stripe.api,
        secret: WEBHOOK_SECRET,
        plans: { price_pro: "pro" },
        policy: "llm-spend",
      };
      const handle = (client: RaftallyClient, webhook: Webhook) =>
        handleWebhook({ ...options, client }, webhook.body, stripe.sign(webhook));
      await act(stripe, async () => {
        for (const webhook of outbox.splice(0)) await handle(cluster.client, webhook);
      });
      return (client) => handle(client, outbox.at(-1) as Webhook);
    },
  };
}

async function prepareInvoices({ client }: MemoryCluster): Promise<Delivery> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-invoices-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await client.policies.put("tokens", { max: 5, per: "month" });
  for (const subject of [SUBJECT, "globex"])
    await client.usage.record({ policy: "tokens", subject, event: "e", by: 9, at: "2030-02-10T00:00:00Z" });
  await client.policies.update("tokens", { lateEvents: "1d" });
  return (restarted) => writeInvoices({ client: restarted, policy: "tokens", directory, pageSize: 1 });
}

function subscribe(stripe: FakeStripe): ReturnType<FakeStripe["subscribe"]> {
  const subscription = stripe.subscribe("price_pro");
  stripe.update(subscription, { status: "active" });
  return subscription;
}

const CUSTOMER_TEXT = JSON.stringify(SUBJECT);
const CART_TEXT = JSON.stringify(CART);
const PAYMENT = `services.Payment(id="order-1", customer=${CUSTOMER_TEXT}, at="${PAID_AT}", plan="pro", words=50)`;

/** A title starts with the name of the function, unless a guide describes the handler only in words. */
export const HANDLERS: Readonly<Record<string, Handler>> = {
  handleOrder: fromGuide(
    "how-to/reservations.md",
    "handleOrder",
    `await handleOrder("order-1", ${CART_TEXT})`,
  ),
  move: fromGuide(
    "how-to/reservations.md",
    "move",
    'await move("order-1", "stock", "paid", { mugs: 2, caps: 1 })',
  ),
  runJob: fromGuide(
    "reference/client.md",
    "runJob",
    `await runJob("job-1", ${CUSTOMER_TEXT}, async () => 70)`,
  ),
  "runJob after a failed attempt": fromGuide(
    "reference/client.md",
    "runJob",
    `await runJob("job-1", ${CUSTOMER_TEXT}, () => Promise.reject("failed")).catch((error) => {
      if (error !== "failed") throw error;
    });
    await runJob("job-1", ${CUSTOMER_TEXT}, async () => 70)`,
  ),
  add: fromGuide(
    "how-to/seats.md",
    "add",
    `const team = { policy: "team", subject: ${CUSTOMER_TEXT} }; await add("ada")`,
  ),
  setLike: fromGuide("how-to/recipes.md", "setLike", 'await setLike(7, "ada", true)'),
  rename: fromGuide("how-to/recipes.md", "rename", 'await rename("stock:mugs", "stock:cups")'),
  readAndReset: fromGuide("how-to/recipes.md", "readAndReset", 'await readAndReset("stock:*", "report")'),
  "createApp: subscribe": fromPaidApi((api) => api.subscribe(SUBJECT, "pro")),
  "createApp: topUp": fromPaidApi((api) => api.topUp(SUBJECT, "order-1", 50n, new Date(PAID_AT))),
  "createApp: a completion": {
    isRequest: true,
    ...fromPaidApi(async ({ app }) => {
      const response = await app.request("/complete/large", { method: "POST", body: "Hello" });
      if (!response.ok) throw new Error(await response.text());
    }),
  },
  "handleWebhook: a subscription": fromStripe(subscribe),
  "handleWebhook: a cancellation": fromStripe(async (stripe, deliver) => {
    const subscription = subscribe(stripe);
    await deliver();
    stripe.cancel(subscription);
  }),
  "handleWebhook: a top-up": fromStripe((stripe) => stripe.topUp(100, "paid")),
  "a sign-up with the current time as its anchor": withLimits(async (client) => {
    await client.subjects.update(SUBJECT, { plan: "pro", anchor: new Date(Date.now()) });
    await client.usage.record({ policy: "words", subject: SUBJECT, event: "welcome", by: 70 });
  }),
  "a top-up that expires in 90 days": withLimits((client) =>
    client.grants.put("words", SUBJECT, "order-1", {
      amount: 50,
      expires: new Date(Date.now() + 90 * DAY_MS),
    }),
  ),
  "a top-up that has expired since its payment": withLimits(async (client) => {
    await client.usage.record({ policy: "words", subject: SUBJECT, event: "e", by: 100_030, at: PAID_AT });
    await client.grants.put("words", SUBJECT, "order-1", { amount: 50, asOf: PAID_AT, expires: "30s" });
  }),
  "a top-up and its refund": withLimits(async (client) => {
    await client.grants.put("words", SUBJECT, "order-1", { amount: 50, asOf: PAID_AT });
    await client.usage.record({ policy: "words", subject: SUBJECT, event: "e", by: 100_030 });
    await client.grants.void("words", SUBJECT, "order-1");
  }),
  writeInvoices: { prepare: prepareInvoices },
  handle_order: fromPythonGuide("handle_order", `handle_order("order-1", ${CART_TEXT})`),
  run_job: fromPythonGuide("run_job", `run_job("job-1", ${CUSTOMER_TEXT}, lambda: 70)`),
  "run_job after a failed attempt": fromPythonGuide(
    "run_job",
    `try: run_job("job-1", ${CUSTOMER_TEXT}, lambda: 1 // 0)
except ZeroDivisionError: run_job("job-1", ${CUSTOMER_TEXT}, lambda: 70)`,
  ),
  "a sign-up in Python": withLimits({
    python: `raftally.update_subject(${CUSTOMER_TEXT}, plan="pro", anchor=now)`,
  }),
  "a top-up in Python": withLimits({
    python: `from datetime import timedelta
raftally.grant("words", ${CUSTOMER_TEXT}, "order-1", 50, expires=now + timedelta(days=90))`,
  }),
  handle_payment: fromFastApi(`app.handle_payment(${PAYMENT})`),
  create_summary: {
    isRequest: true,
    ...fromFastApi(`app.create_summary(${CUSTOMER_TEXT}, "Two words", 10)`),
  },
};

/** The functions of the guides that write, and have no handler here. */
export const EXEMPT: Readonly<Record<string, string>> = {
  logIn: "It limits attempts, so each run has to count.",
  meter: "Each run is another request. python-stream.py interrupts it at each stage.",
};
