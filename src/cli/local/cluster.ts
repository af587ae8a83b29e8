/** `raftally cluster`: a whole cluster on this machine, each node a process of its own. */

import { createServer } from "node:net";
import { join } from "node:path";
import { LEADER_WAIT_MS } from "../../base/index.ts";
import { PAUSED_FINDING } from "../../client/doctor/index.ts";
import { holdsNothing, isInUse, LOST_ADVICE } from "../../node/index.ts";
import { buildPageIfOutdated, hasPage, REDIS_PORT_OFFSET } from "../serve/index.ts";
import {
  type CLUSTER_OPTIONS,
  type ClusterPlan,
  type Column,
  EXIT,
  onStopSignal,
  type ParsedBy,
  StartRefusal,
  savePlan,
  shellWord,
  type Terminal,
  table,
  version,
} from "../shared/index.ts";
import { type SurveyedNode, survey } from "../survey/index.ts";
import type { ChildNode, Failed } from "./child-node.ts";
import { type Launcher, type Local, prepareLocal } from "./launch.ts";
import type { LocalNodes } from "./nodes.ts";
import { planCluster, portOf } from "./plan.ts";

/** A node that is still running this long after SIGTERM is killed, because Ctrl-C must stop everything within 3 s. */
const KILL_AFTER_MS = 2_200;
const POLL_MS = 100;
/** The timeout for polling the other nodes when one node cannot start. */
const POLL_TIMEOUT_MS = 2_000;
/**
 * If a node cannot start and the other nodes cannot form a majority, `raftally cluster` exits once the statuses of the
 * other nodes have not changed for this long.
 */
const GIVE_UP_MS = 5_000;
/** The interval at which the nodes' states are printed while they elect a leader without a node that cannot start. */
const EXPLAIN_MS = 10_000;

/** Runs until a signal stops it. Throws StartRefusal if it cannot start. */
export async function cluster(parsed: ParsedBy<typeof CLUSTER_OPTIONS>, terminal: Terminal): Promise<number> {
  const { data } = parsed.values;
  const plan = planCluster(parsed);
  await refuseUnstartable(plan, data);
  if (!plan.existed) savePlan(data, plan);
  const count = plan.members.length;
  terminal.error(
    `Starting ${count === 1 ? "1 node" : `${count} nodes`} in ${data}; this can take a while on a busy machine.`,
  );
  await buildPageIfOutdated((sentence) => terminal.error(sentence));
  const running = new AbortController();
  const launcher = { terminal, signal: running.signal };
  const local = await prepareLocal(plan, parsed, launcher);
  const { nodes } = local;
  const children = (): readonly ChildNode[] => nodes.all.map(({ child }) => child);
  let exitCode: number = EXIT.done;
  const stopped = new Promise<void>((resolve) => {
    running.signal.addEventListener("abort", () => resolve());
  });
  const ignore = onStopSignal(() => {
    // On a second signal, kill the nodes instead of waiting for them to stop gracefully.
    if (running.signal.aborted) for (const child of children()) child.kill();
    running.abort();
  });
  try {
    for (const child of children()) child.start();
    const failed = await firstFailure(children(), stopped);
    if (failed === undefined || (failed !== "stopped" && (await continueWithout(failed, nodes, launcher)))) {
      nodes.markBootstrapped();
      local.ready();
      await announce(local, data, launcher);
      const alone = nodes.allGone.then(() => EXIT.refused);
      exitCode = await Promise.race([stopped.then(() => EXIT.done), alone]);
    } else if (failed !== "stopped" && !running.signal.aborted) {
      terminal.error(`raftally: ${failed.id}: ${explainFailedStart(failed, nodes, data)}`);
      exitCode = failed.exitCode;
    }
  } finally {
    running.abort();
    await Promise.all(children().map((child) => child.stop(KILL_AFTER_MS)));
    await local.close();
    ignore();
  }
  if (exitCode === EXIT.done)
    terminal.out("Stopped. All counters are saved, and will be there at the next start.");
  return exitCode;
}

/** Resolves with the first node that cannot start, or with undefined once all nodes respond. */
async function firstFailure(
  nodes: readonly ChildNode[],
  stopped: Promise<void>,
): Promise<Failed | "stopped" | undefined> {
  const first = new Promise<Failed>((resolve) => {
    for (const node of nodes) void node.started.then((how) => how.kind === "failed" && resolve(how));
  });
  const all = Promise.all(nodes.map((node) => node.started));
  const failedOfAll = all.then((list) => list.find((how) => how.kind === "failed"));
  return Promise.race([first, failedOfAll, stopped.then(() => "stopped" as const)]);
}

