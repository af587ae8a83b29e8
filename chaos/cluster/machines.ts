/** A cluster whose nodes reach their disks through the shim. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Random } from "../random.ts";
import { withExternalData } from "../scenarios/external-data.ts";
import type { ScenarioCluster } from "../scenarios/scenario.ts";
import { ShimmedDisk } from "../shim/disk.ts";
import { missingForShim, shimLibrary } from "../shim/library.ts";
import { LOSS_MODES, type PowerLoss } from "../shim/power-loss.ts";
import { type Launch, mergedLaunch } from "./node-process.ts";
import { ProcessCluster } from "./process-cluster.ts";

/** For `Scenario.skipReason`. */
export async function needsShim(): Promise<string | undefined> {
  const missing = missingForShim();
  return missing === undefined ? undefined : `needs ${missing}`;
}

export class Machines {
  readonly cluster: ProcessCluster;
  readonly #directory: string;
  readonly #disks: ReadonlyMap<string, ShimmedDisk>;

  private constructor(cluster: ProcessCluster, directory: string, disks: ReadonlyMap<string, ShimmedDisk>) {
    this.cluster = cluster;
    this.#directory = directory;
    this.#disks = disks;
  }

  /**
   * Starts a cluster of three such nodes.
   * @param launch additional launch options for each node.
   */
  static async start(launch: (id: string, directory: string) => Launch = () => ({})): Promise<Machines> {
    const library = await shimLibrary();
    const directory = mkdtempSync(join(tmpdir(), "raftally-disks-"));
    const disks = new Map<string, ShimmedDisk>();
    const disk = (id: string): ShimmedDisk => {
      const made = disks.get(id) ?? new ShimmedDisk(join(directory, id), library);
      disks.set(id, made);
      return made;
    };
    const launchOf = (id: string, clusterDirectory: string): Launch =>
      mergedLaunch({ data: disk(id).root, env: disk(id).env }, launch(id, clusterDirectory));
    try {
      return new Machines(await ProcessCluster.start({ launch: launchOf }), directory, disks);
    } catch (error) {
      rmSync(directory, { recursive: true, force: true });
      throw error;
    }
  }

  get ids(): readonly string[] {
    return this.cluster.nodes.map(({ id }) => id);
  }

  disk(id: string): ShimmedDisk {
    const disk = this.#disks.get(id);
    if (disk === undefined) throw new Error(`${id} has no disk`);
    return disk;
  }

  /** Cuts the power of all nodes at once. Any write that was not durable may be lost. */
  async losePower(random: Random): Promise<readonly PowerLoss[]> {
    await this.cluster.kill(...this.ids);
    // Often use the same mode for all nodes. Otherwise one node may still have what another has lost.
    const mode = random.chance(0.5) ? random.pick(LOSS_MODES) : undefined;
    return this.ids.map((id) => this.disk(id).losePower(random, mode));
  }

  /** @throws {Error} if a node changed its files in a way that the shim cannot undo. */
  checkModel(): void {
    for (const id of this.ids) {
      const { notModelled } = this.disk(id).control.counts();
      if (notModelled > 0)
        throw new Error(`${id} changed its files in ${notModelled} ways that are not modelled`);
    }
  }

  /** For a scenario. Stopping it also removes the disks. */
  get scenarioCluster(): ScenarioCluster {
    const directory = this.#directory;
    return withExternalData(this.cluster, directory, () =>
      rmSync(directory, { recursive: true, force: true }),
    );
  }
}
