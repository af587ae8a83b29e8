/** Short chaos scenarios on real processes, with the usual checkers. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { isolate } from "../../chaos/link-scenarios.ts";
import { play } from "../../chaos/play.ts";
import { Progress } from "../../chaos/progress.ts";
import { type Scenario, served } from "../../chaos/scenario.ts";
import { onNodes, onProxies } from "../../chaos/stages.ts";
import { judged, judgeInThread } from "../../chaos/verdict.ts";
import { PATIENT_MS } from "../node/machines.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-play-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function options(): Parameters<typeof play>[1] {
  const { signal } = new AbortController();
  return { seed: 3, durationMs: 0, directory, say: () => undefined, signal };
}

describe("a chaos scenario on real nodes", { timeout: 3 * PATIENT_MS }, () => {
  it("that isolates the leader passes the checkers, records one failover, and keeps the nodes' logs", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "isolates the leader once",
      needs: { "isolate-leader": 1 },
      ...onProxies(async ({ cluster, nemesis, act: { load } }) => {
        await served(load, 200);
        await isolate(nemesis, await cluster.leader(), 3_000);
        await served(load, 400);
      }),
    };
    const lines: string[] = [];
    const progress = new Progress((line) => lines.push(line));
    onTestFinished(() => progress.stop());
    const played = await play(scenario, { ...options(), progress });
    expect(lines.join("\n")).toMatch(
      /starting.*0 of 1 required.*isolate-leader begins.*isolate-leader ends.*counts: [1-9].*stopping/s,
    );
    // Only a check that leaves the event loop free can see this abort.
    const interrupt = new AbortController();
    setImmediate(() => interrupt.abort());
    await expect(judgeInThread(played, interrupt.signal)).rejects.toMatchObject({ name: "AbortError" });
    const { outcome, wrong, lacking, failovers, verdicts } = await judgeInThread(played, options().signal);
    // How much is served in a second is for a machine that does nothing else.
    expect({ wrong, lacking: lacking.filter((line) => !line.includes("per second")) }).toEqual({
      wrong: [],
      lacking: [],
    });
    expect(outcome).not.toBe("broken");
    expect(failovers.length).toBe(1);
    expect(verdicts.length).toBeGreaterThan(3);
    expect(played.faults.spans[0]?.detail).toMatch(/; 0 bytes passed, [1-9]\d* held back$/);
    expect(readFileSync(join(directory, "nodes", "n1.log"), "utf8")).toContain('"msg":"ready"');
  });

  it("includes an outage in the longest stall even if the outage lasts until the scenario fails", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "kills all nodes, and waits longer than any earlier outage",
      needs: {},
      ...onNodes(async ({ nemesis, act: { load } }) => {
        await served(load, 20);
        await nemesis.kill("kill-all", ...nemesis.ids);
        await served(load, 1_000, 2 * load.samples.longestStallMs + 1_000);
      }),
    };
    const { result, samples } = await play(scenario, options());
    expect(result.longestStallMs).toBeGreaterThan(samples.longestStallMs);
  });

  it("is reported as broken when a node exits unexpectedly and the scenario throws", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "lets a node end behind the back of the cluster",
      needs: {},
      ...onNodes(async ({ cluster, act: { load } }) => {
        await served(load, 100);
        process.kill(cluster.pid("n2") ?? 0, "SIGKILL");
        while (cluster.isRunning("n2")) await served(load, 1);
        throw new Error("enough");
      }),
    };
    const { outcome, wrong } = judged(await play(scenario, options()));
    expect(outcome).toBe("broken");
    expect(wrong).toEqual(
      expect.arrayContaining(["the scenario did not finish: enough", "n2 ended by itself, with SIGKILL"]),
    );
  });
});
