/**
 * Measures the list of blocked subjects in a large policy, and the latency of unrelated checks meanwhile.
 *
 *     node bench/scale/blocked.ts --scale 1
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { prepare, type Setup, withCluster } from "../deadlines/data-sets.ts";
import { waitForIdleDisk } from "../deadlines/idle-disk.ts";
import { Checks, formatLatencies } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({ options: { scale: { type: "string", default: "1" } } });
const WAIT_MS_MAX = 250;
const ROUNDS = 5;

const root = mkdtempSync(join(tmpdir(), "raftally-blocked-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
const setup: Setup = { scratch: root, kept: root, source: undefined, scale: Number(values.scale), nodes: 3 };
await withCluster(setup, await prepare(setup, "logins"), async (cluster) => {
  await waitForIdleDisk(root);
  const probe = new Checks(cluster.urls, undefined, { intervalMs: 10, timeoutMs: 5_000 });
  try {
    await sleep(2_000);
    for (let round = 0; round < ROUNDS; round++) {
      await probe.collect();
      const beganMs = performance.now();
      let listed = 0;
      for await (const _ of cluster.client(0, PATIENT).policies.blocked("logins")) listed++;
      const took = `${numberText(listed)} listed in ${numberText(performance.now() - beganMs)} ms`;
      const checks = await probe.collect();
      if (checks.some(({ isAllowed, ms }) => !isAllowed || ms >= WAIT_MS_MAX)) process.exitCode = 1;
      process.stdout.write(
        `${took}; ${checks.length} checks, p50 / p99 / max ms: ${formatLatencies(checks)}\n`,
      );
    }
  } finally {
    await probe.stop();
  }
});
