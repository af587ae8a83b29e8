/** Combines faults: at any time one fault of a process and one of the network, in random order. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Launch } from "../cluster/node-process.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { among } from "../nemesis/nemesis.ts";
import { ProxiedNetwork } from "../network/proxied.ts";
import type { Random } from "../random.ts";
import { ShimmedDisk } from "../shim/disk.ts";
import { missingForShim, shimLibrary } from "../shim/library.ts";
import type { PowerLoss } from "../shim/power-loss.ts";
import { withExternalData } from "./external-data.ts";
import { bridge, cutOneDirection, isolate, oneWay, partition } from "./links.ts";
import { type PreparedScenario, type Scenario, type SetupOptions, waitForWrites } from "./scenario.ts";
import { onProxies, type ScenarioContext } from "./setup.ts";

type Fault = (context: ScenarioContext) => Promise<void>;

/**
 * Between two faults of a process the cluster must serve this many increments. Network faults are separated by a pause
 * instead.
 */
const WRITES_BETWEEN_FAULTS = 100;
const REST_MS: readonly [number, number] = [500, 3_000];
const DURATION_MS: readonly [number, number] = [300, 6_000];
const TIMEOUT_MS = 90_000;

function randomDuration(random: Random): number {
  return random.between(...DURATION_MS);
}

async function killOne(
  { cluster, nemesis, harness: { random } }: ScenarioContext,
  victim: "leader" | "any",
): Promise<void> {
  const id = victim === "leader" ? await cluster.leader() : random.pick(nemesis.ids);
  await nemesis.kill("kill", id);
  await sleep(randomDuration(random));
  await nemesis.start(id);
}

async function killAll({ nemesis, harness: { random } }: ScenarioContext): Promise<void> {
  await nemesis.kill("kill-all", ...nemesis.ids);
  const [first = "", ...rest] = random.shuffled(nemesis.ids);
  // Restart the nodes one after the other, and kill one of them again while it recovers.
  for (const id of rest) {
    nemesis.spawn(id);
    await sleep(random.between(0, 500));
  }
  await nemesis.kill("kill", ...rest.slice(0, 1));
  await nemesis.start(first, ...rest);
}

async function pauseLeader({ cluster, nemesis, harness: { random } }: ScenarioContext): Promise<void> {
  await nemesis.pause(randomDuration(random), await cluster.leader());
}

async function pauseSome({ nemesis, harness: { random } }: ScenarioContext): Promise<void> {
  const some = random.shuffled(nemesis.ids).slice(0, 1 + random.below(nemesis.ids.length));
  await nemesis.pause(randomDuration(random) / 2, ...some);
}

/** Cuts the power of one, some or all nodes. */
async function powerLoss({ nemesis, harness: { random } }: ScenarioContext, disks: Disks): Promise<void> {
  const all = random.shuffled(nemesis.ids);
  const some = random.chance(0.6) ? all : all.slice(0, 1 + random.below(all.length));
  await nemesis.losePower((id) => disks.losePower(id, random), ...some);
  if (random.chance(0.4)) {
    // Cut the power again while the nodes are recovering.
    for (const id of some) nemesis.spawn(id);
    await sleep(random.between(0, 1_500));
    await nemesis.losePower((id) => disks.losePower(id, random), ...some);
  }
  await nemesis.start(...some);
}

async function replaceOne({ nemesis, harness: { random, log } }: ScenarioContext): Promise<void> {
  const lost = random.pick(nemesis.ids);
  log(`${await nemesis.replace(lost)} replaced ${lost}`);
}

/** Faults of processes. Each runs once before any is repeated. */
const PROCESS_FAULTS: readonly Fault[] = [
  (context) => killOne(context, "leader"),
  pauseLeader,
  (context) => killOne(context, "any"),
  killAll,
  ({ nemesis, harness: { random } }) => nemesis.restart(random.pick(nemesis.ids)),
  pauseSome,
  replaceOne,
];

/** Faults of the links between nodes. */
const LINK_FAULTS: readonly Fault[] = [
  async ({ cluster, nemesis, harness: { random } }) =>
    isolate(nemesis, await cluster.leader(), randomDuration(random)),
  ({ nemesis, harness: { random } }) => partition(nemesis, random, randomDuration(random)),
  ({ nemesis, harness: { random } }) => oneWay(nemesis, random, randomDuration(random)),
  ({ nemesis, harness: { random } }) =>
    nemesis.degradeLinks(
      "slow-link",
      among(nemesis.ids),
      { delayMs: 20, jitterMs: 60 },
      randomDuration(random),
    ),
  ({ nemesis, harness: { random } }) => bridge(nemesis, random, randomDuration(random)),
  ({ nemesis, harness: { random } }) =>
    nemesis.degradeLinks(
      "lossy-link",
      among(nemesis.ids),
      { loss: 0.05, duplication: 0.03 },
      randomDuration(random),
    ),
  async ({ cluster, nemesis, harness: { random } }) => {
    const what = random.chance(0.5) ? "deaf" : "mute";
    await cutOneDirection(nemesis, await cluster.leader(), what, randomDuration(random));
  },
  async ({ nemesis, harness: { random } }) => {
    const [a = "", b = ""] = random.shuffled(nemesis.ids);
    await nemesis.reset(a, b);
  },
];

