/** The runbook "Skip a log entry" on real processes, with a bug that one committed entry triggers on every node. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import {
  type Ended,
  type Launch,
  ProcessCluster,
  SOURCE_EXECUTABLE,
  type StartOptions,
} from "../../chaos/index.ts";
import { run } from "../cli/processes.ts";
import { ask, PATIENT_MS } from "../node/machines.ts";
import { until } from "../support/until.ts";

const BUG = fileURLToPath(new URL("./state-machine-bug.ts", import.meta.url));
const IDS = ["n1", "n2", "n3"];

function bugIn(part: string): Launch & StartOptions {
  return {
    program: SOURCE_EXECUTABLE,
    executable: SOURCE_EXECUTABLE,
    node: ["--import", BUG],
    env: { BUG_IN: part },
  };
}

async function startCluster(launch: (id: string) => Launch, size = 3): Promise<ProcessCluster> {
  const flags = size === 1 ? ["--new-cluster"] : [];
  const cluster = await ProcessCluster.start({ size, launch, flags });
  onTestFinished(() => cluster.stop(), PATIENT_MS);
  await cluster.client().increment("hits", { by: 600 });
  return cluster;
}

/** Sends the increment that triggers the bug, without retries. Returns the status, or undefined without a response. */
async function trigger(
  cluster: ProcessCluster,
  headers: Record<string, string> = {},
): Promise<number | undefined> {
  const url = `${cluster.node(await cluster.leader()).url}/v1/counters/hits/increment`;
  return (await ask(url, { headers, body: { by: 66 } }).catch(() => undefined))?.status;
}

/** Waits until the cluster has lost its majority, and kills the rest. Returns the nodes that exited, and then the others. */
async function awaitCrash(cluster: ProcessCluster): Promise<readonly [string, string, string]> {
  const exited = (): string[] => IDS.filter((id) => !cluster.isRunning(id));
  await until(() => exited().length >= 2, "a majority has stopped");
  const [first = "", second = "", third = ""] = new Set([...exited(), ...IDS]);
  await cluster.kill(third);
  return [first, second, third];
}

/** The last line of a node's log, which says why the node exited. */
function exitMessage(cluster: ProcessCluster, id: string): string {
  const line = readFileSync(cluster.log(id), "utf8").trimEnd().split("\n").at(-1) ?? "";
  return (JSON.parse(line) as { msg: string }).msg;
}

/** Asks the doctor, and returns the command that it prints, without `--data`. */
async function diagnose(cluster: ProcessCluster, id: string, part = "apply"): Promise<readonly string[]> {
  const { out, exitCode } = await run(["doctor", "--data", cluster.data(id)], bugIn(part));
  expect(exitCode).toBe(1);
  const command = /^ {2}run: raftally skip-entry --data (\S+) (.*)$/m.exec(out);
  expect(command?.[1], out).toBe(cluster.data(id));
  return ["skip-entry", ...(command?.[2] ?? "").split(" ")];
}

function skip(
  cluster: ProcessCluster,
  id: string,
  command: readonly string[],
  part = "apply",
): Promise<Ended> {
  return run([...command, "--data", cluster.data(id)], bugIn(part));
}

const NUMBERS = [/\b\d+\b/, /\b\d+\b/];

/** The last node of a crashing cluster may not have received the entry. */
async function skipIfReceived(
  cluster: ProcessCluster,
  id: string,
  command: readonly string[],
): Promise<void> {
  const { exitCode, error } = await skip(cluster, id, command);
  if (exitCode !== 0) expect(error).toBeMessage("skip-entry: entry not received", ...NUMBERS);
}

/** The value in the node's own state, once the node has caught up. */
async function hitsAt(cluster: ProcessCluster, id: string): Promise<bigint | undefined> {
  return (await cluster.clientOf(id).get("hits"))?.value;
}

