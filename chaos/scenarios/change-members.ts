/** Replaces every node of a cluster under load. Clients must not notice. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import type { FaultLog } from "../nemesis/fault-log.ts";
import type { Timeline } from "../nemesis/timeline.ts";
import type { Load } from "../workload/load.ts";
import type { Harness } from "./scenario.ts";

type Log = (line: string) => void;

/** Runs one step, and reports its duration and the longest time without an acknowledged increment. */
class Steps {
  readonly #load: Load;
  readonly #faults: FaultLog;
  readonly #timeline: Timeline;
  readonly #log: Log;

  constructor({ load, faults, timeline, log }: Harness) {
    this.#timeline = timeline;
    this.#load = load;
    this.#faults = faults;
    this.#log = log;
  }

  async step(what: string, action: () => Promise<string | undefined>): Promise<void> {
    this.#load.lap();
    this.#timeline.beginStep(what);
    const fault = this.#faults.begin("change-members", [], { detail: what });
    const began = performance.now();
    const found = await action();
    fault.end({ effective: true });
    const seconds = ((performance.now() - began) / 1_000).toFixed(1);
    const stall = Math.round(this.#load.lap());
    this.#log(`${what}: ${seconds} s, longest outage ${stall} ms${found === undefined ? "" : `; ${found}`}`);
  }
}

/**
 * Grows from 3 to 5 nodes and shrinks to 3. It removes the leader, replaces every remaining node once, and restarts a
 * removed one.
 */
export async function changeMembers(cluster: ProcessCluster, harness: Harness): Promise<void> {
  const client = cluster.client();
  const steps = new Steps(harness);
  const { timeline } = harness;
  for (const id of ["n4", "n5"])
    await steps.step(`add ${id}`, () => timeline.during(id, "starting", () => addVoter(cluster, id)));
  const leader = await cluster.leader();
  const follower = cluster.nodes.find(({ id }) => id !== leader)?.id ?? "n1";
  for (const [role, id] of [
    ["follower", follower],
    ["leader", leader],
  ] as const) {
    await steps.step(`remove the ${role} ${id}`, () =>
      timeline.during(id, "stopping", async () => {
        await client.removeMember(id);
        return describeExit(id, await cluster.waitForRemoval(id));
      }),
    );
  }
  for (const [at, { id: old }] of [...cluster.nodes].entries()) {
    const fresh = `n${6 + at}`;
    await steps.step(`replace ${old} by ${fresh}`, async () => {
      await addLearner(cluster, timeline, fresh);
      return describeExit(old, await replaceMember(cluster, timeline, old, fresh));
    });
  }
  const before = (await cluster.client().status()).term;
  await steps.step(`${leader} comes back`, async () =>
    describeExit(leader, await timeline.during(leader, "starting", () => cluster.restartRemoved(leader))),
  );
  const after = (await cluster.client().status()).term;
  if (after !== before) throw new Error(`a removed node moved the term from ${before} to ${after}`);
}

/** Resolves when the new node has caught up. */
export async function addLearner(cluster: ProcessCluster, timeline: Timeline, id: string): Promise<void> {
  await timeline.during(id, "starting", () => cluster.addNode(id, "learner"));
  await waitForCatchUp(cluster, id);
}

/** Resolves with the exit code of the old node. */
export function replaceMember(
  cluster: ProcessCluster,
  timeline: Timeline,
  old: string,
  fresh: string,
): Promise<number | undefined> {
  return timeline.during(old, "stopping", async () => {
    await cluster.client().replaceMember(old, fresh);
    return await cluster.waitForRemoval(old);
  });
}

function describeExit(id: string, exitCode: number | undefined): string {
  return `${id} ended by itself with exit code ${exitCode ?? "none: it was killed"}`;
}

async function addVoter(cluster: ProcessCluster, id: string): Promise<undefined> {
  await cluster.addNode(id, "voter");
  const client = cluster.client();
  for (;;) {
    const { members } = await client.members();
    if (members.some((member) => member.id === id && member.role === "voter")) return undefined;
    await sleep(20);
  }
}

async function waitForCatchUp(cluster: ProcessCluster, id: string): Promise<void> {
  const client = cluster.client();
  for (;;) {
    const { members } = await client.members();
    const member = members.find((one) => one.id === id);
    if (member?.role === "learner" && member.catchUp === undefined) return;
    await sleep(20);
  }
}
