/** Drops real packets between peers, while callers that never retry use the nodes directly and through HAProxy. */

import { setTimeout as sleep } from "node:timers/promises";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { between, Nemesis, type Pair } from "../nemesis/nemesis.ts";
import { NamespaceNetwork } from "../network/namespaces.ts";
import type { LinkFault } from "../network/types.ts";
import { RedisConnection } from "../workload/redis-connection.ts";
import { BALANCED, Balancers, launchOptions, needsBalancers, waitForHealth } from "./balanced.ts";
import type { Scenario } from "./scenario.ts";
import type { ScenarioContext } from "./setup.ts";

const LOSS_PERCENT = 5;
const LOSS_MS = 20_000;
const PACKET_MAX_BYTES = 1_400;
/** The time that a follower and HAProxy have to take the follower out of service. */
const DETECTION_MS = 15_000;
/** How long the fault continues after that. */
const DETECTED_MS = 12_000;
/** With exactly two writes per read, round robin could send only the reads to the faulty node. */
const BALANCED_WRITE_EVERY_MS = 170;
const SETTLE_MS = 2_000;
const POLL_MS = 250;
const REQUEST_MS = 10_000;
const LUA_START_MS = 60_000;
const NO_REQUEST_CONNECTION = /^\[-\]leader .*no request connection/m;

interface Context extends ScenarioContext {
  readonly violations: string[];
}

interface Obstacle {
  readonly kind: string;
  readonly text: string;
  readonly linkFault: LinkFault;
  readonly trigger?: (url: string) => Promise<void>;
}

const OBSTACLES: readonly Obstacle[] = [
  { kind: "firewall", text: "cannot dial its peers", linkFault: { blocksDials: true } },
  {
    kind: "small-mtu",
    text: `loses packets over ${PACKET_MAX_BYTES} bytes`,
    linkFault: { packetMaxBytes: PACKET_MAX_BYTES },
    trigger: sendLargeWrite,
  },
];

/** Forwarding these 4 KB blocks the request connection, and the handshake of the next connection is too large as well. */
async function sendLargeWrite(url: string): Promise<void> {
  const operations = Array.from({ length: 32 }, (_, at) => ({ key: `large:${at}:`.padEnd(128, "x") }));
  const response = await fetch(`${url}/v1/batch`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ operations }),
    signal: AbortSignal.timeout(DETECTION_MS),
  });
  const body = await response.text();
  if (response.status < 500) throw new Error(`the large write was not lost: ${response.status} ${body}`);
}

/** Polls `/readyz` of every node. Only `cutOff` may report a missing request connection, and it must do so every time. */
async function checkReadiness(context: Context, forMs: number, cutOff?: string): Promise<void> {
  const { cluster, harness, violations } = context;
  const wrong = new Map<string, string>();
  for (const untilMs = performance.now() + forMs; performance.now() < untilMs; await sleep(POLL_MS)) {
    for (const { id, url } of cluster.nodes) {
      const response = await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(REQUEST_MS) });
      const body = await response.text();
      if (NO_REQUEST_CONNECTION.test(body) !== (id === cutOff))
        wrong.set(id, body.match(/^\[-\].*/gm)?.join("; ") ?? "ready");
    }
  }
  for (const [id, checks] of wrong) {
    const what = `${id} ${id === cutOff ? "did not report" : "reported"} a missing request connection`;
    violations.push(`${harness.timeline.steps.at(-1)?.name}: ${what} (${checks})`);
  }
}

async function pickNode(
  { cluster, nemesis, harness }: Context,
  role: "leader" | "follower",
): Promise<{ readonly id: string; readonly peers: readonly string[] }> {
  const leader = await cluster.leader();
  const id = role === "leader" ? leader : harness.random.pick(nemesis.ids.filter((one) => one !== leader));
  return { id, peers: nemesis.ids.filter((one) => one !== id) };
}

async function losePackets(context: Context, role: "leader" | "follower"): Promise<void> {
  const { cluster, nemesis, harness } = context;
  const { id, peers } = await pickNode(context, role);
  harness.timeline.beginStep(`the ${role} ${id} loses ${LOSS_PERCENT}% of its packets`);
  await harness.timeline.during(id, "lossy", async () => {
    await nemesis.degradeLinks("lossy-link", between([id], peers), { loss: LOSS_PERCENT / 100 }, () =>
      checkReadiness(context, LOSS_MS),
    );
    await waitForHealth(cluster);
  });
  await sleep(SETTLE_MS);
}

async function cutOffFollower(context: Context, { kind, text, linkFault, trigger }: Obstacle): Promise<void> {
  const { cluster, nemesis } = context;
  const { timeline } = context.harness;
  const { id, peers } = await pickNode(context, "follower");
  // Incoming packets pass. Otherwise one large append would stop the heartbeats, which is an ordinary partition.
  const outgoing = peers.map((peer): Pair => [id, peer]);
  timeline.beginStep(`the follower ${id} ${text}`);
  const detection = timeline.during(id, "undetected", () => sleep(DETECTION_MS));
  await timeline.during(id, "cut-off", async () => {
    await nemesis.degradeLinks(kind, outgoing, linkFault, async () => {
      await Promise.all([detection, trigger?.(cluster.node(id).url)]);
      timeline.beginStep(`${id} still ${text}`);
      await checkReadiness(context, DETECTED_MS, id);
    });
    await waitForHealth(cluster);
  });
  await sleep(SETTLE_MS);
}

/** Loss comes last, because the excuse for a former leader's Redis connections could hide later failures. */
async function run(context: Context): Promise<void> {
  for (const obstacle of OBSTACLES) await cutOffFollower(context, obstacle);
  await losePackets(context, "follower");
  await losePackets(context, "leader");
}

/** A node's first script starts its Lua thread. On a busy machine, that takes longer than the load waits for a read. */
async function startLua({ nodes }: ProcessCluster): Promise<void> {
  await Promise.all(
    nodes.map(async ({ url, redisPort }) => {
      const connection = new RedisConnection(redisPort, new URL(url).hostname);
      connection.socket.setTimeout(LUA_START_MS, () => connection.socket.destroy());
      await connection.ask("EVAL_RO", "return 1", "0");
      connection.socket.destroy();
    }),
  );
}

export const BAD_NETWORK_SCENARIO: Scenario = {
  ...BALANCED,
  name: "bad-network",
  about:
    "blocks a follower's outgoing connections or large packets, and drops 5% of packets between peers, behind HAProxy",
  requiredFaults: { firewall: 1, "small-mtu": 1, "lossy-link": 2 },
  skipReason: async () => (await NamespaceNetwork.skipReason()) ?? (await needsBalancers(["haproxy"])),
  setup: async ({ checkout, durationMs }) => {
    const network = await NamespaceNetwork.open();
    const cluster = await ProcessCluster.start({ network, launch: () => launchOptions("forward", checkout) });
    await startLua(cluster);
    // nginx does not poll /readyz, so it keeps using a follower that is not ready.
    const { scenarioCluster, callers } = await Balancers.start(cluster, "forward", checkout, ["haproxy"]);
    const violations: string[] = [];
    return {
      cluster: scenarioCluster,
      callers: callers.map((caller) =>
        caller.balancer !== undefined && caller.pattern === "increment"
          ? { ...caller, everyMs: BALANCED_WRITE_EVERY_MS }
          : caller,
      ),
      violations,
      run: (harness) => {
        const nemesis = new Nemesis(cluster, harness, network.links);
        return run({ cluster, nemesis, harness, durationMs, violations });
      },
    };
  },
};
