/**
 * Upgrades a cluster of the latest release behind HAProxy while it bills by the minute and is backed up, and tries the
 * rules of the state machine on the way.
 */

import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { Balancer } from "../../chaos/cluster/balancer.ts";
import { type ProcessCluster, type Running, startProgram } from "../../chaos/index.ts";
import { defined, NEWEST_VERSION } from "../../src/base/index.ts";
import { NodeClient, type RaftallyClient } from "../../src/client/index.ts";
import { listStretches } from "../../src/store/archive/listing.ts";
import { listFiles, makeFolder, SAVED, startSchedule, stopSchedule } from "../backup/schedule-kit.ts";
import { raftally } from "../cli/terminal.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, LATEST_RELEASE } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import {
  expectEqualStates,
  makeLeader,
  NODES,
  OPERATOR,
  operator,
  programOf,
  startMixed,
  untilVersion,
} from "./mixed-cluster.ts";
import {
  expectBudgetsToSurvive,
  expectCommandsToWork,
  spendOldPeriod,
  startOldPeriod,
} from "./upgrade-budgets.ts";
import { createPolicies, RULES, tryRules } from "./upgrade-rules.ts";

const ALLOWANCE = 40;
const CUSTOMERS = 20;
const CALLERS = 4;
/** A period closes at most 65 s after its last event. */
const CLOSING = { timeout: 240_000, interval: 250 };

/** Reserves and settles calls. The ledger has the settled amounts by the key of their period. */
function startBilling(client: RaftallyClient) {
  const ledger = new Map<string, number>();
  let calls = 0;
  let isStopped = false;
  const halt = (): void => {
    isStopped = true;
  };
  onTestFinished(halt);
  const bill = async (): Promise<void> => {
    const subject = `c${calls % CUSTOMERS}`;
    const amount = 1 + (calls % 7);
    const call = await client.reserve([{ policy: "tokens", subject, cost: 5 }], { hold: "5m" });
    const [result] = await call.settle({ tokens: amount }, { ifClosed: "current" });
    expect(result?.status).toMatch(/^(counted|duplicate)$/);
    const key = String(result?.key);
    ledger.set(key, (ledger.get(key) ?? 0) + amount);
    calls++;
  };
  const finished = Promise.all(
    Array.from({ length: CALLERS }, async () => {
      while (!isStopped) await bill();
    }),
  );
  finished.catch(halt);
  return {
    async advance(): Promise<void> {
      const wanted = calls + 100;
      await until(() => isStopped || calls > wanted, "calls are billed");
      if (isStopped) await finished;
    },
    async stop() {
      halt();
      await finished;
      return { ledger, calls };
    },
  };
}

async function balance(cluster: ProcessCluster): Promise<string> {
  const hosts = cluster.urls.map((url) => new URL(url).host);
  const balancer = await Balancer.start({ file: "haproxy.cfg", program: "haproxy" }, hosts);
  onTestFinished(() => balancer.stop());
  return balancer.url;
}

/** The schedule reads only the node on its own machine. */
async function startOldSchedule(folder: string, url: string): Promise<Running> {
  const args = ["backup", folder, "--every", "6h", "--url", url, "--token", OPERATOR];
  const schedule = startProgram(args, { executable: programOf(LATEST_RELEASE) });
  onTestFinished(() => void schedule.child.kill("SIGKILL"));
  await schedule.until(SAVED);
  return schedule;
}

async function listBackupFindings(cluster: ProcessCluster): Promise<string[]> {
  const { out } = await raftally(["doctor", "--json", "--token", OPERATOR, "--url", cluster.urls.join(",")]);
  const codes: string[] = JSON.parse(out).findings.map(({ code }: { code: string }) => code);
  return codes.filter((code) => code.startsWith("backup"));
}

interface LiveState {
  readonly index: number;
  readonly digest: number;
}

async function readLiveState(cluster: ProcessCluster): Promise<LiveState> {
  const { status } = await new NodeClient(cluster.node("n1").url, { token: OPERATOR }).status();
  return {
    index: defined(status.applied, "test: the node has a state"),
    digest: defined(status.digest, "test: an operator sees it"),
  };
}

async function restoreUntil(folder: string, point: string): Promise<LiveState> {
  const identity = ["--data", join(makeFolder(), "r1"), "--id", "r1", "--cluster-id", "restored"];
  const restored = await raftally(["restore", folder, "--until", point, ...identity, "--json"]);
  expect(restored.exitCode, restored.error).toBe(0);
  const { from, digest } = JSON.parse(restored.out);
  return { index: from.index, digest };
}

/** The leader appends an entry every second, so the restore stops at the index whose digest a node has reported. */
async function expectRestored(folder: string, live: LiveState): Promise<void> {
  await until(() => (listStretches(folder).at(-1)?.end.index ?? 0) >= live.index, "the log is copied");
  expect(await restoreUntil(folder, `${live.index + 1}`)).toEqual(live);
}