/**
 * Runs one fault after the other until the time is up. The first round keeps the order of the list, so that a short run
 * covers the most important faults.
 */
async function injectInTurn(
  faults: readonly Fault[],
  context: ScenarioContext,
  rest: () => Promise<void>,
): Promise<void> {
  const until = performance.now() + context.durationMs;
  for (let round = 0; ; round++) {
    for (const fault of round === 0 ? faults : context.harness.random.shuffled(faults)) {
      await rest();
      if (performance.now() > until) return;
      await fault(context);
    }
  }
}

async function mixed(context: ScenarioContext, disks: Disks | undefined): Promise<void> {
  const { nemesis, harness } = context;
  const { load, random } = harness;
  const processFaults: Fault[] = [...PROCESS_FAULTS];
  if (disks !== undefined) processFaults.splice(1, 0, (each) => powerLoss(each, disks));
  else harness.log(`power losses are skipped, because they need ${Disks.missingRequirement()}`);
  await waitForWrites(load, WRITES_BETWEEN_FAULTS);
  await Promise.all([
    injectInTurn(processFaults, context, () => waitForWrites(load, WRITES_BETWEEN_FAULTS, TIMEOUT_MS)),
    injectInTurn(LINK_FAULTS, context, () => sleep(random.between(...REST_MS))),
  ]);
  await nemesis.heal();
  for (const reason of disks?.inconclusiveReasons ?? []) harness.faults.markInconclusive(reason);
  await waitForWrites(load, 3 * WRITES_BETWEEN_FAULTS);
}

async function setup(options: SetupOptions): Promise<PreparedScenario> {
  const disks = Disks.missingRequirement() === undefined ? await Disks.make() : undefined;
  const launch = disks === undefined ? {} : { launch: (id: string) => disks.launch(id) };
  const prepared = await onProxies((context) => mixed(context, disks), launch).setup(options);
  if (disks === undefined || !(prepared.cluster instanceof ProcessCluster)) return prepared;
  return { ...prepared, cluster: withExternalData(prepared.cluster, disks.folder, () => disks.remove()) };
}

export const MIXED_SCENARIO: Scenario = {
  name: "mixed",
  isTimed: true,
  about:
    "combines kills, power losses, pauses, restarts and replacements with cut, slow and lossy links, for --minutes (default: 1)",
  requiredFaults: { kill: 1, pause: 1, "isolate-leader": 1, partition: 1, "one-way": 1 },
  expectsNoFailures: false,
  skipReason: async () => ProxiedNetwork.skipReason(),
  setup,
};

/** Delays of a sync, ms. With slow syncs the power more often fails between a write and its sync. */
const SYNC_DELAYS_MS = [0, 0, 1, 4];

/** Disks that can lose power. They are created as nodes need them. */
class Disks {
  /** The folder with all disks. */
  readonly folder: string;
  readonly #library: string;
  readonly #disks: Map<string, ShimmedDisk> = new Map();

  private constructor(library: string) {
    this.#library = library;
    this.folder = mkdtempSync(join(tmpdir(), "raftally-disks-"));
  }

  /** Why this machine cannot have such disks; undefined if it can. */
  static missingRequirement(): string | undefined {
    return missingForShim();
  }

  static async make(): Promise<Disks> {
    return new Disks(await shimLibrary());
  }

  launch(id: string): Launch {
    const { root, env } = this.#disk(id);
    return { data: root, env };
  }

  /** Call this only when the node's process is dead. */
  losePower(id: string, random: Random): PowerLoss {
    const disk = this.#disk(id);
    disk.control.delaySyncs(random.pick(SYNC_DELAYS_MS));
    return disk.losePower(random);
  }

  /** Reasons why a power loss may have been incomplete. Empty if there are none. */
  get inconclusiveReasons(): readonly string[] {
    return [...this.#disks].flatMap(([id, { control }]) => {
      const { notModelled } = control.counts();
      return notModelled === 0
        ? []
        : [`${id} changed its files in ${notModelled} ways that are not modelled`];
    });
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }

  #disk(id: string): ShimmedDisk {
    const disk = this.#disks.get(id) ?? new ShimmedDisk(join(this.folder, id), this.#library);
    this.#disks.set(id, disk);
    return disk;
  }
}
