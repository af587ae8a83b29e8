/** Scenarios with faulty links between nodes. */

import { among, between, type Nemesis, type Pair } from "../nemesis/nemesis.ts";
import { NamespaceNetwork } from "../network/namespaces.ts";
import type { Random } from "../random.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNetwork, onProxies, type ScenarioContext } from "./setup.ts";

/** Long enough for an election, and for a link to time out (three silent intervals of a second each). */
const CUT_MS = 4_000;

/** Splits the nodes into two groups. At most one of them has a majority. */
export async function partition(nemesis: Nemesis, random: Random, forMs: number): Promise<void> {
  const ids = random.shuffled(nemesis.ids);
  const at = 1 + random.below(ids.length - 1);
  const some = ids.slice(0, at);
  const others = ids.slice(at);
  const detail = `${some.join(" ")} from ${others.join(" ")}`;
  await nemesis.cut("partition", between(some, others), forMs, { nodes: some, detail });
}

/** Separates a minority that contains the leader from the other nodes. */
async function leaderInMinority(
  nemesis: Nemesis,
  leader: string,
  random: Random,
  forMs: number,
): Promise<void> {
  const others = random.shuffled(nemesis.ids.filter((id) => id !== leader));
  const followerCount = Math.ceil(nemesis.ids.length / 2) - 2;
  const some = [leader, ...others.slice(0, followerCount)];
  const rest = others.slice(followerCount);
  const detail = `${some.join(" ")} from ${rest.join(" ")}`;
  await nemesis.cut("partition", between(some, rest), forMs, { nodes: some, detail });
}

/** Gives every node a majority that it can reach, but no two nodes the same one. Needs 5 nodes. */
async function ring(nemesis: Nemesis, random: Random, forMs: number): Promise<void> {
  const ids = random.shuffled(nemesis.ids);
  const cut = ids.flatMap((id, at) => {
    const across = [ids[(at + 2) % ids.length], ids[(at + 3) % ids.length]];
    return across.flatMap((other): Pair[] => (other === undefined || other === id ? [] : [[id, other]]));
  });
  await nemesis.cut("partition", cut, forMs, { nodes: ids, detail: `a ring: ${ids.join(" ")}` });
}

/** Splits the nodes into two groups that share one node. */
export async function bridge(nemesis: Nemesis, random: Random, forMs: number): Promise<void> {
  const [middle = "", ...rest] = random.shuffled(nemesis.ids);
  const half = Math.floor(rest.length / 2);
  const some = rest.slice(0, half);
  const others = rest.slice(half);
  const detail = `${some.join(" ")} and ${others.join(" ")} meet in ${middle}`;
  await nemesis.cut("partition", between(some, others), forMs, { nodes: [middle], detail });
}

/** Cuts some links in one direction only. */
export async function oneWay(nemesis: Nemesis, random: Random, forMs: number): Promise<void> {
  const links = random.shuffled(among(nemesis.ids));
  const cut = links.slice(0, Math.max(1, Math.floor(links.length * 0.35)));
  const detail = cut.map(([from, to]) => `${from} to ${to}`).join(", ");
  await nemesis.cut("one-way", cut, forMs, { nodes: [...new Set(cut.flat())], detail });
}

/** Cuts all links of one node in one direction, so that it can either send or receive. */
export async function cutOneDirection(
  nemesis: Nemesis,
  id: string,
  what: "deaf" | "mute",
  forMs: number,
): Promise<void> {
  const others = nemesis.ids.filter((other) => other !== id);
  const cut = others.map((other): Pair => (what === "deaf" ? [other, id] : [id, other]));
  await nemesis.cut("one-way", cut, forMs, { nodes: [id], detail: `${id} is ${what}` });
}

/** Separates one node from all other nodes. Clients still reach it. */
export async function isolate(nemesis: Nemesis, id: string, forMs: number): Promise<void> {
  const others = nemesis.ids.filter((other) => other !== id);
  await nemesis.cut("isolate-leader", between([id], others), forMs, { nodes: [id], detail: `${id} alone` });
}

async function partitions({ cluster, nemesis, harness: { load, random } }: ScenarioContext): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await waitForWrites(load, 200);
    await leaderInMinority(nemesis, await cluster.leader(), random, CUT_MS);
    for (const fault of [partition, ring, bridge]) {
      await waitForWrites(load, 200);
      await fault(nemesis, random, CUT_MS);
    }
  }
  await waitForWrites(load, 300);
}

