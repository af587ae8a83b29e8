/** Follows "Repair and resume" in docs/operations/backups.md after a loss that spans a month's end. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { SOURCE_EXECUTABLE } from "../../../chaos/index.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { startTestNode } from "../../../src/testing/index.ts";
import { until } from "../../support/until.ts";
import { findBlock, ROOT } from "./blocks.ts";
import { Scene } from "./scene.ts";

const PAGE = "docs/operations/backups.md";
const SECRET = "the secret of the restored cluster";
const RESTORED_URL = "http://127.0.0.1:4001";
const NODE =
  "--data restored --id r1 --cluster-id shop-2 --listen 127.0.0.1:4001 --listen-peer 127.0.0.1:4101";
const PAID_AT = "2026-01-31T20:00:00Z";
const BONUS_AT = "2026-01-31T22:00:00Z";

/** The backup has the first two events. */
const EVENTS = [
  { event: "e1", subject: "acme", at: "2026-01-31T09:00:00Z", by: 100 },
  { event: "e2", subject: "globex", at: "2026-01-31T09:00:00Z", by: 70 },
  { event: "e3", subject: "acme", at: "2026-01-31T21:00:00Z", by: 360 },
  { event: "e4", subject: "globex", at: "2026-01-31T21:00:00Z", by: 250 },
  { event: "e5", subject: "acme", at: "2026-02-01T09:00:00Z", by: 70 },
];

async function sendPayments(client: RaftallyClient): Promise<void> {
  await client.subjects.update("globex", { plan: "pro", anchor: PAID_AT, asOf: PAID_AT });
  await client.grants.put("tokens", "acme", "order-7", { amount: 500, asOf: PAID_AT });
}

/** This grant expires before the first, so it would pay for the usage of January if it were sent before that usage. */
async function sendBonus(client: RaftallyClient): Promise<void> {
  await client.grants.put("tokens", "acme", "bonus", { amount: 30, asOf: BONUS_AT, expires: "400d" });
}

async function readCredit(client: RaftallyClient): Promise<Record<string, bigint>> {
  const grants = await client.grants.list("tokens", "acme");
  return Object.fromEntries(grants.map(({ id, remaining }) => [id, remaining]));
}

async function readInvoices(client: RaftallyClient) {
  const { usage } = await client.usage.page({ policy: "tokens", closedFrom: "2026-01-01T00:00:00Z" });
  // A period that is cut in the past closes `lateEvents` after the request, so only the closing times differ.
  return usage.map(({ id, subject, key, start, end, used, included, granted, overage }) => ({
    ...{ id, subject, key, start, end },
    amounts: [used, included, granted, overage].map(Number),
  }));
}

async function run(scene: Scene, script: string): Promise<void> {
  const { exitCode, all } = await scene.shell(script);
  expect(exitCode, all).toBe(0);
}

/** Writes counts.backup before the payments, and returns the invoices and the credit that the cluster would have had. */
async function runLostCluster(scene: Scene) {
  const node = await startTestNode({ now: "2026-01-31T08:00:00Z" });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, timeoutMs: 60_000 });
  await client.policies.put("tokens", { max: 60, per: "month", lateEvents: "3d" });
  await client.plans.put("pro", { limits: { tokens: { max: 200 } } });
  const record = async (events: typeof EVENTS): Promise<void> => {
    for (const event of events) {
      if ((await node.now()) < new Date(event.at)) await node.advance(new Date(event.at));
      await client.usage.record({ policy: "tokens", ...event });
    }
  };
  await record(EVENTS.slice(0, 2));
  await run(scene, `RAFTALLY_URL=${node.url} RAFTALLY_TOKEN=${node.token} raftally backup counts.backup`);
  await node.advance(new Date(PAID_AT));
  await sendPayments(client);
  await record(EVENTS.slice(2, 4));
  await node.advance(new Date(BONUS_AT));
  await sendBonus(client);
  await record(EVENTS.slice(4));
  await node.advance(new Date("2026-03-10T00:00:00Z"));
  return { invoices: await readInvoices(client), credit: await readCredit(client) };
}

/** Starts the restored node with its clock at `time`, and returns a function that stops it. */
async function serveAt(scene: Scene, time: string): Promise<() => Promise<void>> {
  await scene.begin(
    `export RAFTALLY_SECRET='${SECRET}' TEST_EXECUTABLE='${SOURCE_EXECUTABLE}' TEST_WAITED_FILE=/dev/null
    export TEST_CLOCK_OFFSET=${Date.parse(time) - Date.now()}
    echo $$ > pid
    exec node --import '${join(ROOT, "test/e2e/moved-clocks.ts")}' '${SOURCE_EXECUTABLE}' serve ${NODE} --listen-redis off`,
    /r1 (?:leads|is the leader)|"event":"leader"/,
  );
  const pid = Number(readFileSync(join(scene.directory, "pid"), "utf8"));
  return async () => {
    process.kill(pid, "SIGTERM");
    await until(async () => (await scene.shell(`kill -0 ${pid}`)).exitCode !== 0, "the node has stopped");
  };
}

it("a cluster that is restored and repaired within lateEvents of a month's end has the lost cluster's invoices and credit", {
  timeout: 180_000,
}, async () => {
  const scene = await Scene.open(1);
  const lost = await runLostCluster(scene);
  expect(lost.credit).toEqual({ "order-7": 100n, bonus: 20n });
  expect(lost.invoices.map(({ subject, amounts }) => [subject, ...amounts])).toEqual([
    ["acme", 460, 60, 400, 0],
    ["acme", 70, 60, 10, 0],
    ["globex", 70, 60, 0, 10],
    ["globex", 250, 200, 0, 50],
  ]);

  await run(scene, `raftally restore counts.backup ${NODE}`);
  const stop = await serveAt(scene, "2026-02-02T12:00:00Z");
  const urls = [scene.here(RESTORED_URL)];
  const client = new RaftallyClient({ urls, token: operatorToken(SECRET), timeoutMs: 60_000 });
  const asOperator = `export RAFTALLY_SECRET='${SECRET}' RAFTALLY_URL=${RESTORED_URL}`;
  const importEvents = async (events: typeof EVENTS): Promise<void> => {
    const rows = events.map(({ event, subject, at, by }) => `${event},${subject},${at},${by}\n`);
    writeFileSync(
      join(scene.directory, "events.csv"),
      `event_id,customer,timestamp,tokens\n${rows.join("")}`,
    );
    await run(scene, `${asOperator}\n${findBlock(PAGE, "--usage")}`);
  };
  await sendPayments(client);
  await importEvents(EVENTS.slice(0, 4));
  await sendBonus(client);
  await importEvents(EVENTS);
  await run(scene, `${asOperator}\n${findBlock(PAGE, "raftally resume")}`);

  await stop();
  await serveAt(scene, "2026-03-10T00:00:00Z");
  await client.increment("tick");
  expect({ invoices: await readInvoices(client), credit: await readCredit(client) }).toEqual(lost);
});
