/** A restored or recovered cluster lacks its latest writes, so it waits for its operator. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type Launch, ProcessCluster } from "../../chaos/index.ts";
import { raftally } from "../cli/terminal.ts";
import { requires } from "../support/capability.ts";
import { RELEASE_0_1 } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import { PUBLIC_ROUTES, REDIS_COMMANDS, sendEveryCommand, sendEveryRoute } from "./every-request.ts";
import { OPERATOR, operator, programOf, SECRET } from "./mixed-cluster.ts";
import { sendOnce } from "./stored-data.ts";

const LONG = { timeout: 300_000 };
const env = { RAFTALLY_SECRET: SECRET };
/** No response has these digits by chance. */
const VISITS = 73_519_046_281;

/** Starts a cluster of one node, n1. */
async function start(clusterId: string, first: Launch): Promise<ProcessCluster> {
  const launch = (id: string): Launch => (id === "n1" ? { env, ...first } : { env });
  const cluster = await ProcessCluster.start({ size: 1, clusterId, flags: LONG_TIMEOUTS, launch });
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function succeed(...argv: readonly string[]): Promise<void> {
  const { exitCode, out, error } = await raftally(argv, env);
  expect(exitCode, out + error).toBe(0);
}

/** Stops `old`, and starts a new cluster from its backup. */
async function restore(old: ProcessCluster, clusterId: string): Promise<ProcessCluster> {
  const [file, data] = [join(old.directory, "backup"), join(old.directory, "restored")];
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const response = await fetch(`${old.node("n1").url}/v1/backup`, { headers });
  writeFileSync(file, Buffer.from(await response.arrayBuffer()));
  await old.halt();
  await succeed("restore", file, "--data", data, "--id", "n1", "--cluster-id", clusterId);
  return await start(clusterId, { data });
}

async function recover(old: ProcessCluster, clusterId: string): Promise<ProcessCluster> {
  await old.kill("n1");
  await succeed("recover", "--yes-lose-data", "--data", old.data("n1"), "--cluster-id", clusterId);
  return await start(clusterId, { data: old.data("n1") });
}

function resume(cluster: ProcessCluster): Promise<void> {
  return succeed("resume", "--yes", "--url", cluster.node("n1").url);
}

async function expectPaused({ url }: { readonly url: string }): Promise<void> {
  const response = await fetch(`${url}/v1/counters/invoices/increment`, { method: "POST" });
  expect(await response.json()).toMatchObject({ status: 503, code: "NO_LEADER", paused: true });
  expect((await sendOnce(url, "GET /v1/cluster")).body).toMatchObject({
    paused: { restoredFrom: expect.any(String) },
  });
}

async function expectNothingServed(node: ReturnType<ProcessCluster["node"]>, token?: string): Promise<void> {
  const { statuses, text } = await sendEveryRoute(node.url, token, [...PUBLIC_ROUTES, "hitBadge"]);
  // A list of calls succeeds, and reports the status of each call. The follower redirects anonymous calls.
  expect.soft(Object.entries(statuses).filter(([, status]) => status !== 503)).toEqual([["runCalls", 200]]);
  const ofCall = node.id === "n2" && token === undefined ? "307" : "503";
  expect.soft(text.match(/(?<="call":\d,"status":)\d+/g)).toEqual([ofCall, ofCall]);
  const replies = await sendEveryCommand(node, token);
  const onData = REDIS_COMMANDS.filter(({ name, needs }) => needs.length > 0 || /^eval(_ro)?$/.test(name));
  const served = onData.filter(({ name }) => replies[name]?.startsWith("-CLUSTERDOWN") !== true);
  expect.soft(served.map(({ name }) => `${name}: ${replies[name]}`)).toEqual([]);
  expect(text + Object.values(replies).join()).not.toContain(`${VISITS}`);
}

/** A cluster with a token that may do everything, and an alert that its webhook has not accepted. */
async function startOriginal() {
  const old = await start("old", { flags: ["--new-cluster"] });
  const admin = operator(old);
  const receiver = await Receiver.start();
  receiver.respond = () => 503;
  await admin.set("visits", VISITS);
  await admin.increment("invoices");
  await admin.policies.put("tokens", { max: 100, per: "month", notifyAt: [80] });
  receiver.secret = (await admin.webhooks.add(receiver.url)).secret;
  await admin.usage.record({ policy: "tokens", subject: "acme", by: 90, event: "first" });
  const { token } = await admin.createToken("leaked", { read: [""], write: [""], operate: [""] });
  await until(() => receiver.attempts.length > 0, "the webhook is tried");
  return { old, receiver, token };
}

it.for([
  ["restore", restore],
  ["recover", recover],
] as const)(
  "after raftally %s, no node serves a client or sends a webhook until the resume, and a waiting call sees the repair",
  LONG,
  async ([, revive]) => {
    const { old, receiver, token } = await startOriginal();
    const cluster = await revive(old, "new");
    receiver.respond = () => 204;
    const admin = operator(cluster);
    const { url } = cluster.node("n1");
    const readDigest = async () => (await sendOnce(url, "GET /v1/cluster")).body["digest"];
    let attempts = 0;
    const counted: typeof fetch = (...args) => fetch(...args).finally(() => attempts++);
    const waiting = cluster.client(0, { timeoutMs: LONG.timeout, fetch: counted }).increment("invoices");
    waiting.catch(() => undefined);

    await cluster.addNode("n2", "learner");
    const digest = await readDigest();
    for (const node of cluster.nodes) {
      await expectPaused(node);
      for (const presented of [undefined, token]) await expectNothingServed(node, presented);
    }
    expect(await readDigest()).toBe(digest);
    await until(() => attempts > 1, "the waiting call has been retried");
    await admin.set("invoices", 50);
    await admin.revokeToken("leaked");
    expect(receiver.accepted).toEqual([]);

    await resume(cluster);
    expect((await waiting).value).toBe(51n);
    await until(() => receiver.accepted.length > 0, "the alert is delivered");
    const asLeaked = { Authorization: `Bearer ${token}` };
    expect((await sendOnce(url, "GET /v1/tokens", undefined, asLeaked)).status).toBe(401);
    expect((await cluster.clientOf("n2").increment("invoices")).value).toBe(52n);
  },
);

it("a backup of 0.1.0 restores paused, and so does a backup of the paused cluster", LONG, async (context) => {
  requires(context, "history");
  const old = await start("old", { program: programOf(RELEASE_0_1), flags: ["--new-cluster"] });
  await sendOnce(old.node("n1").url, "POST /v1/counters/invoices/increment", { by: 7 });
  const first = await restore(old, "first");
  await expectPaused(first.node("n1"));
  const second = await restore(first, "second");
  await expectPaused(second.node("n1"));
  await resume(second);
  expect((await second.client().increment("invoices")).value).toBe(8n);
});
