/**
 * Upgrades the latest release, which runs with the packages of its own lockfile. The other tests give a release today's packages, so an
 * update of msgpackr or SQLite would change both sides of those tests.
 */

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { extractCommit } from "../../chaos/cluster/checkout.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { requires } from "../support/capability.ts";
import { LATEST_RELEASE, type Release } from "../support/released.ts";
import { startClientLoad } from "./client-load.ts";
import { expectEqualStates, makeLeader, NODES, operator, startMixed, untilVersion } from "./mixed-cluster.ts";

/** MessagePack has a different encoding for each of these sizes. */
const AMOUNTS = [1n, -33n, 300n, 70_000n, 2n ** 32n, 2n ** 53n + 1n, -(2n ** 63n)];

/** Returns the release's executable. Its folder is outside this clone, so a missing package cannot resolve to today's. */
async function install({ commit }: Release): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "raftally-locked-"));
  onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  extractCommit(commit, folder, ["bin", "src", "scripts", "package.json", "package-lock.json"]);
  const flags = ["--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
  await promisify(execFile)("npm", ["ci", ...flags], { cwd: folder });
  return join(folder, "bin/raftally.js");
}

it("a loaded cluster of the latest release with its locked packages upgrades node by node, and keeps every count", {
  timeout: 600_000,
}, async (context) => {
  requires(context, "history");
  const program = await install(LATEST_RELEASE);
  const programs = new Map(NODES.map((id) => [id, program]));
  const cluster = await startMixed(programs);
  const client = operator(cluster);
  const written = new Map<string, bigint>();
  const writeAmounts = async (round: string): Promise<void> => {
    for (const by of AMOUNTS) {
      await client.increment(`${round}:größe:${by}`, { by, once: "ID-€" });
      written.set(`${round}:größe:${by}`, by);
    }
  };
  await writeAmounts("old");
  const load = startClientLoad(cluster);
  for (const id of NODES) {
    // Each side reads the entries of the other.
    for (const leader of [id, "n1"]) {
      await makeLeader(cluster, leader);
      await writeAmounts(`${id}-led-by-${leader}`);
      await load.advance();
    }
    expect(await cluster.terminate(id)).toBe(0);
    programs.delete(id);
    await cluster.startNode(id);
  }
  await untilVersion(cluster, NEWEST_VERSION);
  await load.advance();
  await load.stop();
  await expectEqualStates(cluster);
  for (const [key, by] of written)
    expect(await client.increment(key, { by, once: "ID-€" }), key).toMatchObject({
      value: by,
      changed: false,
    });
  expect(cluster.crashes).toEqual([]);
});
