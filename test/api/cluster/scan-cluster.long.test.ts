import { afterEach, beforeEach, expect, it } from "vitest";
import type { Change } from "../../../src/state-machine/index.ts";
import { InProcessCluster, PATIENT_MS } from "../../node/machines.ts";

let cluster: InProcessCluster;

beforeEach(async () => {
  cluster = await InProcessCluster.formed();
}, PATIENT_MS);

afterEach(() => cluster.end(), PATIENT_MS);

async function ask(url: string, path: string): Promise<unknown> {
  const response = await fetch(url + path);
  expect(response.status).toBe(200);
  return await response.json();
}

it("sums, lists and glob queries on every node include all acknowledged writes", {
  timeout: PATIENT_MS,
}, async () => {
  for (let round = 1; round <= 5; round++) {
    const changes = Array.from({ length: 500 }, (_, at): Change => {
      const by = at === 7 ? 2n ** 62n / 5n : 1n;
      return { kind: "add", key: `items:t${at % 5}:${at}`, by };
    });
    const { index } = await cluster.write({ kind: "batch", changes });
    const sum = BigInt(round) * (499n + 2n ** 62n / 5n);
    for (const { url } of cluster.machines) {
      const text = await (await fetch(`${url}/v1/sum?prefix=items:`)).text();
      expect(text).toContain(`"sum":${sum},"counters":500`);
      expect(JSON.parse(text).index).toBeGreaterThanOrEqual(index);
      const stale = await ask(url, `/v1/sum?prefix=items:&depth=1&consistency=stale&minIndex=${index}`);
      expect(stale).toMatchObject({
        groups: [0, 1, 2, 3, 4].map((at) => ({ prefix: `items:t${at}:`, counters: 100 })),
      });
      expect(await ask(url, "/v1/counters?match=items:*:7&order=-value&limit=3")).toMatchObject({
        counters: [{ key: "items:t2:7" }],
      });
      expect(await ask(url, "/v1/query?expression=none,items:t0:5,items:t[34]:1?")).toMatchObject({
        counters: ["items:t0:5", "items:t3:13", "items:t3:18", "items:t4:14", "items:t4:19"].map((key) => ({
          key,
          value: round,
        })),
      });
    }
  }
});

it("every node of a cluster returns the same total of 1,200 holds, the same per-minute history total and the same top key", {
  timeout: PATIENT_MS,
}, async () => {
  const expiry = { afterMs: 3_600_000, holds: true } as const;
  for (const batch of ["a", "b"]) {
    const hold = (at: number): Change => ({ kind: "add", key: "seats", by: -1n, once: batch + at, expiry });
    await cluster.write({ kind: "batch", changes: Array.from({ length: 600 }, (_, at) => hold(at)) });
  }
  await cluster.write({ kind: "add", key: "calls:acme", by: 4n, per: "minute utc" });
  for (const { url } of cluster.machines) {
    expect(await ask(url, "/v1/counters/seats/holds?limit=1")).toMatchObject({
      value: -1_200,
      held: -1_200,
      holds: [{ once: "a0", by: -1 }],
    });
    expect(await ask(url, "/v1/counters/calls:acme/history?per=minute&last=1500")).toMatchObject({
      total: 4,
    });
    expect(await ask(url, "/v1/top?per=minute")).toMatchObject({ keys: [{ key: "calls:acme", total: 4 }] });
  }
});
