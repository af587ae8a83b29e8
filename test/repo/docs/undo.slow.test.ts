/** Follows docs/how-to/undo.md beside a real schedule. */

import { join } from "node:path";
import { expect, it } from "vitest";
import { RaftallyClient } from "../../../src/client/index.ts";
import { listStretches } from "../../../src/store/archive/listing.ts";
import { until } from "../../support/until.ts";
import { findBlock } from "./blocks.ts";
import { Scene } from "./scene.ts";

const PAGE = "docs/how-to/undo.md";
const TOKEN = /Operator token: +(\S+)\n/;

async function run(scene: Scene, script: string): Promise<string> {
  const { exitCode, out, all } = await scene.shell(script);
  expect(exitCode, all).toBe(0);
  return out;
}

it("the page gets back counters, a policy and a stock, and the cluster keeps its later writes", {
  timeout: 300_000,
}, async () => {
  const scene = await Scene.open(1);
  const connect = (port: number, options: { token?: string } = {}) =>
    new RaftallyClient({ urls: [scene.here(`http://127.0.0.1:${port}`)], timeoutMs: 60_000, ...options });
  const client = connect(4000);
  await scene.begin("raftally backup backups --every 6h", /verified/);
  await client.batch([
    { key: "visits:home", by: 70 },
    { key: "visits:shop", by: 5, expires: "30d" },
    { key: "stock:pears", by: 40 },
  ]);
  const anchor = new Date(Date.now() - 3_600_000);
  await client.policies.put("tokens", { max: 100, per: "month", anchor, lateEvents: "3d" });
  await client.policies.override("tokens", "acme", { max: 200 });
  await client.grants.put("tokens", "acme", "order-1", { amount: 20 });
  await client.usage.record({ policy: "tokens", subject: "acme", event: "e1", by: 230 });
  await client.policies.override("tokens", "globex", { max: 30 });
  await client.usage.record({ policy: "tokens", subject: "globex", event: "e1", by: 100 });
  const readBilling = async (from: RaftallyClient) => [
    await from.policies.get("tokens"),
    (await from.usage.page({ policy: "tokens" })).usage,
    await from.grants.list("tokens", "acme"),
  ];
  const billing = await readBilling(client);
  const shop = await client.get("visits:shop");

  await run(scene, "sleep 0.1");
  const mistakeAt = new Date().toISOString();
  await run(
    scene,
    `raftally delete --prefix visits: --yes
    raftally policy delete tokens --yes
    raftally set stock:pears 1000`,
  );
  await client.increment("visits:home", { by: 2 });
  const { index } = await client.increment("stock:pears", { by: -3 });
  const isArchived = (): boolean =>
    (listStretches(join(scene.directory, "backups")).at(-1)?.end.index ?? 0) >= index;
  await until(isArchived, "the schedule has copied the log");

  const block = (part: string): string =>
    findBlock(PAGE, part)
      .replace("/var/backups/raftally", "backups")
      .replace("2026-11-21T09:30:00Z", mistakeAt);
  await run(scene, block("lost.csv"));
  const [, token = ""] = TOKEN.exec(await scene.begin(block("raftally dev"), TOKEN)) ?? [];
  expect(await readBilling(connect(4004, { token }))).toEqual(billing);
  // An interactive shell continues after an error. The first read fails because its file exists, and the others lack the token.
  for (const part of ["lost.csv", "policy export", "stock:pears"])
    expect((await scene.shell(`set +e\nPAST_TOKEN=wrong\n${block(part)}`)).exitCode, part).not.toBe(0);
  await run(scene, `PAST_TOKEN=${token}\n${block("policy export")}`);
  await run(scene, `PAST_TOKEN=${token}\n${block("stock:pears")}`);

  expect(await client.get("visits:home")).toMatchObject({ value: 72n });
  expect(await client.get("visits:shop")).toMatchObject({ value: 5n, expiresAt: shop?.expiresAt });
  expect(await client.get("stock:pears")).toMatchObject({ value: 37n });
  expect(await readBilling(client)).toEqual(billing);
});
