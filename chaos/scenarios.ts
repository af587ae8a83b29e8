/** All scenarios, in the order in which they run. */

import { backUp } from "./back-up.ts";
import { BROKEN_MACHINES } from "./broken/scenarios.ts";
import { SICK_NODE_SCENARIOS } from "./broken/sick-node.ts";
import { changeMembers } from "./change-members.ts";
import { CLOCK_SCENARIO } from "./clock.ts";
import { Cluster } from "./cluster.ts";
import { ENDINGS_SCENARIO } from "./endings.ts";
import { LEAK_SCENARIO } from "./leak.ts";
import { LINK_SCENARIOS, NAMESPACE_SCENARIO } from "./link-scenarios.ts";
import { LocalCluster } from "./local-cluster.ts";
import { MIDNIGHT_SCENARIO } from "./midnight.ts";
import { MIXED_SCENARIO } from "./mixed.ts";
import { OVERLOAD_SCENARIO } from "./overload.ts";
import { type Act, type Scenario, served } from "./scenario.ts";
import { SHARED_REQUESTS_SCENARIO } from "./shared-requests.ts";
import { type Hurt, onNodes } from "./stages.ts";

/** Long enough that the other nodes react while the fault lasts. */
const PAUSE_MS = 5_000;

async function killLeaders({ cluster, nemesis, act: { load } }: Hurt): Promise<void> {
  for (let round = 0; round < 5; round++) {
    await served(load, 200);
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await served(load, 200);
    await nemesis.start(leader);
  }
  await served(load, 200);
}

async function killAll({ nemesis, act: { load } }: Hurt): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await served(load, 300);
    await nemesis.kill("kill-all", ...nemesis.ids);
    await nemesis.start(...nemesis.ids);
  }
  await served(load, 300);
}

async function pauses({ cluster, nemesis, act: { load } }: Hurt): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await served(load, 200);
    await nemesis.pause(PAUSE_MS, await cluster.leader());
  }
  await served(load, 200);
  const leader = await cluster.leader();
  await nemesis.pause(PAUSE_MS / 2, ...nemesis.ids.filter((id) => id !== leader));
  await served(load, 200);
  await nemesis.pause(PAUSE_MS / 2, ...nemesis.ids);
  await served(load, 300);
}

async function replaceEach({ nemesis, act: { load, say } }: Hurt): Promise<void> {
  for (const lost of [...nemesis.ids]) {
    await served(load, 200);
    const began = performance.now();
    const fresh = await nemesis.replace(lost);
    say(`${fresh} replaced ${lost} in ${((performance.now() - began) / 1_000).toFixed(1)} s`);
  }
  await served(load, 300);
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "kill-leader",
    about: "kills the leader with SIGKILL five times under load, and restarts it each time",
    needs: { kill: 5 },
    ...onNodes(killLeaders),
  },
  SHARED_REQUESTS_SCENARIO,
  {
    name: "kill-all",
    about: "kills all nodes at once with SIGKILL under load, three times, and restarts them",
    needs: { "kill-all": 3 },
    ...onNodes(killAll),
  },
  {
    name: "pause",
    about: "pauses the leader twice for 5 s with SIGSTOP, then all followers, and then all nodes",
    needs: { pause: 4 },
    ...onNodes(pauses),
  },
  ...LINK_SCENARIOS,
  NAMESPACE_SCENARIO,
  LEAK_SCENARIO,
  CLOCK_SCENARIO,
  ENDINGS_SCENARIO,
  MIDNIGHT_SCENARIO,
  OVERLOAD_SCENARIO,
  ...BROKEN_MACHINES,
  ...SICK_NODE_SCENARIOS,
  {
    name: "rolling-restart",
    about:
      "restarts every node in turn with raftally rolling-restart under load, three times; no request may fail",
    harmless: true,
    needs: { "rolling-restart": 3 },
    stage: async () => {
      const cluster = await LocalCluster.start();
      return { cluster, run: (act) => restartEach(cluster, act) };
    },
  },
  {
    name: "replace-node",
    about: "destroys each node and its disk in turn, and replaces it with a new node",
    needs: { "replace-node": 3 },
    ...onNodes(replaceEach),
  },
  {
    name: "change-members",
    about:
      "resizes the cluster from 3 to 5 to 3 nodes, removes the leader, replaces every node, and restarts a removed node; no request may fail",
    harmless: true,
    needs: { "change-members": 1 },
    stage: async () => {
      const cluster = await Cluster.start();
      return { cluster, run: (act) => changeMembers(cluster, act) };
    },
  },
  {
    name: "back-up",
    about: "takes a backup of each node under load and restores it as a new cluster; no request may fail",
    harmless: true,
    needs: { "back-up": 3 },
    stage: async () => {
      const cluster = await Cluster.start();
      return { cluster, run: (act) => backUp(cluster, act) };
    },
  },
  MIXED_SCENARIO,
];

async function restartEach(cluster: LocalCluster, { load, say, faults }: Act): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await served(load, 500);
    load.lap();
    const fault = faults.begin(
      "rolling-restart",
      cluster.nodes.map(({ id }) => id),
    );
    await cluster.rollingRestart((line) => {
      const ofNode = /^n\d+ \(/.test(line);
      say(ofNode ? `${line} Longest outage: ${Math.round(load.lap())} ms.` : line);
    });
    fault.end({ effective: true });
  }
  await served(load, 500);
}
