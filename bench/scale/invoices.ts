/**
 * Measures usage reports and exports on an idle cluster and beside writes, and the latency of checks meanwhile.
 *
 *     node bench/scale/invoices.ts --baseline 11a7aa34
 */

import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { PAGE_MAX } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { output } from "../child.ts";
import { checkOut, installMissingPackages } from "../contenders/installed.ts";
import { leaderUrl, startRaftally } from "../contenders/raftally-cluster.ts";
import { CHECK_POLICY, Checks } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    subjects: { type: "string", default: "20000" },
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "3" },
  },
});
const [subjects, durationMs] = [Number(values.subjects), 1_000 * Number(values.seconds)];

const AMPLE = 1_000_000_000;
const LIST_EVENTS = 500;
const DAY_MS = 86_400_000;
const policy = "tokens";
const prefix = `${policy}:`;

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

/** Gives each subject a closed and a running month. */
async function fill(client: RaftallyClient): Promise<void> {
  await client.policies.put(policy, { max: AMPLE, per: "month" });
  await client.policies.put(CHECK_POLICY, { max: AMPLE, window: "1h" });
  for (const at of [new Date(Date.now() - 40 * DAY_MS), new Date()])
    for (let first = 0; first < subjects; first += LIST_EVENTS) {
      const names = Array.from(
        { length: Math.min(LIST_EVENTS, subjects - first) },
        (_, offset) => `${first + offset}`,
      );
      await client.usage.record(
        names.map((subject) => ({ policy, subject, event: crypto.randomUUID(), label: "large", at })),
      );
    }
  await client.policies.put(policy, { max: AMPLE, per: "month", lateEvents: "1d" });
  // The month closes with that change, and a report lists it once the log has a later entry.
  await sleep(2_000);
}

/** Returns rows per second, and starts the list again at its end. */
async function readRows(list: () => AsyncIterable<unknown>, expected: number): Promise<number> {
  const beganMs = performance.now();
  for (let rows = 0; ;) {
    let found = 0;
    for await (const _ of list()) {
      const tookMs = performance.now() - beganMs;
      if (tookMs >= durationMs) return (1_000 * (rows + found)) / tookMs;
      found++;
    }
    if (found !== expected) throw new Error(`the list has ${found} rows`);
    rows += found;
  }
}

/** Returns rows per second. */
async function exportRows(directory: string, url: string): Promise<number> {
  const [program, file] = [join(directory, "program/bin/raftally.js"), join(directory, "export.csv")];
  const beganMs = performance.now();
  await output(process.execPath, [program, "export", file, "--prefix", prefix, "--url", url]);
  const tookMs = performance.now() - beganMs;
  const rows = readFileSync(file, "utf8").trimEnd().split("\n").length - 1;
  rmSync(file);
  if (rows !== 2 * subjects) throw new Error(`the export has ${rows} rows`);
  return (1_000 * rows) / tookMs;
}

async function besideWriter<Result>(client: RaftallyClient, work: Promise<Result>): Promise<Result> {
  let isDone = false;
  const write = async (): Promise<void> => {
    while (!isDone)
      await client.usage.record({
        policy,
        subject: `${Math.floor(Math.random() * subjects)}`,
        event: crypto.randomUUID(),
      });
  };
  const end = (): void => {
    isDone = true;
  };
  return (await Promise.all([work.finally(end), write()]))[0];
}

async function measureBuild(directory: string, commit: string | undefined): Promise<void> {
  mkdirSync(directory);
  const source = join(directory, "source");
  if (commit !== undefined) checkOut(commit, source);
  if (commit !== undefined) installMissingPackages(source, directory);
  const world = { fsyncMs: 0, rttMs: 0 };
  const raftally = await startRaftally(
    { directory, world, signal: new AbortController().signal, ...(commit && { source }) },
    3,
  );
  try {
    const url = await leaderUrl(raftally);
    const urls = [url];
    const client = new RaftallyClient({ urls, ...PATIENT });
    await fill(client);
    const reports = {
      "invoice job": () =>
        readRows(() => client.usage.list({ policy, closedFrom: new Date(0), groupBy: "label" }), subjects),
      "running period": () => readRows(() => client.usage.list({ policy }), subjects),
      "list of counters": () => readRows(() => client.counters({ prefix, limit: PAGE_MAX }), 2 * subjects),
      "raftally export": () => exportRows(directory, url),
    };
    for (const [name, read] of Object.entries(reports)) {
      await besideWriter(client, read());
      for (let round = 0; round < Number(values.rounds); round++) {
        const idle = await read();
        const checks = new Checks(urls);
        await checks.lap();
        const without = await besideWriter(client, sleep(durationMs)).then(() => checks.lap());
        const busy = await besideWriter(client, read());
        print(
          commit ?? "working tree",
          name,
          numberText(idle),
          numberText(busy),
          without,
          await checks.lap(),
        );
        await checks.stop();
      }
    }
  } finally {
    await raftally.cluster.stop();
  }
}

const root = mkdtempSync(join(tmpdir(), "raftally-invoices-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
print(
  "build",
  "report",
  "rows/s, idle",
  "rows/s beside writes",
  "checks p50 / p99 / max ms",
  "the same during the report",
);
print("---", "---", "---:", "---:", "---:", "---:");
if (values.baseline !== undefined) await measureBuild(join(root, "baseline"), values.baseline);
await measureBuild(join(root, "tree"), undefined);