async function oneWays({ cluster, nemesis, harness: { load, random } }: ScenarioContext): Promise<void> {
  for (const what of ["deaf", "mute"] as const) {
    await waitForWrites(load, 200);
    await cutOneDirection(nemesis, await cluster.leader(), what, CUT_MS);
  }
  for (let round = 0; round < 3; round++) {
    await waitForWrites(load, 200);
    await oneWay(nemesis, random, CUT_MS);
  }
  await waitForWrites(load, 300);
}

async function isolations({ cluster, nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  for (let round = 0; round < 4; round++) {
    await waitForWrites(load, 200);
    await isolate(nemesis, await cluster.leader(), CUT_MS);
  }
  await waitForWrites(load, 300);
}

async function slowLinks({ cluster, nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  const all = among(nemesis.ids);
  await waitForWrites(load, 200);
  await nemesis.degradeLinks("slow-link", all, { delayMs: 20, jitterMs: 40 }, 3_000);
  await waitForWrites(load, 100);
  const leader = await cluster.leader();
  const slow = between(
    [leader],
    nemesis.ids.filter((id) => id !== leader),
  );
  await nemesis.degradeLinks("slow-link", slow, { delayMs: 150, jitterMs: 150 }, 3_000);
  await waitForWrites(load, 100);
  await nemesis.degradeLinks("slow-link", all, { bytesPerSecond: 65_536 }, 3_000);
  await waitForWrites(load, 100);
  await nemesis.degradeLinks("lossy-link", all, { loss: 0.05, duplication: 0.02 }, 4_000);
  await waitForWrites(load, 100);
  await nemesis.degradeLinks("damaged-link", all, { damage: 0.002 }, 4_000);
  for (let round = 0; round < 3; round++) {
    await waitForWrites(load, 100);
    await nemesis.reset(leader, nemesis.ids.find((id) => id !== leader) ?? "");
  }
  await waitForWrites(load, 300);
}

export const LINK_SCENARIOS: readonly Scenario[] = [
  {
    name: "partition",
    about:
      "partitions 5 nodes for 4 s at a time: into two sides, into a ring, and into two sides that share a node",
    requiredFaults: { partition: 7 },
    ...onProxies(partitions, { size: 5 }),
  },
  {
    name: "one-way",
    about:
      "blocks messages to the leader, from the leader, and on a third of all links in one direction, for 4 s each",
    requiredFaults: { "one-way": 4 },
    ...onProxies(oneWays),
  },
  {
    name: "isolate-leader",
    about: "cuts the leader off from all other nodes, but not from clients, four times for 4 s",
    requiredFaults: { "isolate-leader": 4 },
    ...onProxies(isolations),
  },
  {
    name: "slow-link",
    about:
      "delays, throttles, drops, duplicates and corrupts messages between nodes, and resets their connections",
    requiredFaults: { "slow-link": 3, "lossy-link": 1, "damaged-link": 1, reset: 3 },
    ...onProxies(slowLinks),
  },
];

async function packets({ cluster, nemesis, harness: { load, random } }: ScenarioContext): Promise<void> {
  await waitForWrites(load, 200);
  await isolate(nemesis, await cluster.leader(), CUT_MS);
  await waitForWrites(load, 200);
  await cutOneDirection(nemesis, await cluster.leader(), "deaf", CUT_MS);
  await waitForWrites(load, 200);
  await cutOneDirection(nemesis, await cluster.leader(), "mute", CUT_MS);
  await waitForWrites(load, 200);
  await partition(nemesis, random, CUT_MS);
  await waitForWrites(load, 200);
  await oneWay(nemesis, random, CUT_MS);
  await waitForWrites(load, 200);
  await nemesis.degradeLinks("lossy-link", among(nemesis.ids), { loss: 0.1 }, CUT_MS);
  await waitForWrites(load, 300);
}

export const NAMESPACE_SCENARIO: Scenario = {
  name: "namespaces",
  about:
    "uses network namespaces and nftables to isolate nodes, cut links in one or both directions, and drop 10% of packets",
  requiredFaults: { "isolate-leader": 1, "one-way": 2, partition: 1, "lossy-link": 1 },
  ...onNetwork(packets, () => NamespaceNetwork.open()),
  skipReason: () => NamespaceNetwork.skipReason(),
};
