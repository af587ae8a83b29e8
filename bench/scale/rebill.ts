/**
 * Measures `raftally rebill` after a typo in the `max` of all customers, and the latency of unrelated checks meanwhile.
 *
 *     node bench/scale/rebill.ts --customers 100000
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RaftallyClient } from "../../src/client/index.ts";
import { output } from "../child.ts";
import { leaderUrl, startRaftally } from "../contenders/raftally-cluster.ts";
import { CHECK_POLICY, Checks, formatLatencies } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: { customers: { type: "string", default: "100000" }, nodes: { type: "string", default: "3" } },
});
const customers = Number(values.customers);

const PREVIEW_MS_MAX = 10_000;
const WAIT_MS_MAX = 250;
const PREVIEWS = 3;
const LIST_EVENTS = 500;
const MAX = 1_000;
/** One customer in this many has a grant. */
const GRANT_SHARE = 50;
const MAIN = join(import.meta.dirname, "../../src/main.ts");

/** Every customer has overage, so the typo changes every invoice. */
async function fill(client: RaftallyClient): Promise<void> {
  const policy = "tokens";
  await client.policies.put(policy, { max: MAX, per: "month", lateEvents: "3d" });
  await client.policies.put(CHECK_POLICY, { max: 1_000_000_000, window: "1h" });
  for (let first = 0; first < customers; first += LIST_EVENTS) {
    const subjects = Array.from(
      { length: Math.min(LIST_EVENTS, customers - first) },
      (_, at) => `customer-${first + at}`,
    );
    const prepaid = subjects.filter((_, at) => at % GRANT_SHARE === 0);
    await Promise.all(prepaid.map((subject) => client.grants.put(policy, subject, "pack", { amount: 100 })));
    await client.usage.record(
      subjects.map((subject) => ({ policy, subject, event: "usage", by: MAX + 600 })),
    );
  }
}

const directory = mkdtempSync(join(tmpdir(), "raftally-rebill-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
const context = { directory, world: { fsyncMs: 0, rttMs: 0 }, signal: new AbortController().signal };
const raftally = await startRaftally(context, Number(values.nodes));
const { cluster } = raftally;
try {
  const client = cluster.client(0, PATIENT);
  await fill(client);
  const url = await leaderUrl(raftally);
  const probe = new Checks(cluster.urls, undefined, { intervalMs: 10, timeoutMs: 5_000 });
  /** Runs the CLI, and counts the lines of its output. */
  const measure = async (
    name: string,
    args: string,
    limits: { lines: number; ms: number },
  ): Promise<void> => {
    await probe.collect();
    const beganMs = performance.now();
    const text = await output(process.execPath, [MAIN, ...args.split(" "), "--url", url]);
    const tookMs = performance.now() - beganMs;
    const checks = await probe.collect();
    const lines = text.split("\n").filter((line) => line.startsWith("~")).length;
    const isSlow = tookMs >= limits.ms || checks.some(({ isAllowed, ms }) => !isAllowed || ms >= WAIT_MS_MAX);
    if (isSlow || lines !== limits.lines) process.exitCode = 1;
    process.stdout.write(
      `${name}: ${numberText(lines)} lines in ${numberText(tookMs)} ms; ${checks.length} checks, p50 / p99 / max ms: ${formatLatencies(checks)}\n`,
    );
  };
  try {
    // The nodes flush the new customers meanwhile.
    await sleep(10_000);
    await measure("write-off", `policy update tokens --max ${10 * MAX} --dry-run`, {
      lines: 1,
      ms: Infinity,
    });
    for (const max of [10 * MAX, MAX]) await client.policies.update("tokens", { max });
    for (let round = 0; round < PREVIEWS; round++)
      await measure("preview", "rebill tokens --dry-run", { lines: customers, ms: PREVIEW_MS_MAX });
    await measure("preview and rebill", "rebill tokens --yes", { lines: customers, ms: Infinity });
  } finally {
    await probe.stop();
  }
} finally {
  await cluster.stop();
}
