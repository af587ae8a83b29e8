/** Short chaos scenarios on real processes, with the usual checkers. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { evaluate, evaluateInThread } from "../../chaos/checkers/evaluation.ts";
import { Progress } from "../../chaos/report/progress.ts";
import { runScenario } from "../../chaos/runner.ts";
import { isolate } from "../../chaos/scenarios/links.ts";
import { type Scenario, waitForWrites } from "../../chaos/scenarios/scenario.ts";
import { onNodes, onProxies } from "../../chaos/scenarios/setup.ts";
import { PATIENT_MS } from "../node/machines.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-scenario-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function options(): Parameters<typeof runScenario>[1] {
  const { signal } = new AbortController();
  return { seed: 3, durationMs: 0, directory, log: () => undefined, signal };
}

describe("a chaos scenario on real nodes", { timeout: 3 * PATIENT_MS }, () => {
  it("that isolates the leader passes the checkers, records one failover, and keeps the nodes' logs", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "isolates the leader once",
      requiredFaults: { "isolate-leader": 1 },
      ...onProxies(async ({ cluster, nemesis, harness: { load } }) => {
        await waitForWrites(load, 200);
        await isolate(nemesis, await cluster.leader(), 3_000);
        await waitForWrites(load, 400);
      }),
    };
    const lines: string[] = [];
    const progress = new Progress((line) => lines.push(line));
    onTestFinished(() => progress.stop());
    const run = await runScenario(scenario, { ...options(), progress });
    expect(lines.join("\n")).toMatch(
      /starting.*0 of 1 required.*isolate-leader begins.*isolate-leader ends.*counts: [1-9].*stopping/s,
    );
    // Only a check that leaves the event loop free can see this abort.
    const interrupt = new AbortController();
    setImmediate(() => interrupt.abort());
    await expect(evaluateInThread(run, interrupt.signal)).rejects.toMatchObject({ name: "AbortError" });
    const { outcome, violations, inconclusiveReasons, failovers, verdicts } = await evaluateInThread(
      run,
      options().signal,
    );
    // How much is served in a second is for a machine that does nothing else.
    expect({
      violations,
      inconclusiveReasons: inconclusiveReasons.filter((line) => !line.includes("per second")),
    }).toEqual({
      violations: [],
      inconclusiveReasons: [],
    });
    expect(outcome).not.toBe("broken");
    expect(failovers.length).toBe(1);
    expect(verdicts.length).toBeGreaterThan(3);
    expect(run.faults.spans[0]?.detail).toMatch(/; 0 bytes passed, [1-9]\d* held back$/);
    expect(readFileSync(join(directory, "nodes", "n1.log"), "utf8")).toContain('"msg":"ready"');
  });

  it("that kills all nodes and then times out still counts that unfinished outage in its longest time without a successful write", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "kills all nodes, and waits longer than any earlier outage",
      requiredFaults: {},
      ...onNodes(async ({ nemesis, harness: { load } }) => {
        await waitForWrites(load, 20);
        await nemesis.kill("kill-all", ...nemesis.ids);
        await waitForWrites(load, 1_000, 2 * load.samples.longestStallMs + 1_000);
      }),
    };
    const { result, samples } = await runScenario(scenario, options());
    expect(result.longestStallMs).toBeGreaterThan(samples.longestStallMs);
  });

  it.each([
    ["before", "inconclusive"],
    ["after", "broken"],
  ])("that times out %s its first fault is %s", async (when, expected) => {
    const scenario: Scenario = {
      name: "short",
      about: "waits for more writes than any machine serves",
      requiredFaults: { kill: 1 },
      ...onNodes(async ({ nemesis, harness: { load } }) => {
        await waitForWrites(load, 20);
        if (when === "after") await nemesis.kill("kill", "n2");
        await waitForWrites(load, 1e9, 1);
      }),
    };
    const { outcome, violations, inconclusiveReasons } = evaluate(await runScenario(scenario, options()));
    expect(outcome, violations.join("; ")).toBe(expected);
    expect((when === "after" ? violations : inconclusiveReasons)[0]).toContain("did not finish");
  });

  it("is reported as broken when a node exits unexpectedly and the scenario throws", async () => {
    const scenario: Scenario = {
      name: "short",
      about: "lets a node end behind the back of the cluster",
      requiredFaults: {},
      ...onNodes(async ({ cluster, harness: { load } }) => {
        await waitForWrites(load, 100);
        process.kill(cluster.pid("n2") ?? 0, "SIGKILL");
        while (cluster.isRunning("n2")) await waitForWrites(load, 1);
        throw new Error("enough");
      }),
    };
    const { outcome, violations } = evaluate(await runScenario(scenario, options()));
    expect(outcome).toBe("broken");
    expect(violations).toEqual(
      expect.arrayContaining(["the scenario did not finish: enough", "n2 ended by itself, with SIGKILL"]),
    );
  });
});
