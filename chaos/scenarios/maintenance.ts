/** The routine work of an operator, which callers that never retry must not notice. */

import { setTimeout as sleep } from "node:timers/promises";
import { buildDashboard } from "../cluster/checkout.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { DistantNetwork } from "../network/distant.ts";
import type { Caller, Writes } from "../workload/plain-callers.ts";
import { BALANCED, Balancers, launchOptions, needsBalancers, waitForHealth } from "./balanced.ts";
import { addLearner, replaceMember } from "./change-members.ts";
import type { Harness, Scenario } from "./scenario.ts";

/** Longer than the 1 s for which nginx avoids a failed node. */
const SETTLE_MS = 1_500;
const DISTANT_ROUND_TRIP_MS = 60;
/** Each of three nodes gets 50 reads and 10 writes a second, so a distant node always has some in flight. */
const OVERLAPPING_EVERY_MS = { read: 7, write: 33 };
const PAGES = [
  "/",
  "/v1/cluster",
  "/metrics",
  "/docs",
  "/docs/search.json",
  "/docs/reference/api",
  "/openapi.json",
];

class Maintenance {
  readonly #cluster: ProcessCluster;
  readonly #balancers: Balancers;
  readonly #harness: Harness;

  constructor(cluster: ProcessCluster, balancers: Balancers, harness: Harness) {
    this.#cluster = cluster;
    this.#balancers = balancers;
    this.#harness = harness;
  }

  async run(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      await this.#transfer();
      // The leader is first, because it would otherwise be restarted by chance only.
      const leader = await this.#cluster.leader();
      for (const id of [leader, ...this.#others(leader)]) await this.#restart(id);
      await this.#replace(`n${4 + round}`, round % 2 === 0 ? "follower" : "leader");
      await this.#download();
      await this.#browse();
    }
  }

  #others(id: string): readonly string[] {
    return this.#cluster.nodes.map((node) => node.id).filter((other) => other !== id);
  }

  /** @param action resolves with whether it had an effect. */
  async #step(kind: string, id: string, name: string, action: () => Promise<boolean>): Promise<void> {
    const { timeline, faults } = this.#harness;
    timeline.beginStep(name);
    const fault = faults.begin(kind, [id]);
    fault.end({ effective: await action() });
    await waitForHealth(this.#cluster);
    await sleep(SETTLE_MS);
  }

  async #transfer(): Promise<void> {
    const to = this.#harness.random.pick(this.#others(await this.#cluster.leader()));
    await this.#step(
      "transfer",
      to,
      `transfer leadership to ${to}`,
      async () => (await this.#cluster.client().transfer(to)).id === to,
    );
  }

  async #restart(id: string): Promise<void> {
    const cluster = this.#cluster;
    const { timeline } = this.#harness;
    const role = (await cluster.leader()) === id ? "leader" : "follower";
    await this.#step("restart", id, `restart the ${role} ${id}`, async () => {
      const exitCode = await timeline.during(id, "stopping", () => cluster.terminate(id));
      await timeline.during(id, "starting", () => cluster.startNode(id));
      return exitCode === 0;
    });
  }

  /** Follows examples/load-balancer/README.md: the load balancers learn of the change before the old node leaves. */
  async #replace(fresh: string, role: "leader" | "follower"): Promise<void> {
    const cluster = this.#cluster;
    const { timeline, random } = this.#harness;
    const leader = await cluster.leader();
    const old = role === "leader" ? leader : random.pick(this.#others(leader));
    await this.#step("replace-node", old, `replace the ${role} ${old} by ${fresh}`, async () => {
      await addLearner(cluster, timeline, fresh);
      await this.#balancers.replace(old, fresh);
      await replaceMember(cluster, timeline, old, fresh);
      return true;
    });
  }

  async #download(): Promise<void> {
    const leader = await this.#cluster.leader();
    await this.#step("download", leader, `back up the leader ${leader}`, async () => {
      const { stream, bytes } = await this.#cluster.clientOf(leader).backup();
      return (await new Response(stream).arrayBuffer()).byteLength === bytes;
    });
  }

  async #browse(): Promise<void> {
    const { id, url } = this.#cluster.node(await this.#cluster.leader());
    await this.#step("browse", id, `open the dashboard and the manual of ${id}`, async () => {
      for (const path of PAGES) {
        const page = await download(url + path);
        const assets = path === "/" ? (page.match(/assets\/[\w.-]+/g) ?? []) : [];
        await Promise.all(assets.map((asset) => download(`${url}/${asset}`)));
      }
      return true;
    });
  }
}

async function download(url: string): Promise<string> {
  const response = await fetch(url, { headers: { Accept: "text/html,*/*" } });
  if (!response.ok) throw new Error(`${url} responded with ${response.status}`);
  return await response.text();
}

/** Speeds up the callers behind nginx, which keeps sending to a stopping node until its port closes. */
function overlapRequests(caller: Caller): Caller {
  if (!caller.name.endsWith("behind nginx.conf")) return caller;
  return { ...caller, everyMs: OVERLAPPING_EVERY_MS[caller.pattern === "read" ? "read" : "write"] };
}

interface Form {
  readonly writes: Writes;
  readonly isDistant?: boolean;
}

function maintenance(name: string, about: string, form: Form, rounds: number): Scenario {
  const { writes, isDistant = false } = form;
  return {
    ...BALANCED,
    name,
    about,
    requiredFaults: {
      transfer: rounds,
      restart: 3 * rounds,
      "replace-node": rounds,
      download: rounds,
      browse: rounds,
    },
    skipReason: async () => (isDistant ? DistantNetwork.skipReason() : undefined) ?? (await needsBalancers()),
    setup: async ({ checkout }) => {
      buildDashboard(checkout);
      const cluster = await ProcessCluster.start({
        launch: () => launchOptions(writes, checkout),
        ...(isDistant && { network: new DistantNetwork(DISTANT_ROUND_TRIP_MS) }),
      });
      const balancers = await Balancers.start(cluster, writes, checkout);
      return {
        cluster: balancers.scenarioCluster,
        callers: isDistant ? balancers.callers.map(overlapRequests) : balancers.callers,
        run: (harness) => new Maintenance(cluster, balancers, harness).run(rounds),
      };
    },
    ...(rounds > 1 && { short: maintenance(name, about, form, 1) }),
  };
}

export const MAINTENANCE_SCENARIOS: readonly Scenario[] = [
  maintenance(
    "maintenance",
    "transfers leadership, restarts each node, replaces a member, takes a backup, and opens the dashboard and the manual; no request may fail",
    { writes: "redirect" },
    3,
  ),
  maintenance(
    "maintenance-forward",
    "runs maintenance on nodes with --writes forward",
    { writes: "forward" },
    3,
  ),
  maintenance(
    "maintenance-distant",
    "runs maintenance-forward with 60 ms between the nodes, and with reads that overlap at each node",
    { writes: "forward", isDistant: true },
    3,
  ),
];