/** @throws {StartRefusal} with the first problem that prevents the cluster from starting. */
async function refuseUnstartable(plan: ClusterPlan, data: string): Promise<void> {
  refuseRunning(plan, data);
  await refuseLost(plan, data);
  await refuseBusyPorts(plan);
}

/** Checks the locks on the nodes' data directories, because `raftally cluster` has no lock of its own. */
function refuseRunning(plan: ClusterPlan, data: string): void {
  if (!plan.existed || !plan.members.some(({ id }) => isInUse(join(data, id)))) return;
  const status = `raftally status --url ${plan.members[0]?.api ?? ""}`;
  throw new StartRefusal(
    `the cluster in ${data} is already running: use that one (${status} shows it), ` +
      "stop it with Ctrl-C where it was started, or choose another --data and --port.",
  );
}

/** Refuses to start if all nodes have lost their data, instead of silently starting an empty cluster. */
async function refuseLost({ existed, founding, members }: ClusterPlan, data: string): Promise<void> {
  if (!existed || founding) return;
  const directories = members.map(({ id }) => join(data, id));
  const lost = await Promise.all(directories.map((each) => holdsNothing(each).catch(() => false)));
  if (lost.includes(false)) return;
  throw new StartRefusal(
    `${directories.join(", ")}: all nodes of the cluster in ${data} have lost their data. Bring the data back if it was moved ` +
      "or is not mounted. If the disk is lost, restore a backup with raftally restore. " +
      "To start an empty cluster, choose another --data.",
  );
}

/** Checks up front that the nodes' ports are free. Otherwise the error would appear only in the nodes' logs. */
async function refuseBusyPorts(plan: ClusterPlan): Promise<void> {
  const ports = plan.members.flatMap((member) => [portOf(member), Number(member.peer.split(":").at(-1))]);
  const checks = await Promise.all(ports.map(async (port) => ({ port, problem: await listenProblem(port) })));
  const busy = checks.find(({ problem }) => problem !== undefined);
  if (busy === undefined) return;
  const inUse = busy.problem === "EADDRINUSE";
  const why = inUse ? "is in use by another program" : `cannot be listened on (${busy.problem})`;
  const choice = plan.existed
    ? "this cluster needs it, so stop that program"
    : "stop that program, or choose another --port";
  throw new StartRefusal(
    `port ${busy.port} of 127.0.0.1 ${why}: ${choice} (raftally status shows whether a cluster is already running).`,
  );
}

