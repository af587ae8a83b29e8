import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";

it("an erasure that takes several requests completes through a kill of the leader, and reports that member", async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  const client = cluster.client(0, { timeoutMs: 60_000 });
  await client.policies.put("api", { max: 1, window: "1d" });
  await client.limit({ policy: "api", subject: "acme2" });
  let killed: Promise<string> | undefined;
  // A fast machine needs more counters before an erasure takes a second request.
  for (let batches = 20; killed === undefined; batches *= 2) {
    for (let batch = 0; batch < batches; batch++)
      await client.batch(Array.from({ length: 1_000 }, (_, n) => ({ key: `api:acme:${batch}-${n}` })));
    const leader = await cluster.leader();
    const onProgress = (): void => {
      killed ??= cluster.kill(leader).then(() => leader);
    };
    const erasure = await client.subjects.erase("acme", { force: true, onProgress });
    expect(erasure).toMatchObject({ changed: true, policies: [{ policy: "api", counters: 200 }] });
    expect(erasure.missing).toEqual(killed === undefined ? [] : [await killed]);
  }
  expect((await client.list()).counters).toMatchObject([{ key: expect.stringMatching(/^api:acme2:/) }]);
});