describe("a log entry that crashes every node", { timeout: PATIENT_MS }, () => {
  it("is skipped with the raftally skip-entry command that the doctor prints, and a node that joins later never applies it", async () => {
    const cluster = await startCluster(() => bugIn("apply"));
    const key = { "Idempotency-Key": "the-trigger" };
    expect(await trigger(cluster, key)).not.toBe(200);
    const [first, second, third] = await awaitCrash(cluster);
    const command = await diagnose(cluster, first);
    const named = `log entry ${command[2]} (chain hash ${command[4]}) cannot be applied: an injected bug.`;
    expect(exitMessage(cluster, first)).toContain(named);
    expect(exitMessage(cluster, second)).toContain(named);

    const skipped = await skip(cluster, first, command);
    expect(skipped.exitCode, skipped.error).toBe(0);
    await skipIfReceived(cluster, third, command);
    await Promise.all([first, third].map((id) => cluster.startNode(id)));
    expect((await cluster.clientOf(first).increment("hits")).value).toBe(601n);
    expect((await skip(cluster, first, command)).error).toBeMessage(
      "skip-entry: node is running",
      cluster.data(first),
    );

    // A node without the skip stops again when it replays its log.
    cluster.spawn(second);
    expect((await cluster.ended(second)).exitCode).toBe(1);
    expect(exitMessage(cluster, second)).toContain(named);
    const digest = /digest \d+/.exec(skipped.out)?.[0] ?? "a digest";
    expect((await skip(cluster, second, command)).out).toContain(digest);
    await cluster.startNode(second);

    await cluster.addNode("n4");
    // The idempotency key was discarded with the command, so a retry counts.
    const retried = await cluster.client().increment("hits", { by: 66 }, { idempotencyKey: "the-trigger" });
    expect(retried.value).toBe(667n);
    await cluster.kill(...IDS, "n4");
    await cluster.startAll();
    for (const id of [...IDS, "n4"]) expect(await hitsAt(cluster, id)).toBe(667n);

    const [backup, data] = [join(cluster.directory, "backup"), join(cluster.directory, "restored")];
    await cluster.run("backup", backup, "--url", cluster.urls.join());
    await cluster.run(
      "restore",
      backup,
      "--data",
      data,
      "--id",
      "r1",
      "--cluster-id",
      "restored",
      "--resume",
    );
    await cluster.startForeignNode("r1", "restored", data);
    expect(await hitsAt(cluster, "r1")).toBe(667n);
  });

  it("is never applied by a node that was down, which gets a snapshot after the others skip the entry", async () => {
    const cluster = await startCluster(() => bugIn("apply"));
    await cluster.kill("n3");
    await cluster.client().increment("other");
    await trigger(cluster, { "Idempotency-Key": "the-trigger" });
    const crashed = await until(
      () => ["n1", "n2"].find((id) => !cluster.isRunning(id)),
      "a node has stopped",
    );
    await cluster.kill("n1", "n2");
    const command = await diagnose(cluster, crashed);
    for (const id of ["n1", "n2"]) expect((await skip(cluster, id, command)).exitCode).toBe(0);
    expect((await skip(cluster, "n3", command)).error).toBeMessage(
      "skip-entry: entry not received",
      ...NUMBERS,
    );
    await cluster.startAll();
    expect(await hitsAt(cluster, "n3")).toBe(600n);
    expect((await cluster.clientOf("n3").get("other"))?.value).toBe(1n);
  });

  it("gets no success response, and a node that applies it after the others skipped it detects its divergence and stops serving", async () => {
    let fixed = "";
    const cluster = await startCluster((id) => bugIn(id === fixed ? "nothing" : "apply"));
    expect(await trigger(cluster)).not.toBe(200);
    const [first, second, third] = await awaitCrash(cluster);
    const command = await diagnose(cluster, first);
    const { out } = await skip(cluster, first, command);
    expect(out.split("\n").slice(1).join(" ")).toBeMessage("skip-entry: loss", "hits  +66");
    expect(out).toContain("\n  hits  +66\n");
    await skipIfReceived(cluster, third, command);
    await Promise.all([first, third].map((id) => cluster.startNode(id)));

    fixed = second;
    await cluster.startNode(second);
    const client = cluster.clientOf(await cluster.leader());
    // The nodes compare their digests every 1,024 entries.
    for (let entries = 0; entries < 1_024; entries++) await client.increment("other", { by: 1_000 });
    const status = async (): Promise<string | undefined> => (await cluster.clientOf(second).status()).alarm;
    await until(
      async () => (await status())?.includes("it no longer serves"),
      "the node has stopped serving",
    );
    expect((await fetch(`${cluster.node(second).url}/v1/counters/hits`)).status).toBe(503);
    expect(await hitsAt(cluster, first)).toBe(600n);
  });

  it("is found by the doctor and skipped even if it fails only in the SQLite commit", async () => {
    const cluster = await startCluster(() => bugIn("commit"), 1);
    await trigger(cluster);
    await cluster.ended("n1");
    const command = await diagnose(cluster, "n1", "commit");
    expect(exitMessage(cluster, "n1")).toContain(`log entry ${command[2]} (chain hash ${command[4]})`);
    expect((await skip(cluster, "n1", command, "commit")).exitCode).toBe(0);
    await cluster.startAll();
    expect(await hitsAt(cluster, "n1")).toBe(600n);
  });
});

describe("an exception in the main thread", { timeout: PATIENT_MS }, () => {
  it.each(["response telemetry", "apply telemetry"])(
    "makes the node exit with 1 and name the log entry being applied, if it is thrown by the %s code",
    async (part) => {
      const cluster = await startCluster(() => bugIn(part), 1);
      const { commit } = await cluster.client().status();
      const key = part === "apply telemetry" ? "other" : "hits";
      await ask(`${cluster.urls[0]}/v1/counters/${key}/increment`, { body: { by: 66 } }).catch(
        () => undefined,
      );
      expect((await cluster.ended("n1")).exitCode).toBe(1);
      expect(exitMessage(cluster, "n1")).toMatch(
        new RegExp(`^log entry ${commit + 1} \\(chain hash \\d+\\).* cannot be applied: an injected bug`),
      );
    },
  );
});
