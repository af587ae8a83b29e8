/** `raftally policy export`, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import type { RaftallyClient } from "../../src/client/index.ts";
import { memoryCluster } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { type Ran, raftally } from "./terminal.ts";

let client: RaftallyClient;

function useNewCluster(): void {
  const cluster = memoryCluster();
  client = cluster.client;
  vi.stubGlobal("fetch", cluster.fetch);
}

function run(line: string): Promise<Ran> {
  return raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" });
}

async function exportToFile(): Promise<{ readonly file: string; readonly text: string }> {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "policies.json");
  const { out: text } = await run("policy export --overrides --plans");
  writeFileSync(file, text);
  return { file, text };
}

beforeEach(async () => {
  useNewCluster();
  const { policies, plans } = client;
  await policies.put("auto", { max: 5, window: "1m", algorithm: "bucket", burst: 9, blockFor: "1h" });
  await policies.put("text", { max: 5, window: "1m", subjects: "text", enforce: false });
  await policies.put("ip", { max: 5, per: "day", subjects: "ip" });
  await policies.put("jobs", { max: 2, algorithm: "concurrent" });
  await policies.put("tokens", {
    ...{ max: 2n ** 62n + 1n, per: "month", zone: "Europe/Berlin", anchor: "2026-01-31" },
    ...{ expires: "400d", lateEvents: "3d", notifyAt: [80, 100], notifyBelow: 7, maxOverage: 50 },
  });
  await policies.override("auto", "__proto__", { max: 0 });
  await policies.override("ip", "2001:db8::1", { max: 50 });
  await policies.override("tokens", "a:b é", { zone: "Asia/Tokyo", anchor: "2026-03-05T10:00:00Z" });
  await plans.put("pro", { limits: { tokens: { max: 900 }, jobs: { max: 8 } } });
  await plans.put("free", { limits: { jobs: { max: 1 } } });
  return () => void vi.unstubAllGlobals();
});

it("an export changes nothing in its own cluster, and gives an empty cluster the same rules", async () => {
  const { file, text } = await exportToFile();
  const rules = [await client.policies.list(), await client.plans.list()];
  expect(await run(`policy apply ${file} --prune`)).toMatchObject({ exitCode: 0, out: "" });
  useNewCluster();
  expect((await run(`policy apply ${file} --yes`)).exitCode).toBe(0);
  expect([await client.policies.list(), await client.plans.list()]).toEqual(rules);
  expect((await exportToFile()).text).toBe(text);
});

it("applying an export removes the fields that were set since, even those that a PUT keeps", async () => {
  const { file, text } = await exportToFile();
  await client.policies.update("ip", { zone: "Asia/Tokyo", notifyAt: [50], notifyBelow: 2 });
  await client.policies.updateOverride("ip", "2001:db8::1", { zone: "Asia/Tokyo" });
  expect((await run(`policy apply ${file} --yes`)).exitCode).toBe(0);
  expect((await exportToFile()).text).toBe(text);
});

it("named policies come with the whole plans that limit them, and without overrides by default", async () => {
  const { policies, plans } = JSON.parse((await run("policy export tokens text --plans")).out);
  expect(Object.keys(policies)).toEqual(["text", "tokens"]);
  expect(policies.text).toEqual({
    ...{ max: 5, window: "1m", algorithm: "fixed", subjects: "text", enforce: false },
    ...{ zone: null, anchor: null, lateEvents: null, keepEvents: null, notifyAt: null, notifyBelow: null },
    labels: null,
  });
  expect(plans).toEqual({ pro: { limits: { tokens: { max: 900 }, jobs: { max: 8 } } } });
});

it("an unknown policy fails the export before it prints anything", async () => {
  expect(await run("policy export tokens tokns")).toMatchObject({ exitCode: 1, out: "" });
});
