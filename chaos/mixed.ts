/** Combines faults: at any time one fault of a process and one of the network, in random order. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stagedWith } from "./broken/staged.ts";
import { Cluster } from "./cluster.ts";
import { bridge, halfDead, isolate, oneWay, partition } from "./link-scenarios.ts";
import { among } from "./nemesis.ts";
import { ProxiedNetwork } from "./network/proxied.ts";
import type { Launch } from "./node-process.ts";
import type { Random } from "./random.ts";
import { type Scenario, type Stage, type StageOptions, served } from "./scenario.ts";
import { ShimmedDisk } from "./shim/disk.ts";
import { shimLack, shimLibrary } from "./shim/library.ts";
import type { PowerLoss } from "./shim/power-loss.ts";
import { type Hurt, onProxies } from "./stages.ts";

type Fault = (hurt: Hurt) => Promise<void>;

/**
 * Between two faults of a process the cluster must serve this many increments. Network faults are separated by a pause
 * instead.
 */
const SERVED = 100;
const REST_MS: readonly [number, number] = [500, 3_000];
const LAST_MS: readonly [number, number] = [300, 6_000];
const PATIENCE_MS = 90_000;

function lasting(random: Random): number {
  return random.between(...LAST_MS);
}

async function killOne({ cluster, nemesis, act: { random } }: Hurt, whom: "leader" | "any"): Promise<void> {
  const id = whom === "leader" ? await cluster.leader() : random.pick(nemesis.ids);
  await nemesis.kill("kill", id);
  await sleep(lasting(random));
  await nemesis.start(id);
}

async function killAll({ nemesis, act: { random } }: Hurt): Promise<void> {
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

async function pauseLeader({ cluster, nemesis, act: { random } }: Hurt): Promise<void> {
  await nemesis.pause(lasting(random), await cluster.leader());
}

async function pauseSome({ nemesis, act: { random } }: Hurt): Promise<void> {
  const some = random.shuffled(nemesis.ids).slice(0, 1 + random.below(nemesis.ids.length));
  await nemesis.pause(lasting(random) / 2, ...some);
}

/** Cuts the power of one, some or all nodes. */
async function powerLoss({ nemesis, act: { random } }: Hurt, disks: Disks): Promise<void> {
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

async function replaceOne({ nemesis, act: { random, say } }: Hurt): Promise<void> {
  const lost = random.pick(nemesis.ids);
  say(`${await nemesis.replace(lost)} replaced ${lost}`);
}

/** Faults of processes. Each runs once before any is repeated. */
const PROCESS_FAULTS: readonly Fault[] = [
  (hurt) => killOne(hurt, "leader"),
  pauseLeader,
  (hurt) => killOne(hurt, "any"),
  killAll,
  ({ nemesis, act: { random } }) => nemesis.restart(random.pick(nemesis.ids)),
  pauseSome,
  replaceOne,
];

/** Faults of the links between nodes. */
const LINK_FAULTS: readonly Fault[] = [
  async ({ cluster, nemesis, act: { random } }) => isolate(nemesis, await cluster.leader(), lasting(random)),
  ({ nemesis, act: { random } }) => partition(nemesis, random, lasting(random)),
  ({ nemesis, act: { random } }) => oneWay(nemesis, random, lasting(random)),
  ({ nemesis, act: { random } }) =>
    nemesis.worsen("slow-link", among(nemesis.ids), { delayMs: 20, jitterMs: 60 }, lasting(random)),
  ({ nemesis, act: { random } }) => bridge(nemesis, random, lasting(random)),
  ({ nemesis, act: { random } }) =>
    nemesis.worsen("lossy-link", among(nemesis.ids), { loss: 0.05, duplication: 0.03 }, lasting(random)),
  async ({ cluster, nemesis, act: { random } }) => {
    const what = random.chance(0.5) ? "deaf" : "mute";
    await halfDead(nemesis, await cluster.leader(), what, lasting(random));
  },
  async ({ nemesis, act: { random } }) => {
    const [a = "", b = ""] = random.shuffled(nemesis.ids);
    await nemesis.reset(a, b);
  },
];

/**
 * Runs one fault after the other until the time is up. The first round keeps the order of the list, so that a short run
 * covers the most important faults.
 */
async function lane(faults: readonly Fault[], hurt: Hurt, rest: () => Promise<void>): Promise<void> {
  const until = performance.now() + hurt.durationMs;
  for (let round = 0; ; round++) {
    for (const fault of round === 0 ? faults : hurt.act.random.shuffled(faults)) {
      await rest();
      if (performance.now() > until) return;
      await fault(hurt);
    }
  }
}

async function mixed(hurt: Hurt, disks: Disks | undefined): Promise<void> {
  const { nemesis, act } = hurt;
  const { load, random } = act;
  const processFaults: Fault[] = [...PROCESS_FAULTS];
  if (disks !== undefined) processFaults.splice(1, 0, (each) => powerLoss(each, disks));
  else act.say(`power losses are skipped, because they need ${Disks.lack()}`);
  await served(load, SERVED);
  await Promise.all([
    lane(processFaults, hurt, () => served(load, SERVED, PATIENCE_MS)),
    lane(LINK_FAULTS, hurt, () => sleep(random.between(...REST_MS))),
  ]);
  await nemesis.heal();
  for (const doubt of disks?.doubts ?? []) act.faults.doubt(doubt);
  await served(load, 3 * SERVED);
}

async function stage(options: StageOptions): Promise<Stage> {
  const disks = Disks.lack() === undefined ? await Disks.make() : undefined;
  const launch = disks === undefined ? {} : { launch: (id: string) => disks.launch(id) };
  const staged = await onProxies((hurt) => mixed(hurt, disks), launch).stage(options);
  if (disks === undefined || !(staged.cluster instanceof Cluster)) return staged;
  return { ...staged, cluster: stagedWith(staged.cluster, disks.folder, () => disks.remove()) };
}

export const MIXED_SCENARIO: Scenario = {
  name: "mixed",
  isTimed: true,
  about:
    "combines kills, power losses, pauses, restarts and replacements with cut, slow and lossy links, for --minutes (default: 1)",
  needs: { kill: 1, pause: 1, "isolate-leader": 1, partition: 1, "one-way": 1 },
  harmless: false,
  lacks: async () => ProxiedNetwork.lack(),
  stage,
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
  static lack(): string | undefined {
    return shimLack();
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
  get doubts(): readonly string[] {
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
