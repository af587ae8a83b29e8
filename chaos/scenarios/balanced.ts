/** A cluster behind the example load balancers, with callers that never retry. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { Balancer, type Program } from "../cluster/balancer.ts";
import type { Launch } from "../cluster/node-process.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { waitUntil } from "../wait.ts";
import {
  type Caller,
  directCallers,
  forwarding,
  httpCallers,
  type Writes,
} from "../workload/plain-callers.ts";
import type { Scenario, ScenarioCluster } from "./scenario.ts";

/** Each file with the `--writes` that it needs. */
const EXAMPLES: readonly { readonly file: string; readonly program: Program; readonly needs: Writes }[] = [
  { file: "nginx.conf", program: "nginx", needs: "forward" },
  { file: "nginx-redirect.conf", program: "nginx", needs: "redirect" },
  { file: "haproxy.cfg", program: "haproxy", needs: "forward" },
  { file: "haproxy-leader.cfg", program: "haproxy", needs: "forward" },
];

const PROGRAMS: readonly Program[] = ["nginx", "haproxy"];
const REQUEST_MS = 2_000;

/** The retrying load only supplies the history here, and leaves most of the CPU to the nodes. */
export const BALANCED: Pick<Scenario, "expectsNoFailures" | "runsReleases" | "load"> = {
  expectsNoFailures: true,
  runsReleases: true,
  load: { writers: 6, thinkTimeMs: 250, leaderPollMs: 300 },
};

/** For `Scenario.skipReason`. */
export async function needsBalancers(programs: readonly Program[] = PROGRAMS): Promise<string | undefined> {
  const missing = programs.filter((program) => spawnSync(program, ["-v"]).error !== undefined);
  return missing.length === 0 ? undefined : `needs ${missing.join(" and ")}`;
}

export function launchOptions(writes: Writes, checkout: string | undefined): Launch {
  return {
    flags: ["--writes", writes],
    ...(checkout === undefined ? {} : { program: join(checkout, "bin/raftally.js") }),
  };
}

/** Waits until every node is ready, and reports no slow part. */
export async function waitForHealth(cluster: ProcessCluster): Promise<void> {
  await waitUntil("no node is slow", async () => {
    const views = await cluster.views();
    return (
      views.length === cluster.nodes.length && views.every(({ slowParts = [] }) => slowParts.length === 0)
    );
  });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.ready(id)));
}

export class Balancers {
  readonly #cluster: ScenarioCluster;
  readonly #balancers: Balancer[] = [];
  readonly #callers: Caller[];
  #isReloading = false;

  private constructor(cluster: ScenarioCluster, writes: Writes) {
    this.#cluster = cluster;
    this.#callers = [...directCallers(writes)];
  }

  /** Stops the cluster if a load balancer does not start. */
  static async start(
    cluster: ScenarioCluster,
    writes: Writes,
    checkout: string | undefined,
    programs: readonly Program[] = PROGRAMS,
  ): Promise<Balancers> {
    const all = new Balancers(cluster, writes);
    try {
      for (const { needs, ...example } of EXAMPLES.filter(
        ({ program, needs }) => programs.includes(program) && (writes === "redirect" || needs === writes),
      )) {
        const balancer = await Balancer.start({ ...example, checkout }, all.#addresses());
        all.#balancers.push(balancer);
        const address = { url: balancer.url, isReloading: () => all.#isReloading };
        const options = needs === "forward" ? forwarding(writes) : {};
        const callers = httpCallers(`behind ${example.file}`, { balancer: address, ...options });
        // A load balancer spreads its callers over the nodes.
        all.#callers.push(...callers.map((caller) => ({ ...caller, everyMs: caller.everyMs / 2 })));
      }
    } catch (error) {
      await all.scenarioCluster.stop();
      throw error;
    }
    return all;
  }

  /** The callers of the nodes and of the load balancers. */
  get callers(): readonly Caller[] {
    return this.#callers;
  }

  /** Stopping it also stops the load balancers. */
  get scenarioCluster(): ScenarioCluster {
    const cluster = this.#cluster;
    const stopBalancers = (): Promise<unknown> =>
      Promise.all(this.#balancers.map((balancer) => balancer.stop()));
    return {
      get nodes() {
        return cluster.nodes;
      },
      get crashes() {
        return cluster.crashes ?? [];
      },
      client: (first, options) => cluster.client(first, options),
      clientOf: (id, options) => cluster.clientOf(id, options),
      directory: cluster.directory,
      halt: () => stopBalancers().then(() => cluster.halt()),
      stop: () => stopBalancers().then(() => cluster.stop()),
    };
  }

  /** Reloads every load balancer with the node `fresh` in the place of `old`, and waits until each has reached `fresh`. */
  async replace(old: string, fresh: string): Promise<void> {
    this.#isReloading = true;
    for (const balancer of this.#balancers) {
      balancer.serve(this.#addresses(old));
      await waitUntil(
        `${balancer.file} uses ${fresh}`,
        async () => (await readNodeId(balancer.url)) === fresh,
      );
    }
    this.#isReloading = false;
  }

  #addresses(without?: string): readonly string[] {
    return this.#cluster.nodes.filter(({ id }) => id !== without).map(({ url }) => new URL(url).host);
  }
}

async function readNodeId(url: string): Promise<string | undefined> {
  const status = await fetch(`${url}/v1/cluster`, { signal: AbortSignal.timeout(REQUEST_MS) })
    .then((response) => response.json() as Promise<{ readonly id?: string }>)
    .catch(() => undefined);
  return status?.id;
}
