/** `raftally usage` with more rows than one page has, against the real API and state machine in this process. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { PAGE_MAX } from "../../src/base/index.ts";
import { memoryCluster } from "../client/memory-cluster.ts";
import { refusal } from "../client/stub-nodes.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

const DAY_MS = 86_400_000;

it("raftally usage writes each invoice of several pages once, and the rows before a failed page", async () => {
  const cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  const events = Array.from({ length: PAGE_MAX + 1 }, (_, at) => ({
    policy: "tokens",
    subject: `s${10_000 + at}`,
    event: "e",
    by: at + 1,
  }));
  for (const some of [events.slice(0, PAGE_MAX), events.slice(PAGE_MAX)])
    await cluster.client.usage.record(some);
  cluster.service.time += 60 * DAY_MS;
  await cluster.client.usage.record(events.slice(0, 150).map((one) => ({ ...one, event: "running" })));
  vi.stubGlobal("fetch", cluster.fetch);
  onTestFinished(() => void vi.unstubAllGlobals());
  const directory = temporaryDirectory();
  onTestFinished(directory.remove);
  const environment = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" };
  const run = (file: string) =>
    raftally(["usage", "tokens", file, "--closed-from", "2030-01-01T00:00:00Z"], environment);

  const { out } = await run("-");
  const lines = out.split("\n");
  const invoices = lines.slice(1).map((line) => line.split(","));
  expect(invoices.map((cells) => [cells[0], cells[4]])).toEqual(
    events.map(({ subject, by }) => [subject, `${by}`]),
  );
  const file = join(directory.path, "usage.csv");
  await run(file);
  expect(readFileSync(file, "utf8")).toBe(`${out}\n`);

  cluster.intercept = async (line, send) => (line.includes("cursor") ? refusal("NOT_ALLOWED") : send());
  expect(await run("-")).toMatchObject({ exitCode: 1, out: lines.slice(0, -1).join("\n") });
});
