/** The command line of the gateway and of its jobs. See README.md. */

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { RaftallyClient } from "../../src/client/index.ts";
import { createGateway } from "./gateway.ts";
import { formatLeftOut, writeInvoices } from "./invoices.ts";
import { fakeModel } from "./model.ts";
import { sendNotices } from "./notices.ts";
import { setUp } from "./plans.ts";
import { CENT } from "./prices.ts";
import { handleWebhook } from "./stripe-webhook.ts";

const WEBHOOK_BYTES_MAX = 1_000_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    data: { type: "string", default: "data/llm-gateway" },
    port: { type: "string", default: "8080" },
  },
});
const { RAFTALLY_URL: urls = "http://127.0.0.1:4000", RAFTALLY_TOKEN: token } = process.env;
const { STRIPE_SECRET_KEY, STRIPE_WEBHOOK_SECRET } = process.env;
const client = new RaftallyClient({ urls: urls.split(","), ...(token && { token }) });
const policy = "llm-spend";
const [command, first, second, third] = positionals;

function onError(error: unknown): void {
  console.error(String(error));
}

async function listen(server: Server): Promise<void> {
  await once(server.listen(Number(values.port), "127.0.0.1"), "listening");
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  // The process ends when the running requests are finished and settled.
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => server.close());
}

if (command === "setup" && (first === "minute" || first === "month")) await setUp(client, first);
else if (command === "subscribe" && first && second)
  await client.subjects.update(first, { plan: second, next: null });
else if (command === "credit" && first && second && third) {
  // The ID of the order makes a repeated command harmless.
  await client.grants.put(policy, first, second, { amount: BigInt(third) * CENT, expires: "90d" });
} else if (command === "serve") await listen(createGateway({ client, model: fakeModel, onError }));
else if (command === "webhooks" && first && STRIPE_SECRET_KEY && STRIPE_WEBHOOK_SECRET) {
  const { default: Stripe } = await import("stripe");
  const stripe = new Stripe(STRIPE_SECRET_KEY);
  const options = { client, stripe, secret: STRIPE_WEBHOOK_SECRET, plans: { [first]: "pro" }, policy };
  const server = createServer(async (request, response) => {
    try {
      if (!(Number(request.headers["content-length"]) <= WEBHOOK_BYTES_MAX))
        throw new Error("the body is too large");
      await handleWebhook(options, await buffer(request), String(request.headers["stripe-signature"]));
    } catch (error) {
      onError(error);
      response.statusCode = error instanceof Stripe.errors.StripeSignatureVerificationError ? 400 : 500;
    }
    response.end();
  });
  await listen(server);
} else if (command === "notify") {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
  const send = (customer: string, text: string): void => console.log(`to ${customer}: ${text}`);
  await sendNotices({ client, directory: values.data, signal: stop.signal, send });
} else if (command === "invoice") {
  const directory = join(values.data, "invoices");
  const { numbers, leftOut } = await writeInvoices({ client, policy, directory, pageSize: 1_000 });
  for (const number of numbers) console.log(join(directory, `${number}.json`));
  for (const counter of leftOut) console.error(formatLeftOut(counter));
  if (leftOut.length > 0) process.exitCode = 1;
} else {
  console.error("usage: main.ts COMMAND [--data DIRECTORY] [--port PORT]");
  console.error(
    "  setup minute|month, subscribe CUSTOMER PLAN, credit CUSTOMER ORDER CENTS, serve, notify, invoice",
  );
  console.error(
    "  webhooks PRO_PRICE_ID, with STRIPE_SECRET_KEY and STRIPE_WEBHOOK_SECRET in the environment",
  );
  process.exitCode = 2;
}