it("the totals, invoices and backups of an application of the latest release are exact through an upgrade behind a load balancer, and the new rules of the state machine wait for the last node", async (context) => {
  requires(context, "history", "haproxy");
  const programs = new Map(NODES.map((id) => [id, programOf(LATEST_RELEASE)]));
  const cluster = await startMixed(programs, ["--writes", "forward", ...LONG_TIMEOUTS]);
  await untilVersion(cluster, LATEST_RELEASE.clusterVersion);
  const admin = operator(cluster);
  const receiver = await Receiver.start();
  receiver.secret = (await admin.webhooks.add(receiver.url)).secret;
  await admin.policies.put("tokens", { max: ALLOWANCE, maxOverage: 1e9, per: "minute", lateEvents: "5s" });
  await createPolicies(cluster.node("n1").url);
  await startOldPeriod(admin);
  const { token } = await admin.createToken("app", { count: ["tokens:"] });
  await admin.setAccess({});

  const released = await import(`${checkOutRelease(LATEST_RELEASE.commit)}/src/client/index.ts`);
  const urls = [await balance(cluster)];
  const billing = startBilling(new released.RaftallyClient({ urls, token, timeoutMs: 60_000 }));
  const upgrade = async (id: string): Promise<void> => {
    await billing.advance();
    expect(await cluster.terminate(id)).toBe(0);
    programs.delete(id);
    await cluster.startNode(id);
  };
  const invoices = () =>
    receiver.accepted.filter(({ data }) => data["policy"] === "tokens" && data["closed"]);

  await billing.advance();
  const folder = makeFolder();
  const oldSchedule = await startOldSchedule(folder, cluster.node("n1").url);
  const oldBackups = listFiles(folder, ".backup");
  const beforeTime = await readLiveState(cluster);
  await billing.advance();
  const time = new Date().toISOString();
  await billing.advance();
  const beforeUpgrade = await readLiveState(cluster);

  // The schedule restarts with the node on its machine. That is the first one, so it copies the log of a mixed cluster.
  await upgrade("n1");
  expect(await stopSchedule(oldSchedule)).toBe(0);
  const schedule = startSchedule(folder, cluster.urls, "--token", OPERATOR);
  await billing.advance();
  await expectRestored(folder, await readLiveState(cluster));
  await upgrade("n2");
  // The callers reach a new node, which leads or forwards to the old one.
  for (const leader of ["n3", "n1"]) {
    await makeLeader(cluster, leader);
    await billing.advance();
    expect(await tryRules(cluster.node("n1").url, leader)).toEqual(
      RULES.map(({ name, mixed }) => [name, mixed]),
    );
  }
  for (const id of ["n1", "n3"])
    await expectCommandsToWork(cluster.node(id).url, join(makeFolder(), "policies.json"));
  await expect.poll(invoices, CLOSING).not.toEqual([]);
  await upgrade("n3");
  await untilVersion(cluster, NEWEST_VERSION);
  await billing.advance();
  expect(await tryRules(cluster.node("n3").url, "new")).toEqual(
    RULES.map(({ name, after }) => [name, after]),
  );
  await spendOldPeriod(admin);

  const { ledger, calls } = await billing.stop();
  const delivered = () => new Map(invoices().map(({ data }) => [data["key"], data]));
  await expect.poll(() => [...ledger.keys()].filter((key) => !delivered().has(key)), CLOSING).toEqual([]);
  // A period whose only reservation was settled in the next one has an invoice of 0.
  for (const { data } of invoices()) {
    const used = ledger.get(String(data["key"])) ?? 0;
    expect(data).toMatchObject({ used, held: 0, overage: Math.max(0, used - ALLOWANCE) });
  }
  expect(new Set(invoices().map(({ id }) => id)).size).toBe(delivered().size);
  const total = [...ledger.values()].reduce((sum, amount) => sum + amount);
  expect((await admin.sum({ prefix: "tokens:" })).sum).toBe(BigInt(total));
  await context.annotate(JSON.stringify({ calls, invoices: delivered().size }));
  await expectEqualStates(cluster);
  await expectRestored(folder, await readLiveState(cluster));
  // The restore has replayed the whole upgrade, from the backup of the latest release.
  expect(listFiles(folder, ".backup")).toEqual(oldBackups);
  await expectRestored(folder, beforeUpgrade);
  const { index } = await restoreUntil(folder, time);
  expect(index).toBeGreaterThan(beforeTime.index);
  expect(index).toBeLessThan(beforeUpgrade.index);
  expect(await listBackupFindings(cluster)).toEqual([]);
  expect(await stopSchedule(schedule)).toBe(0);
  await expectBudgetsToSurvive(cluster);
  expect(cluster.crashes).toEqual([]);
});
