/** The command line of the gateway and of the invoice job. See README.md. */

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RaftallyClient } from "../../src/client/index.ts";
import { createGateway } from "./gateway.ts";
import { writeInvoices } from "./invoices.ts";
import { fakeModel } from "./model.ts";
import { Outbox } from "./outbox.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    data: { type: "string", default: "data/llm-gateway" },
    port: { type: "string", default: "8080" },
  },
});
const { RAFTALLY_URL: urls = "http://127.0.0.1:4000", RAFTALLY_TOKEN: token } = process.env;
const client = new RaftallyClient({ urls: urls.split(","), ...(token && { token }) });
const policy = "tokens";

if (positionals[0] === "serve") {
  const outbox = new Outbox(values.data);
  const onError = (error: unknown): void => console.error(String(error));
  const gateway = createGateway({ client, policy, hold: "5m", model: fakeModel, outbox, onError });
  await once(gateway.listen(Number(values.port), "127.0.0.1"), "listening");
  console.log(`listening on http://127.0.0.1:${(gateway.address() as AddressInfo).port}`);
  // Running streams finish first. Settlements that the cluster does not take in time wait for the next start.
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => gateway.close(() => stop.abort()));
  await outbox.run(client, stop.signal, onError);
  await outbox.drain(client, AbortSignal.timeout(30_000)).catch(onError);
} else if (positionals[0] === "invoice") {
  const directory = join(values.data, "invoices");
  const { numbers, leftOut, warnings } = await writeInvoices({ client, policy, directory, pageSize: 1_000 });
  for (const number of numbers) console.log(join(directory, `${number}.json`));
  for (const warning of warnings) console.error(`warning: ${warning}`);
  if (leftOut > 0)
    console.error(`counters that fit no period of the policy, and have no invoice: ${leftOut}`);
} else {
  console.error("usage: main.ts serve|invoice [--data DIRECTORY] [--port PORT]");
  process.exitCode = 2;
}
