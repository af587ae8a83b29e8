/**
 * Measures erasures in a large state, and the latency of unrelated checks meanwhile. bench/README.md lists the cases and options.
 *
 *     node bench/scale/erase.ts --data .build/deadlines
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ProcessCluster } from "../../chaos/index.ts";
import { PAGE_MAX } from "../../src/base/index.ts";
import { waitUntilGone } from "../deadlines/backlog.ts";
import { prepare, type Setup, withCluster } from "../deadlines/data-sets.ts";
import { waitForIdleDisk } from "../deadlines/idle-disk.ts";
import { Checks, formatLatencies } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";
import { scrape } from "../rows/metrics.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    scale: { type: "string", default: "1" },
    nodes: { type: "string", default: "3" },
    seconds: { type: "string", default: "600" },
    tail: { type: "string", default: "11" },
    prepare: { type: "boolean" },
    data: { type: "string" },
  },
});
for (const option of ["scale", "nodes", "seconds", "tail"] as const)
  if (!(Number(values[option]) > 0)) throw new Error(`--${option} must be a positive number`);

const PROBE = { intervalMs: 10, timeoutMs: 5_000 };
const WARM_UP_MS = 2_000;
/** The middleware gives up a check after this time. */
const WAIT_MS_MAX = 250;

/** The subjects that each case erases. */
const CASES: Readonly<Record<string, readonly string[]>> = {
  control: [],
  ordinary: ["ordinary"],
  large: ["large"],
};

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

async function erase(url: string, subject: string): Promise<void> {
  for (let isFirst = true; ; isFirst = false) {
    const response = await fetch(`${url}/v1/subjects/${subject}?force=true`, { method: "DELETE" });
    const body = (await response.json()) as { changed?: boolean; done?: boolean };
    if (!response.ok || (isFirst && !body.changed))
      throw new Error(`erasing ${subject}: ${JSON.stringify(body)}`);
    if (body.done) return;
  }
}

async function hasBacklog(_: unknown, url: string): Promise<boolean> {
  return (await scrape(url)).get("raftally_backlog_age_seconds") !== 0;
}

async function measure(name: string, cluster: ProcessCluster, probe: Checks): Promise<void> {
  const { url } = cluster.node(await cluster.leader());
  await probe.collect();
  const began = Date.now();
  for (const subject of CASES[name] ?? []) await erase(url, subject);
  const erased = Date.now();
  const until = erased + 1_000 * Number(values.seconds);
  const drained = await waitUntilGone(cluster, hasBacklog, { pollMs: 500, until });
  await sleep(1_000 * Number(values.tail));
  const checks = await probe.collect();
  if (cluster.crashes.length > 0) throw new Error(cluster.crashes.join("; "));
  const failed = checks.filter(({ isAllowed }) => !isAllowed).length;
  const slow = checks.filter(({ ms }) => ms >= WAIT_MS_MAX).length;
  const isMet = failed + slow === 0 && Number.isFinite(drained);
  if (!isMet) process.exitCode = 1;
  const during = checks.filter(({ dueAt }) => dueAt < erased);
  const after = checks.filter(({ dueAt }) => dueAt >= erased);
  print(
    name,
    `${numberText(erased - began)} ms`,
    Number.isFinite(drained) ? `${((drained - began) / 1_000).toFixed(1)} s` : `over ${values.seconds} s`,
    [checks.length, failed, slow].map(numberText).join(" / "),
    ...[during, after].map((some) => (some.length === 0 ? "" : formatLatencies(some))),
    isMet ? "ok" : "FAILED",
  );
}

async function countNotices(cluster: ProcessCluster): Promise<number> {
  const client = cluster.client(0, PATIENT);
  let count = 0;
  for (let cursor: string | undefined; ;) {
    const page = await client.notices.page({ cursor, limit: PAGE_MAX });
    if (page.notices.length === 0) return count;
    count += page.notices.length;
    cursor = page.cursor;
  }
}

async function measureAll(cluster: ProcessCluster): Promise<void> {
  process.stderr.write(`the cluster has ${numberText(await countNotices(cluster))} notices\n`);
  await waitForIdleDisk(root);
  const probe = new Checks(cluster.urls, undefined, PROBE);
  try {
    await probe.collect();
    await sleep(WARM_UP_MS);
    const checks = `checks / failed / over ${WAIT_MS_MAX} ms`;
    print(
      "case",
      "erased",
      "no backlog",
      checks,
      "while erasing: p50 / p99 / max ms",
      "afterwards",
      "result",
    );
    print("---", "---:", "---:", "---:", "---:", "---:", "---");
    for (const name of names) await measure(name, cluster, probe);
  } finally {
    await probe.stop();
  }
}

const names = positionals.length > 0 ? positionals : Object.keys(CASES);
for (const name of names)
  if (!(name in CASES))
    throw new Error(`there is no case ${name}; choose from ${Object.keys(CASES).join(", ")}`);
const root = mkdtempSync(join(tmpdir(), "raftally-erase-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const setup: Setup = {
  scratch: root,
  kept: resolve(values.data ?? root, "tree"),
  source: undefined,
  scale: Number(values.scale),
  nodes: Number(values.nodes),
};
const data = await prepare(setup, "customers");
if (!values.prepare) await withCluster(setup, data, measureAll);
