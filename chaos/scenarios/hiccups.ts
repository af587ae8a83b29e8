/** Disks that are slow or paused for a while. Callers that never retry may wait, but must not fail. */

import { setTimeout as sleep } from "node:timers/promises";
import { Machines, needsShim } from "../cluster/machines.ts";
import { hastyCallers, type Writes } from "../workload/plain-callers.ts";
import { BALANCED, Balancers, launchOptions, needsBalancers, waitForHealth } from "./balanced.ts";
import type { Harness, Scenario } from "./scenario.ts";

const PAUSE_MS = 3_500;
const SYNC_MS = 400;
/** The time between the recoveries of the leader's disk and of the other disks. */
const STAGGER_MS = 2_000;
const SETTLE_MS = 1_000;
/** A paused disk may still count one sync for each thread that uses it. */
const PAUSED_SYNCS_MAX = 4;

type Role = "leader" | "follower";

type Hiccup =
  | { readonly kind: "hung-disk"; readonly role: Role }
  | { readonly kind: "slow-syncs"; readonly role: Role; readonly syncMs: number }
  /** All disks are slow, and those of `role` recover last. */
  | { readonly kind: "all-slow"; readonly role: Role };

interface Form {
  readonly hiccups: readonly Hiccup[];
  /** How long disks stay slow. */
  readonly slowMs: number;
  /** The interval of each kind of caller that gives up early, at each node. */
  readonly hastyEveryMs: number;
}

/** Followers come first, because the excuse for a former leader's Redis connections could hide their failures. */
const FULL: Form = {
  hiccups: [
    { kind: "slow-syncs", role: "follower", syncMs: SYNC_MS },
    { kind: "slow-syncs", role: "follower", syncMs: 250 },
    { kind: "hung-disk", role: "follower" },
    { kind: "all-slow", role: "leader" },
    { kind: "all-slow", role: "follower" },
    { kind: "slow-syncs", role: "leader", syncMs: SYNC_MS },
    { kind: "hung-disk", role: "leader" },
  ],
  slowMs: 10_000,
  hastyEveryMs: 40,
};

/** A pause leaves too little of the write timeout for a busy machine. */
const SHORT: Form = {
  hiccups: [
    { kind: "slow-syncs", role: "follower", syncMs: SYNC_MS },
    { kind: "all-slow", role: "leader" },
    { kind: "slow-syncs", role: "leader", syncMs: SYNC_MS },
  ],
  slowMs: 6_000,
  hastyEveryMs: 100,
};

/** Resolves when the disks are fast again. */
async function slowDown(
  machines: Machines,
  { faults }: Harness,
  ids: readonly string[],
  syncMs: number,
  forMs: number,
): Promise<void> {
  const disks = ids.map((id) => machines.disk(id).control);
  const fault = faults.begin("slow-syncs", ids, { detail: `${syncMs} ms` });
  for (const disk of disks) disk.delaySyncs(syncMs);
  const before = disks.map((disk) => disk.counts().syncs);
  await sleep(forMs);
  const effective = disks.every((disk, at) => disk.counts().syncs > (before[at] ?? 0));
  for (const disk of disks) disk.delaySyncs(0);
  fault.end({ effective });
}

async function pause(machines: Machines, { faults, timeline }: Harness, id: string): Promise<void> {
  const disk = machines.disk(id).control;
  const fault = faults.begin("hung-disk", [id]);
  await timeline.during(id, "disk-paused", async () => {
    disk.hang(true);
    const before = disk.counts().syncs;
    await sleep(PAUSE_MS);
    const syncs = disk.counts().syncs - before;
    disk.hang(false);
    fault.end({ effective: before > 0 && syncs <= PAUSED_SYNCS_MAX });
  });
}

async function inject(machines: Machines, harness: Harness, hiccup: Hiccup, slowMs: number): Promise<void> {
  const { timeline, random } = harness;
  const leader = await machines.cluster.leader();
  const followers = machines.ids.filter((id) => id !== leader);
  const id = hiccup.role === "leader" ? leader : random.pick(followers);
  if (hiccup.kind === "hung-disk") {
    timeline.beginStep(`the ${hiccup.role} ${id} pauses for ${PAUSE_MS / 1_000} s`);
    await pause(machines, harness, id);
  } else if (hiccup.kind === "slow-syncs") {
    timeline.beginStep(`the ${hiccup.role} ${id} syncs in ${hiccup.syncMs} ms`);
    await slowDown(machines, harness, [id], hiccup.syncMs, slowMs);
  } else {
    const isLeaderLast = hiccup.role === "leader";
    timeline.beginStep(`all are slow, the leader ${leader} recovers ${isLeaderLast ? "last" : "first"}`);
    await Promise.all([
      slowDown(machines, harness, [leader], SYNC_MS, slowMs + (isLeaderLast ? STAGGER_MS : 0)),
      slowDown(machines, harness, followers, SYNC_MS, slowMs + (isLeaderLast ? 0 : STAGGER_MS)),
    ]);
  }
}

async function run(machines: Machines, harness: Harness, { hiccups, slowMs }: Form): Promise<void> {
  for (const hiccup of hiccups) {
    await inject(machines, harness, hiccup, slowMs);
    await waitForHealth(machines.cluster);
    await sleep(SETTLE_MS);
  }
}

function hiccups(name: string, about: string, writes: Writes, form: Form = FULL): Scenario {
  const count = (kind: Hiccup["kind"]): number =>
    form.hiccups.filter((hiccup) => hiccup.kind === kind).length;
  return {
    ...BALANCED,
    name,
    about,
    requiredFaults: {
      "slow-syncs": count("slow-syncs") + 2 * count("all-slow"),
      "hung-disk": count("hung-disk"),
    },
    skipReason: async () => (await needsShim()) ?? (await needsBalancers()),
    setup: async ({ checkout }) => {
      const machines = await Machines.start(() => launchOptions(writes, checkout));
      const { scenarioCluster, callers } = await Balancers.start(machines.scenarioCluster, writes, checkout);
      return {
        cluster: scenarioCluster,
        callers: [...callers, ...hastyCallers(writes, form.hastyEveryMs)],
        run: (harness) => run(machines, harness, form),
      };
    },
    ...(form === FULL && { short: hiccups(name, about, writes, SHORT) }),
  };
}

export const HICCUPS_SCENARIOS: readonly Scenario[] = [
  hiccups(
    "hiccups",
    "slows or pauses the disk of a follower, of the leader, and of all nodes; no request may fail",
    "redirect",
  ),
  hiccups("hiccups-forward", "runs hiccups on nodes with --writes forward", "forward"),
];
