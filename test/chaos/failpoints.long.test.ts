import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ProcessCluster } from "../../chaos/cluster/process-cluster.ts";
import { FAILPOINT_NODE, FAILPOINT_VARIABLE, Failpoint } from "../../chaos/failpoints/index.ts";

describe("a node with an injected crash point", { timeout: 180_000 }, () => {
  it("crashes exactly after the chosen log write, and recovers that unacknowledged write on restart", async () => {
    const directory = mkdtempSync(join(tmpdir(), "raftally-failpoint-test-"));
    const failpoint = new Failpoint(join(directory, "failpoint"));
    const cluster = await ProcessCluster.start({
      size: 1,
      flags: ["--new-cluster"],
      launch: () => ({ program: FAILPOINT_NODE, env: { [FAILPOINT_VARIABLE]: failpoint.path } }),
    });
    try {
      const client = cluster.client(0, { timeoutMs: 1_000 });
      for (let at = 0; at < 3; at++) await client.increment("visits");
      failpoint.arm("afterWrite", 2);
      await client.increment("visits");
      expect(cluster.isRunning("n1")).toBe(true);
      await expect(client.increment("visits")).rejects.toThrow();
      expect(await cluster.ended("n1")).toEqual({ exitCode: undefined, signal: "SIGKILL" });
      expect(failpoint.hasFired).toBe(true);
      await cluster.startNode("n1");
      // The fifth was never acknowledged, and is there: it was on disk.
      expect((await cluster.client().get("visits"))?.value).toBe(5n);
    } finally {
      await cluster.stop();
      rmSync(directory, { recursive: true, force: true });
    }
  });
});
