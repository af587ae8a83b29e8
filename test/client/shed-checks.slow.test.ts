/** The middleware of this and of the released clients, while the node sheds its checks. */

import { join } from "node:path";
import { expect, it } from "vitest";
import type { ErrorCode } from "../../src/base/index.ts";
import * as current from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, releasesSince, SIXTH_RELEASE } from "../support/released.ts";
import { memoryCluster } from "./memory-cluster.ts";
import { refusal } from "./stub-nodes.ts";

async function expectBlocked(
  { RaftallyClient, fetchRateLimit }: typeof current,
  code: ErrorCode,
): Promise<void> {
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

it.each(["TOO_MANY_REQUESTS", "OVERLOADED"] as const)("keeps a subject blocked while checks get %s", (code) =>
  expectBlocked(current, code),
);

it.for(releasesSince(SIXTH_RELEASE))(
  "keeps a subject blocked with the client of $version",
  async ({ commit }, context) => {
    requires(context, "history");
    await expectBlocked(
      await import(join(checkOutRelease(commit), "src/client/index.ts")),
      "TOO_MANY_REQUESTS",
    );
  },
);
