/**
 * Measures how long a webhook takes to deliver the invoices of many customers, and the latency of checks meanwhile.
 *
 *     node bench/scale/webhooks.ts --subjects 100000
 *
 * It then compares the concurrencies 1 and 8 with a slow receiver, and fails if the gain is less than sixfold.
 */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { runProgram } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { startRaftally } from "../contenders/raftally-cluster.ts";
import { CHECK_POLICY, Checks } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: { subjects: { type: "string", default: "100000" }, seconds: { type: "string", default: "40" } },
});
const [subjects, idleMs] = [Number(values.subjects), 1_000 * Number(values.seconds)];

const SECRET = "the secret of the benchmark's own cluster";
const MONTHLY = { max: 1_000_000_000, per: "month" } as const;
const LIST_EVENTS = 1_000;
const WRITERS = 4;
const STALL_MS_MAX = 120_000;
const SLOW_RECEIVER_MS = 100;
const GAIN_MIN = 6;
const policy = "tokens";
const now = new Date();
const lastMonth = new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - 1, 15));

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

/** Gives each subject a closed and a running month. */
async function fill(client: RaftallyClient): Promise<void> {
  await client.policies.put(policy, MONTHLY);
  await client.policies.put(CHECK_POLICY, { max: MONTHLY.max, window: "1h" });
  const write = async (writer: number): Promise<void> => {
    for (let first = writer * LIST_EVENTS; first < subjects; first += WRITERS * LIST_EVENTS) {
      const names = Array.from(
        { length: Math.min(LIST_EVENTS, subjects - first) },
        (_, offset) => `${first + offset}`,
      );
      for (const at of [lastMonth, now])
        await client.usage.record(
          names.map((subject) => ({ policy, subject, event: `${at.getTime()}`, label: "large", at })),
        );
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  await client.policies.put(policy, { ...MONTHLY, lateEvents: "1s" });
}

async function runWebhookCommand(url: string, ...words: readonly string[]): Promise<void> {
  await runProgram(["webhook", ...words, "--url", url, "--secret", SECRET]);
}

/** Returns the invoices per second that a slow receiver accepts within a quarter of `--seconds`. */
async function measureRate(url: string, concurrency: number): Promise<number> {
  const invoices = new Set<unknown>();
  let [firstMs, latestMs] = [0, 0];
  const receiver = createServer(async (request, response) => {
    firstMs ||= performance.now();
    await Promise.all([json(request).catch(() => undefined), sleep(SLOW_RECEIVER_MS)]);
    invoices.add(request.headers["webhook-id"]);
    latestMs = performance.now();
    response.writeHead(204).end();
  }).unref();
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  const hook = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;
  await runWebhookCommand(
    url,
    "add",
    hook,
    "--from",
    lastMonth.toISOString(),
    `--concurrency=${concurrency}`,
  );
  await sleep(idleMs / 4);
  const rate = (1_000 * invoices.size) / (latestMs - firstMs);
  await runWebhookCommand(url, "remove", "default");
  print(`${concurrency}`, rate.toFixed(1));
  return rate;
}

async function compareConcurrency(url: string): Promise<void> {
  await runWebhookCommand(url, "remove", "default");
  process.stdout.write("\n");
  print("concurrency", `invoices/s at ${SLOW_RECEIVER_MS} ms`);
  print("---:", "---:");
  const [serial, concurrent] = [await measureRate(url, 1), await measureRate(url, 8)];
  if (!(concurrent >= GAIN_MIN * serial)) throw new Error(`the gain is less than ${GAIN_MIN} times`);
}

async function measure(url: string, checks: Checks): Promise<void> {
  const invoices = new Set<unknown>();
  let latestMs = 0;
  const receiver = createServer(async (request, response) => {
    const { type } = (await json(request)) as { type: string };
    if (type === "period.closed") invoices.add(request.headers["webhook-id"]);
    latestMs = performance.now();
    response.writeHead(204).end();
  }).unref();
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  const phase = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    await checks.lap();
    const beganMs = performance.now();
    await work();
    print(name, ((performance.now() - beganMs) / 1_000).toFixed(1), await checks.lap());
  };
  await phase("warm-up", () => sleep(idleMs / 8));
  await phase("without a webhook", () => sleep(idleMs / 4));
  const hook = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;
  await runWebhookCommand(url, "add", hook, "--from", lastMonth.toISOString());
  await phase(`${numberText(subjects)} invoices`, async () => {
    for (latestMs = performance.now(); invoices.size < subjects; await sleep(50))
      if (performance.now() - latestMs > STALL_MS_MAX)
        throw new Error(`only ${invoices.size} invoices have arrived`);
  });
  await phase("passes that find nothing", () => sleep(idleMs));
}

const directory = mkdtempSync(join(tmpdir(), "raftally-webhooks-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const context = { directory, world: { fsyncMs: 0, rttMs: 0 }, signal: new AbortController().signal };
const { cluster } = await startRaftally(context, 1, {
  launch: () => ({ flags: ["--new-cluster"], env: { RAFTALLY_SECRET: SECRET } }),
});
try {
  const { url } = cluster.node(await cluster.leader());
  await fill(new RaftallyClient({ urls: [url], ...PATIENT }));
  print("phase", "seconds", "checks p50 / p99 / max ms");
  print("---", "---:", "---:");
  const checks = new Checks([url]);
  await measure(url, checks).finally(() => checks.stop());
  await compareConcurrency(url);
} finally {
  await cluster.stop();
}
