/** The middleware of this client and of the latest release, while the node sheds its checks. */

import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../src/api/index.ts";
import type { ErrorCode } from "../../src/base/index.ts";
import * as current from "../../src/client/index.ts";
import { makeBench } from "../api/kits/kit.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, LATEST_RELEASE } from "../support/released.ts";
import { LOOPBACK, shedCallers } from "../support/shedding.ts";
import { memoryCluster } from "./memory-cluster.ts";
import { refusal } from "./stub-nodes.ts";

async function expectBlocked(code: ErrorCode): Promise<void> {
  const { RaftallyClient, fetchRateLimit } = current;
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max: 2, window: "1h" });
  const client = new RaftallyClient({ urls: ["http://localhost"], discoverMs: 0, fetch: cluster.fetch });
  const errors: string[] = [];
  const handle = fetchRateLimit(
    client,
    {
      policy: "api",
      subject: ({ url }) => url,
      // The timeout is below Retry-After, and the breaker stays open.
      timeoutMs: 1_000,
      pauseMs: 3_600_000,
      onError: (error) => void errors.push(error.code),
    },
    () => new Response(),
  );
  const visit = async (name: string) => (await handle(new Request(`http://site/${name}`))).status;
  await expect.poll(() => visit("blocked")).toBe(429);
  cluster.intercept = async () => refusal(code);
  for (let round = 0; round < 6; round++)
    expect([await visit("blocked"), await visit(`new-${round}`)]).toEqual([429, 200]);
  expect(errors.at(-1)).toBe(code);
}

it.each(["TOO_MANY_REQUESTS", "OVERLOADED"] as const)(
  "the middleware keeps refusing a subject over its limit while checks get %s",
  (code) => expectBlocked(code),
);

it.for([{ version: "this commit", commit: undefined }, LATEST_RELEASE])(
  "the middleware of $version keeps refusing a subject over its limit while a real server sheds checks",
  async ({ commit }, context) => {
    if (commit !== undefined) requires(context, "history");
    const { RaftallyClient, fetchRateLimit }: typeof current =
      commit === undefined ? current : await import(join(checkOutRelease(commit), "src/client/index.ts"));
    const shedding = shedCallers([]);
    const { api, service } = makeBench();
    service.time = Date.now();
    const server = await serveApi(api, { host: "127.0.0.1", port: 0, shedding });
    onTestFinished(() => server.close(0));
    const urls = [`http://127.0.0.1:${server.port}`];
    const client = new RaftallyClient({ urls, discoverMs: 0, shareRequests: true });
    await client.policies.put("api", { max: 2, window: "1h" });
    const options = { policy: "api", timeoutMs: 1_000, pauseMs: 3_600_000, onError: () => undefined };
    const handle = fetchRateLimit(client, { ...options, subject: ({ url }) => url }, () => new Response());
    const visit = async (name: string) => (await handle(new Request(`http://site/${name}`))).status;
    expect([await visit("blocked"), await visit("blocked"), await visit("blocked")]).toEqual([200, 200, 429]);
    shedding.overload.admit({ caller: LOOPBACK, kind: "required", weight: 1e12 });
    for (let round = 0; round < 6; round++) {
      const visits = ["blocked", `a-${round}`, `b-${round}`, `c-${round}`].map(visit);
      expect(await Promise.all(visits)).toEqual([429, 200, 200, 200]);
    }
    expect(shedding.overload.refused).toBeGreaterThanOrEqual(6);
  },
);
