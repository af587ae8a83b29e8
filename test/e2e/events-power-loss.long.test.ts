import { expect, it, onTestFinished } from "vitest";
import { Machines } from "../../chaos/cluster/machines.ts";
import { Random } from "../../chaos/random.ts";
import type { UsageEvent } from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";

it("counts each usage event once through power failures, while events are flushed to disk and deleted", async (context) => {
  requires(context, "compiler");
  const machines = await Machines.start();
  onTestFinished(() => machines.scenarioCluster.stop());
  const [{ cluster }, random, at] = [machines, new Random(1), new Date()];
  const client = cluster.client(0, { timeoutMs: 120_000 });
  await client.policies.put("tokens", { max: 1, per: "year" });
  const kept: UsageEvent[] = [];
  const record = async (): Promise<void> => {
    const events = Array.from({ length: 40 }, (_, position) => ({
      policy: "tokens",
      subject: "acme",
      event: `${kept.length + position}`,
      at,
    }));
    await client.usage.record(events.flatMap((event) => [{ ...event, subject: "deleted" }, event]));
    kept.push(...events);
    if (random.chance(0.2)) await client.subjects.erase("deleted", { force: true });
  };
  let takenBack = 0;
  for (let round = 0; round < 4; round++) {
    // A flush follows an apply within 3 s.
    for (const endMs = performance.now() + random.between(500, 3_500); performance.now() < endMs;)
      await record();
    const underway = record();
    for (const loss of await machines.losePower(random)) takenBack += loss.undoneWrites;
    await cluster.startAll();
    await underway;
  }
  machines.checkModel();
  expect(takenBack).toBeGreaterThan(0);
  for (let from = 0; from < kept.length; from += 1_000) {
    const results = await client.usage.record(kept.slice(from, from + 1_000));
    expect(results.filter(({ status }) => status !== "duplicate")).toEqual([]);
  }
  for (const node of cluster.nodes.keys()) {
    const reading = await cluster
      .client(node, { timeoutMs: 120_000 })
      .get(`tokens:acme:${at.getUTCFullYear()}`);
    expect(reading?.value).toBe(BigInt(kept.length));
  }
});
