/** All machines are lost at once. What remains is the latest backup that `raftally backup --every` has made elsewhere. */

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { start } from "../cli/processes.ts";
import { PATIENT_MS } from "../node/machines.ts";

const NAME = /^raftally-(.+T..)-(..)-(..)Z\.backup$/;

it("after all nodes are lost, the latest scheduled backup restores every earlier increment and accepts writes", {
  timeout: PATIENT_MS,
}, async () => {
  const elsewhere = mkdtempSync(join(tmpdir(), "raftally-elsewhere-"));
  onTestFinished(() => rmSync(elsewhere, { recursive: true, force: true }));
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop(), PATIENT_MS);
  const client = cluster.client();
  const backups = start(["backup", elsewhere, "--every", "2s", "--keep", "2", "--url", cluster.urls.join()]);

  const made = (): readonly string[] => readdirSync(elsewhere).filter((name) => NAME.test(name));
  const acknowledgedAt: number[] = [];
  const seen = new Set<string>();
  // The oldest backup is deleted only after the self-test of the third.
  while (seen.size < 3 || made().length > 2) {
    await client.increment("orders");
    acknowledgedAt.push(Date.now());
    for (const name of made()) seen.add(name);
  }
  backups.child.kill("SIGTERM");
  await backups.ended;
  const ids = cluster.nodes.map(({ id }) => id);
  await cluster.kill(...ids);
  for (const id of ids) rmSync(cluster.data(id), { recursive: true });

  const kept = made().toSorted();
  expect(kept).toHaveLength(2);
  const latest = kept[1] ?? "";
  const [, hour, minute, second] = NAME.exec(latest) ?? [];
  const data = join(cluster.directory, "again");
  const flags = ["--data", data, "--id", "r1", "--cluster-id", "again", "--resume"];
  await cluster.run("restore", join(elsewhere, latest), ...flags);
  await cluster.startForeignNode("r1", "again", data);
  const restored = cluster.clientOf("r1");
  const value = Number((await restored.get("orders"))?.value);
  const before = acknowledgedAt.filter((at) => at < Date.parse(`${hour}:${minute}:${second}Z`)).length;
  expect(before).toBeGreaterThan(0);
  expect(value).toBeGreaterThanOrEqual(before);
  expect(value).toBeLessThanOrEqual(acknowledgedAt.length);
  expect((await restored.increment("orders")).value).toBe(BigInt(value + 1));
});
