/** Reads of several named counters at a real node. */

import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../../chaos/index.ts";

const CALLERS = 128;
const READS_PER_CALLER = 10;

it("128 concurrent callers that read two named counters are all served", async () => {
  const cluster = await ProcessCluster.start({ size: 1, launch: () => ({ flags: ["--new-cluster"] }) });
  onTestFinished(() => cluster.stop());
  const { url } = cluster.node(await cluster.leader());
  await (await fetch(`${url}/increment`, { method: "POST", body: '{"key":"a","value":7}' })).text();
  for (const [path, body] of [
    ["/v1/query?key=a&key=b", { counters: [{ key: "a", value: 7 }] }],
    ["/metrics/query?expression=a,b", { a: 7 }],
  ] as const) {
    const statuses: Record<number, number> = {};
    const call = async (): Promise<void> => {
      for (let left = READS_PER_CALLER; left > 0; left--) {
        const response = await fetch(url + path);
        const found = await response.json();
        statuses[response.status] = (statuses[response.status] ?? 0) + 1;
        if (response.ok) expect(found).toMatchObject(body);
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, call));
    expect(statuses, path).toEqual({ 200: CALLERS * READS_PER_CALLER });
  }
});
