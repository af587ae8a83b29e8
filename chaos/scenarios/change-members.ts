/** Replaces every node of a cluster under load. Clients must not notice. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import type { FaultLog } from "../nemesis/fault-log.ts";
import type { Load } from "../workload/load.ts";
import type { Harness } from "./scenario.ts";

type Log = (line: string) => void;

/** Runs one step, and reports its duration and the longest time without an acknowledged increment. */
class Steps {
  readonly #load: Load;
  readonly #faults: FaultLog;
  readonly #log: Log;

  constructor({ load, faults, log }: Harness) {
    this.#load = load;
    this.#faults = faults;
    this.#log = log;
  }

  async step(what: string, action: () => Promise<string | undefined>): Promise<void> {
    this.#load.lap();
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
  await steps.step("add n4", async () => await addVoter(cluster, "n4"));
  await steps.step("add n5", async () => await addVoter(cluster, "n5"));
  const leader = await cluster.leader();
  const follower = cluster.nodes.find(({ id }) => id !== leader)?.id ?? "n1";
  await steps.step(`remove the follower ${follower}`, async () => {
    await client.removeMember(follower);
    return describeExit(follower, await cluster.waitForRemoval(follower));
  });
  await steps.step(`remove the leader ${leader}`, async () => {
    await client.removeMember(leader);
    return describeExit(leader, await cluster.waitForRemoval(leader));
  });
  for (const [at, { id: old }] of [...cluster.nodes].entries()) {
    const fresh = `n${6 + at}`;
    await steps.step(`replace ${old} by ${fresh}`, async () => {
      await cluster.addNode(fresh, "learner");
      await waitForCatchUp(cluster, fresh);
      await client.replaceMember(old, fresh);
      return describeExit(old, await cluster.waitForRemoval(old));
    });
  }
  const before = (await client.status()).term;
  await steps.step(`${leader} comes back`, async () =>
    describeExit(leader, await cluster.restartRemoved(leader)),
  );
  const after = (await client.status()).term;
  if (after !== before) throw new Error(`a removed node moved the term from ${before} to ${after}`);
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
