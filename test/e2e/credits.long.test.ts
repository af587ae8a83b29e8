/** Plans, grants and notices on three real nodes. */

import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";

const CALL = { policy: "tokens", subject: "acme" };

it("granting credit lets a refused customer's next limit check pass at every node, and grants and usage alerts survive a crash of all nodes", {
  timeout: 300_000,
}, async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  const ids = cluster.nodes.map(({ id }) => id);
  const connect = (id: string) => cluster.clientOf(id, { timeoutMs: 60_000 });
  const admin = connect(await cluster.leader());
  await admin.policies.put("tokens", { max: 100, per: "month" });
  await admin.plans.put("prepaid", { limits: { tokens: { max: 0 } } });
  await admin.subjects.update("acme", { plan: "prepaid" });
  for (const { id, url } of cluster.nodes) {
    const headers = { "Content-Type": "application/json", Prefer: "forward" };
    const check = async () =>
      (await fetch(`${url}/v1/limit`, { method: "POST", headers, body: JSON.stringify(CALL) })).json();
    for (let call = 0; call < 5; call++) expect(await check()).toMatchObject({ allowed: false });
    await admin.grants.put("tokens", "acme", id, { amount: 1 });
    expect(await check()).toMatchObject({ allowed: true, remaining: 0 });
  }
  const [first, ...later] = (await admin.notices.page()).notices;
  expect(later).toHaveLength(2);

  await cluster.kill(...ids);
  await cluster.startAll();
  for (const id of ids) {
    const client = connect(id);
    expect(await client.grants.put("tokens", "acme", id, { amount: 1 })).toMatchObject({
      state: "spent",
      changed: false,
    });
    expect(await client.limit(CALL)).toMatchObject({ allowed: false, limit: 0n });
    expect(await client.notices.page({ cursor: first?.cursor })).toMatchObject({
      notices: later,
      gap: false,
    });
  }
});
