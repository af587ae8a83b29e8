/** All scenarios, in the order in which they run. */

import { LocalCluster } from "../cluster/local-cluster.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { backUp } from "./back-up.ts";
import { BAD_NETWORK_SCENARIO } from "./bad-network.ts";
import { BUDGETS_SCENARIO } from "./budgets.ts";
import { changeMembers } from "./change-members.ts";
import { CLOCK_SCENARIO } from "./clock-jump.ts";
import { DEGRADED_NODE_SCENARIOS } from "./degraded-node.ts";
import { DISASTER_SCENARIO } from "./disaster.ts";
import { DISK_AND_CRASH_SCENARIOS } from "./disks-and-crashes.ts";
import { EXPIRY_SCENARIO } from "./expiry.ts";
import { HICCUPS_SCENARIOS } from "./hiccups.ts";
import { LEAK_SCENARIO } from "./leak.ts";
import { LINK_SCENARIOS, NAMESPACE_SCENARIO } from "./links.ts";
import { MAINTENANCE_SCENARIOS } from "./maintenance.ts";
import { MIDNIGHT_SCENARIO } from "./midnight.ts";
import { MIXED_SCENARIO } from "./mixed.ts";
import { OVERLOAD_SCENARIO } from "./overload.ts";
import { type Harness, type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";
import { SHARED_REQUESTS_SCENARIO } from "./shared-requests.ts";

/** Long enough that the other nodes react while the fault lasts. */
const PAUSE_MS = 5_000;
const OUTPUT_DELAY_MS = 100;

async function killLeaders({ cluster, nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  for (let round = 0; round < 5; round++) {
    await waitForWrites(load, 200);
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await waitForWrites(load, 200);
    await nemesis.start(leader);
  }
  await waitForWrites(load, 200);
}

async function killAll({ nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await waitForWrites(load, 300);
    await nemesis.kill("kill-all", ...nemesis.ids);
    await nemesis.start(...nemesis.ids);
  }
  await waitForWrites(load, 300);
}

async function pauses({ cluster, nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await waitForWrites(load, 200);
    await nemesis.pause(PAUSE_MS, await cluster.leader());
  }
  await waitForWrites(load, 200);
  const leader = await cluster.leader();
  await nemesis.pause(PAUSE_MS / 2, ...nemesis.ids.filter((id) => id !== leader));
  await waitForWrites(load, 200);
  await nemesis.pause(PAUSE_MS / 2, ...nemesis.ids);
  await waitForWrites(load, 300);
}

async function replaceEach({ nemesis, harness: { load, log } }: ScenarioContext): Promise<void> {
  for (const lost of [...nemesis.ids]) {
    await waitForWrites(load, 200);
    const began = performance.now();
    const fresh = await nemesis.replace(lost);
    log(`${fresh} replaced ${lost} in ${((performance.now() - began) / 1_000).toFixed(1)} s`);
  }
  await waitForWrites(load, 300);
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "kill-leader",
    about: "kills the leader with SIGKILL five times under load, and restarts it each time",
    requiredFaults: { kill: 5 },
    ...onNodes(killLeaders),
  },
  SHARED_REQUESTS_SCENARIO,
  {
    name: "kill-all",
    about: "kills all nodes at once with SIGKILL under load, three times, and restarts them",
    requiredFaults: { "kill-all": 3 },
    ...onNodes(killAll),
  },
  {
    name: "pause",
    about: "pauses the leader twice for 5 s with SIGSTOP, then all followers, and then all nodes",
    requiredFaults: { pause: 4 },
    ...onNodes(pauses),
  },
  ...LINK_SCENARIOS,
  BUDGETS_SCENARIO,
  NAMESPACE_SCENARIO,
  LEAK_SCENARIO,
  CLOCK_SCENARIO,
  EXPIRY_SCENARIO,
  MIDNIGHT_SCENARIO,
  OVERLOAD_SCENARIO,
  ...DISK_AND_CRASH_SCENARIOS,
  ...DEGRADED_NODE_SCENARIOS,
  {
    name: "rolling-restart",
    about:
      "restarts every node in turn with raftally rolling-restart under load, three times; no request may fail",
    expectsNoFailures: true,
    requiredFaults: { "rolling-restart": 3 },
    setup: async () => {
      const cluster = await LocalCluster.start();
      return { cluster, run: (harness) => restartEach(cluster, harness) };
    },
  },
  {
    name: "replace-node",
    about: "destroys each node and its disk in turn, and replaces it with a new node",
    requiredFaults: { "replace-node": 3 },
    ...onNodes(replaceEach),
  },
  {
    name: "change-members",
    about:
      "resizes the cluster from 3 to 5 to 3 nodes, removes the leader, replaces every node, and restarts a removed node; no request may fail",
    expectsNoFailures: true,
    requiredFaults: { "change-members": 1 },
    setup: async () => {
      const cluster = await ProcessCluster.start();
      return { cluster, run: (harness) => changeMembers(cluster, harness) };
    },
  },
  {
    name: "back-up",
    about: "takes a backup of each node under load and restores it as a new cluster; no request may fail",
    expectsNoFailures: true,
    requiredFaults: { "back-up": 3 },
    setup: async () => {
      const cluster = await ProcessCluster.start();
      return { cluster, run: (harness) => backUp(cluster, harness) };
    },
  },
  DISASTER_SCENARIO,
  ...MAINTENANCE_SCENARIOS,
  ...HICCUPS_SCENARIOS,
  BAD_NETWORK_SCENARIO,
  MIXED_SCENARIO,
];

async function restartEach(cluster: LocalCluster, { load, log, faults, timeline }: Harness): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await waitForWrites(load, 500);
    load.lap();
    const fault = faults.begin(
      "rolling-restart",
      cluster.nodes.map(({ id }) => id),
    );
    timeline.beginStep(`rolling restart ${round + 1}`);
    let fromMs = timeline.nowMs();
    await cluster.rollingRestart((line) => {
      const node = /^(n\d+) \(/.exec(line)?.[1];
      if (node === undefined) return log(line);
      // The command reports a node when it is back. The next node's restart may begin before that line arrives.
      timeline.record({ node, state: "stopping", fromMs: fromMs - OUTPUT_DELAY_MS, toMs: timeline.nowMs() });
      fromMs = timeline.nowMs();
      log(`${line} Longest outage: ${Math.round(load.lap())} ms.`);
    });
    fault.end({ effective: true });
  }
  await waitForWrites(load, 500);
}
