/** A cluster in which a part of a node can be made slow or stuck, while the rest of the node keeps working. */

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ScenarioCluster } from "../scenarios/scenario.ts";
import { Machines } from "./machines.ts";
import { freePorts } from "./ports.ts";
import type { ProcessCluster } from "./process-cluster.ts";

export type Degradation = "slow-syncs" | "hung-disk" | "slow-applies" | "stuck-front-end" | "hung-sqlite";

/** `part` is the part that the node must report as slow. */
export const DEGRADATIONS: readonly { name: Degradation; about: string; part: string }[] = [
  { name: "slow-syncs", about: "syncs take 250 ms longer", part: "log" },
  { name: "hung-disk", about: "all writes and syncs hang", part: "log" },
  { name: "slow-applies", about: "applies take 500 ms longer", part: "apply" },
  { name: "stuck-front-end", about: "the HTTP thread is stuck", part: "frontEnd" },
  { name: "hung-sqlite", about: "the writes and syncs of state.db hang", part: "flush" },
];

const SYNC_DELAY_MS = 250;
const PRELOAD = new URL("./stall-threads.ts", import.meta.url).href;

export class DegradableMachines {
  readonly cluster: ProcessCluster;
  /** Stopping it also removes the disks. */
  readonly scenarioCluster: ScenarioCluster;
  readonly #machines: Machines;
  readonly #probes: ReadonlyMap<string, string>;

  private constructor(machines: Machines, probes: ReadonlyMap<string, string>) {
    this.cluster = machines.cluster;
    this.scenarioCluster = machines.scenarioCluster;
    this.#machines = machines;
    this.#probes = probes;
  }

  static async start(): Promise<DegradableMachines> {
    const probes = new Map((await freePorts(3)).map((port, at) => [`n${at + 1}`, `127.0.0.1:${port}`]));
    const machines = await Machines.start((id, directory) => ({
      node: ["--import", PRELOAD],
      env: { CHAOS_STALLS: join(directory, `${id}-stalls`) },
      flags: ["--listen-probes", probes.get(id) ?? ""],
    }));
    return new DegradableMachines(machines, probes);
  }

  /** The URL of a node's `--listen-probes` port. */
  probesUrl(id: string): string {
    return `http://${this.#probes.get(id)}`;
  }

  /** The fault lasts until {@link heal}. */
  inject(degradation: Degradation, id: string): void {
    const { control } = this.#machines.disk(id);
    if (degradation === "slow-syncs") control.delaySyncs(SYNC_DELAY_MS);
    else if (degradation === "hung-disk") control.hang(true);
    else if (degradation === "hung-sqlite") control.hang(true, "/state.db");
    else {
      mkdirSync(this.#stalls(id), { recursive: true });
      writeFileSync(
        join(this.#stalls(id), degradation === "slow-applies" ? "raftally-state" : "raftally-http"),
        "",
      );
    }
  }

  /** Ends the faults of all nodes. */
  heal(): void {
    for (const id of this.#machines.ids) {
      const { control } = this.#machines.disk(id);
      control.hang(false);
      control.delaySyncs(0);
      rmSync(this.#stalls(id), { recursive: true, force: true });
    }
  }

  #stalls(id: string): string {
    return join(this.cluster.directory, `${id}-stalls`);
  }
}
