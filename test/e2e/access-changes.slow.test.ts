import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { operator, SECRET, untilVersion } from "./mixed-cluster.ts";

const VIEWS = { increment: ["views"] };
const WRITES = 10;

it("counts each retried write once while an operator changes the anonymous permissions", {
  timeout: 300_000,
}, async () => {
  const cluster = await ProcessCluster.start({ size: 1, flags: ["--new-cluster", "--secret", SECRET] });
  onTestFinished(() => cluster.stop());
  const admin = operator(cluster);
  await untilVersion(cluster, NEWEST_VERSION, ["n1"]);
  const { token } = await admin.createToken("page", VIEWS);
  let expected = 0n;
  for (const anyone of [VIEWS, { count: ["views"] }, VIEWS, "everything"] as const) {
    let change: Promise<unknown> | undefined;
    // The first response starts the change while other writes are in flight. Each first attempt loses its response.
    const lossy: typeof fetch = async (url, init) => {
      const response = await fetch(url, init);
      if (init?.method !== "POST" || new Headers(init.headers).has("raftally-retry")) return response;
      await response.text();
      change ??= admin.setAccess(anyone);
      await change;
      throw new TypeError("lost");
    };
    const writes = [{ token }, {}].flatMap((options) => {
      const client = cluster.client(0, {
        ...options,
        fetch: lossy,
        shareRequests: false,
        timeoutMs: 60_000,
        attemptTimeoutMs: 30_000,
      });
      return Array.from({ length: WRITES }, () => client.increment("views"));
    });
    expected += BigInt((await Promise.all(writes)).length);
    expect(change).toBeDefined();
    expect((await admin.get("views"))?.value).toBe(expected);
  }
});
