/** The command line of the gateway and of its jobs. See README.md. */

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RaftallyClient } from "../../src/client/index.ts";
import { createGateway } from "./gateway.ts";
import { writeInvoices } from "./invoices.ts";
import { fakeModel } from "./model.ts";
import { sendNotices } from "./notices.ts";
import { setUp } from "./plans.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    data: { type: "string", default: "data/llm-gateway" },
    port: { type: "string", default: "8080" },
  },
});
const { RAFTALLY_URL: urls = "http://127.0.0.1:4000", RAFTALLY_TOKEN: token } = process.env;
const client = new RaftallyClient({ urls: urls.split(","), ...(token && { token }) });
const policy = "llm-tokens";
const [command, first, second, third] = positionals;

if (command === "setup" && (first === "minute" || first === "month")) await setUp(client, first);
else if (command === "subscribe" && first && second) await client.subjects.update(first, { plan: second });
else if (command === "credit" && first && second && third) {
  // The ID of the order makes a repeated payment webhook harmless.
  await client.grants.put(policy, first, second, { amount: BigInt(third), expires: "90d" });
} else if (command === "serve") {
  const onError = (error: unknown): void => console.error(String(error));
  const gateway = createGateway({ client, model: fakeModel, onError });
  await once(gateway.listen(Number(values.port), "127.0.0.1"), "listening");
  console.log(`listening on http://127.0.0.1:${(gateway.address() as AddressInfo).port}`);
  // The process ends when the running streams are finished and settled.
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => gateway.close());
} else if (command === "notify") {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
  const send = (customer: string, text: string): void => console.log(`to ${customer}: ${text}`);
  await sendNotices({ client, directory: values.data, signal: stop.signal, send });
} else if (command === "invoice") {
  const directory = join(values.data, "invoices");
  const { numbers, leftOut, warnings } = await writeInvoices({ client, policy, directory, pageSize: 1_000 });
  for (const number of numbers) console.log(join(directory, `${number}.json`));
  for (const warning of warnings) console.error(`warning: ${warning}`);
  if (leftOut > 0)
    console.error(`counters that fit no period of the policy, and have no invoice: ${leftOut}`);
} else {
  console.error("usage: main.ts COMMAND [--data DIRECTORY] [--port PORT]");
  console.error(
    "  setup minute|month, subscribe CUSTOMER PLAN, credit CUSTOMER ORDER TOKENS, serve, notify, invoice",
  );
  process.exitCode = 2;
}