/** The system's error code if the port cannot be listened on; undefined if it can. */
function listenProblem(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

const COLUMNS: readonly Column[] = [
  { title: "node" },
  { title: "role" },
  { title: "url" },
  { title: "pid", align: "right" },
];

/** Waits until every node knows the leader, then prints a table of the nodes and some example commands. */
async function announce(
  { nodes, hints }: Local,
  data: string,
  { signal, terminal }: Launcher,
): Promise<void> {
  const { urls, all, plan } = nodes;
  const seen = await settled(nodes, signal);
  if (signal.aborted) return;
  const rows = all.map(({ member, child }) => {
    const view = seen.find((node) => node.view?.id === member.id)?.view;
    const silent = child.hasGivenUp ? "stopped" : "does not answer";
    return [member.id, view?.role ?? silent, member.api, child.pid === undefined ? "" : String(child.pid)];
  });
  const led = seen.some(({ view }) => view?.leader !== undefined);
  const lines = [
    `raftally ${version()}: ${plan.existed ? "resumed" : "created"} a cluster of ${urls.length} in ${data}`,
    "",
    ...table(COLUMNS, rows).map((line) => `  ${line}`),
    ...(led ? [] : ["", `There is no leader yet; see the logs in ${join(data, "*.log")}`]),
    ...(seen.some(({ view }) => view?.paused) ? ["", `${PAUSED_FINDING.what} Run raftally resume.`] : []),
    "",
    ...(hasPage() ? [`Open:  ${urls[0]}`] : []),
    `Try:   curl -L -X POST ${urls[0]}/v1/counters/visits/increment`,
    ...redisHint(urls),
    ...hints,
    "Stop:  Ctrl-C",
  ];
  for (const line of lines) terminal.out(line);
}

/** The lines that show how to count with a Redis client; empty if the Redis port is off. */
function redisHint([first = ""]: readonly string[]): readonly string[] {
  if (process.env["RAFTALLY_LISTEN_REDIS"] !== undefined) return [];
  return [`       redis-cli -p ${Number(new URL(first).port) + REDIS_PORT_OFFSET} INCR visits`];
}

async function settled(
  { urls, all, token }: LocalNodes,
  signal: AbortSignal,
): Promise<readonly SurveyedNode[]> {
  const deadline = performance.now() + LEADER_WAIT_MS;
  let seen: readonly SurveyedNode[] = [];
  while (performance.now() < deadline && !signal.aborted) {
    seen = await survey(urls, 500, token);
    const isSettled = all.every(({ member, child }) => {
      const knows = seen.some(({ url, view }) => url === member.api && view?.leader !== undefined);
      return knows || child.hasGivenUp;
    });
    if (isSettled) break;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return seen;
}

/**
 * Returns true if an existing cluster can run without the node `failed`, which cannot start (for example, it lost its
 * disk or was removed). Waits for the other nodes as long as they may still elect a leader.
 */
async function continueWithout(failed: Failed, nodes: LocalNodes, launcher: Launcher): Promise<boolean> {
  if (!nodes.plan.existed || nodes.all.length === 1) return false;
  if (!(await othersLead(failed, nodes, launcher))) return false;
  for (const { child } of nodes.all) {
    void child.started.then((how) => {
      if (how.kind !== "failed") return;
      const why = nodes.explain(how.id, how.why);
      launcher.terminal.error(`${how.id} does not start, and the other nodes continue without it: ${why}`);
    });
  }
  return true;
}

async function othersLead(
  { id }: Failed,
  nodes: LocalNodes,
  { signal, terminal }: Launcher,
): Promise<boolean> {
  let explainAt = performance.now() + EXPLAIN_MS;
  let changedAt = performance.now();
  let before = "";
  while (!signal.aborted) {
    const left = nodes.all.filter(({ child }) => !child.hasGivenUp);
    if (left.length === 0) return false;
    const urls = left.map(({ member }) => member.api);
    const all = await survey(urls, POLL_TIMEOUT_MS, nodes.token);
    if (all.some(({ view }) => view?.leader !== undefined)) return true;
    // Keep only the results for `urls`. `survey` also queries every peer that a node reports, including the nodes that
    // failed to start.
    const seen = all.filter(({ url }) => urls.includes(url));
    const now = performance.now();
    const states = JSON.stringify(seen.map(({ view }) => [view?.state, view?.term, view?.commit]));
    if (states !== before) changedAt = now;
    before = states;
    // The remaining nodes cannot elect a leader if they are not a majority, or if they are waiting to bootstrap a new
    // cluster, which needs all nodes. `isForming` applies only to a new cluster: in an existing cluster, a node reports
    // "forming" while it reads its data.
    const cannotElect = left.length <= nodes.all.length / 2 || (nodes.plan.founding && isForming(seen));
    if (cannotElect && seen.every(({ view }) => view !== undefined) && now - changedAt > GIVE_UP_MS)
      return false;
    if (now > explainAt) {
      const others = left.map(({ child }) => `${child.id} is ${child.state}`).join(", ");
      terminal.error(`${id} does not start. Waiting for the others to elect a leader: ${others}.`);
      explainAt = now + EXPLAIN_MS;
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return false;
}

/** Whether all these nodes are still waiting to bootstrap the cluster. A bootstrap needs every initial member. */
function isForming(seen: readonly SurveyedNode[]): boolean {
  return seen.every(({ view }) => view?.state === "forming");
}

/** Explains why the cluster does not start, with advice if too few nodes are left. */
function explainFailedStart({ why }: Failed, nodes: LocalNodes, data: string): string {
  const left = nodes.all.filter(({ child }) => !child.hasGivenUp).map(({ member }) => member.id);
  return why.replace(LOST_ADVICE, () => {
    const [first] = left;
    if (first === undefined)
      return "no intact node is left, so only a backup can restore the counters (`raftally restore`)";
    const size = nodes.all.length;
    return (
      `too few nodes are left to continue without it (${left.join(", ")} of ${size}). Bring its data back if it was moved; if it is ` +
      `permanently lost, \`raftally recover --data ${shellWord(join(data, first))}\` creates a new cluster from the data of ${first}, after ` +
      "showing what may be missing"
    );
  });
}
