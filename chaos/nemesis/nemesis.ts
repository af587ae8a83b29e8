/**
 * Injects faults into a cluster and undoes them. Each fault resolves when it is over. `heal` also undoes faults that
 * were interrupted. The effect of a fault is measured, not assumed.
 */

import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftallyError } from "../../src/client/index.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import type { LinkFault, Links, LinkTraffic } from "../network/types.ts";
import type { Harness } from "../scenarios/scenario.ts";
import type { PowerLoss } from "../shim/power-loss.ts";
import type { Effect, FaultLog, OpenFault } from "./fault-log.ts";

/** Maximum time to replace a node, ms. */
const REPLACE_MS = 120_000;

/** The sender and the receiver. */
export type Pair = readonly [string, string];

export class Nemesis {
  readonly #cluster: ProcessCluster;
  readonly #links: Links | undefined;
  readonly #faults: FaultLog;
  /** All faults in force on each link. They add up. */
  readonly #linkFaults: Map<string, LinkFault[]> = new Map();
  /** Kills after which some nodes are not ready yet. */
  readonly #dead: { readonly fault: OpenFault; readonly effect: Effect; readonly ids: Set<string> }[] = [];
  #fresh = 0;

  /** @param links undefined if the links cannot be disturbed. */
  constructor(cluster: ProcessCluster, { faults }: Pick<Harness, "faults">, links?: Links) {
    this.#cluster = cluster;
    this.#links = links;
    this.#faults = faults;
  }

  get ids(): readonly string[] {
    return this.#cluster.nodes.map(({ id }) => id);
  }

  /** Kills processes with SIGKILL. They stay dead until {@link start}. The fault ends when all are ready again. */
  async kill(kind: "kill" | "kill-all", ...ids: readonly string[]): Promise<void> {
    const running = ids.filter((id) => this.#cluster.isRunning(id));
    const hitsLeader = await this.#takesLeader({ down: running });
    const fault = this.#faults.begin(kind, running, { hitsLeader });
    const effective = running.length > 0 && running.length === ids.length;
    this.#dead.push({ fault, effect: { effective }, ids: new Set(running) });
    await this.#cluster.kill(...running);
  }

  /**
   * Simulates a power failure: kills the processes and damages their disks. Ends like {@link kill}.
   * @param lose damages the disk of one node and reports the losses.
   */
  async losePower(lose: (id: string) => PowerLoss, ...ids: readonly string[]): Promise<void> {
    const hitsLeader = await this.#takesLeader({ down: ids });
    const fault = this.#faults.begin("power-loss", ids, { hitsLeader });
    await this.#cluster.kill(...ids.filter((id) => this.#cluster.isRunning(id)));
    const losses = ids.map((id) => ({ id, ...lose(id) }));
    const effective = losses.some(({ undoneWrites, undoneNames }) => undoneWrites + undoneNames > 0);
    const lost = losses.map(({ id, unsynced, undoneWrites, torn, undoneNames }) => {
      const writes = `${undoneWrites} of ${unsynced} unsynced writes taken back, ${torn} in part`;
      return `${id}: ${writes}, and ${undoneNames} names`;
    });
    this.#dead.push({ fault, effect: { effective, detail: lost.join("; ") }, ids: new Set(ids) });
  }

  /** Starts a process without waiting for it. */
  spawn(id: string): void {
    this.#cluster.spawn(id);
  }

  /** Starts those nodes that do not run, and waits until they are ready. */
  async start(...ids: readonly string[]): Promise<void> {
    for (const id of ids) if (!this.#cluster.isRunning(id)) this.#cluster.spawn(id);
    await Promise.all(ids.map((id) => this.#waitForRecovery(id)));
  }

  /** Waits until a node is ready. When the last node of a kill is back, the fault ends. */
  async #waitForRecovery(id: string): Promise<void> {
    await this.#cluster.ready(id);
    for (const { fault, effect, ids } of this.#dead) {
      if (ids.delete(id) && ids.size === 0) fault.end(effect);
    }
  }

  /** Stops a process with SIGTERM and starts it again. */
  async restart(id: string): Promise<void> {
    const fault = this.#faults.begin("restart", [id]);
    const exitCode = await this.#cluster.terminate(id);
    await this.start(id);
    fault.end({ effective: true, detail: `exit code ${exitCode ?? "none"}` });
  }

  /** Pauses processes (SIGSTOP) and resumes them. */
  async pause(forMs: number, ...ids: readonly string[]): Promise<void> {
    const fault = this.#faults.begin("pause", ids, { hitsLeader: await this.#takesLeader({ down: ids }) });
    for (const id of ids) this.#cluster.pause(id);
    await sleep(forMs);
    const stopped = ids.filter((id) => isStopped(this.#cluster.pid(id)));
    for (const id of ids) this.#cluster.resume(id);
    fault.end({ effective: stopped.length === ids.length });
  }

  /** Blocks links for a while. The fault is effective if messages were held back and none passed. */
  async cut(
    kind: string,
    pairs: readonly Pair[],
    forMs: number,
    about: { nodes: readonly string[]; detail?: string },
  ): Promise<void> {
    const hitsLeader = await this.#takesLeader({ cut: pairs });
    const { nodes, detail } = about;
    const fault = this.#faults.begin(kind, nodes, {
      hitsLeader,
      ...(detail === undefined ? {} : { detail }),
    });
    const heal = await this.#addLinkFault(pairs, { cut: true });
    const before = await this.#traffic(pairs);
    await sleep(forMs);
    const after = await this.#traffic(pairs);
    await heal();
    const bytes = after.bytes - before.bytes;
    const held = after.held - before.held;
    if (bytes > 0)
      this.#faults.markInconclusive(
        `${bytes} bytes passed through a cut (${kind}, ${detail ?? nodes.join(", ")})`,
      );
    const seen = `${bytes} bytes passed, ${held} held back`;
    fault.end({
      effective: bytes === 0 && held > 0,
      detail: detail === undefined ? seen : `${detail}; ${seen}`,
    });
  }

  /**
   * Makes links slow or narrow, or loses, duplicates or damages messages on them for a while.
   * @param duration a time in ms, or an action to run during the fault.
   */
  async degradeLinks(
    kind: string,
    pairs: readonly Pair[],
    linkFault: LinkFault,
    duration: number | (() => Promise<void>),
  ): Promise<void> {
    const nodes = [...new Set(pairs.flat())];
    const fault = this.#faults.begin(kind, nodes, { detail: JSON.stringify(linkFault) });
    const before = await this.#traffic(pairs);
    const heal = await this.#addLinkFault(pairs, linkFault);
    await (typeof duration === "number" ? sleep(duration) : duration());
    const after = await this.#traffic(pairs);
    await heal();
    const seen: Partial<Record<keyof LinkTraffic, number>> = {};
    for (const count of ["bytes", "lost", "doubled", "damaged"] as const)
      seen[count] = after[count] - before[count];
    const { bytes = 0, lost = 0, doubled = 0, damaged = 0 } = seen;
    const slows = linkFault.delayMs !== undefined || linkFault.bytesPerSecond !== undefined;
    const effective = (slows && bytes > 0) || lost + doubled + damaged > 0;
    fault.end({ effective, detail: `${JSON.stringify(linkFault)}; ${JSON.stringify(seen)}` });
  }

  /** Breaks every connection between two nodes. */
  async reset(a: string, b: string): Promise<void> {
    const count = (await this.#links?.reset(a, b)) ?? 0;
    this.#faults.recordInstant("reset", [a, b], { effective: count > 0, detail: `${count} connections` });
  }

  /**
   * Destroys a node and its disk. A new node joins and replaces it.
   * @returns the id of the new node.
   */
  async replace(lost: string): Promise<string> {
    const cluster = this.#cluster;
    const hitsLeader = await this.#takesLeader({ down: [lost] });
    const fault = this.#faults.begin("replace-node", [lost], { hitsLeader });
    await cluster.kill(lost);
    await rm(cluster.data(lost), { recursive: true, force: true });
    const fresh = `r${++this.#fresh}`;
    await cluster.addNode(fresh, "learner");
    const patient = { timeoutMs: REPLACE_MS };
    await this.#replaceMember(lost, fresh);
    cluster.forget(lost);
    const { members } = await cluster.client().members(patient);
    const votes = members.some(({ id, role }) => id === fresh && role === "voter");
    fault.end({
      effective: votes && members.every(({ id }) => id !== lost),
      detail: `${fresh} took its place`,
    });
    return fresh;
  }

  /** Retries the change while other faults leave no quorum, because the cluster then refuses it. */
  async #replaceMember(lost: string, fresh: string): Promise<void> {
    const cluster = this.#cluster;
    const until = performance.now() + REPLACE_MS;
    for (;;) {
      const client = cluster.client(cluster.nodes.length - 1);
      try {
        await client.replaceMember(lost, fresh, { timeoutMs: REPLACE_MS });
        return;
      } catch (error) {
        const passing = error instanceof RaftallyError && error.code === "WOULD_LOSE_QUORUM";
        if (!passing || performance.now() > until) throw error;
        await sleep(200);
      }
    }
  }

  /** Restores all links, resumes all processes, and starts all nodes. */
  async heal(): Promise<void> {
    this.#linkFaults.clear();
    for (const from of this.ids)
      for (const to of this.ids) if (from !== to) await this.#links?.setFault(from, to, {});
    for (const id of this.ids) if (this.#cluster.isRunning(id)) this.#cluster.resume(id);
    await this.start(...this.ids);
  }

  /** Adds a fault to links, and returns a function that removes it. */
  async #addLinkFault(pairs: readonly Pair[], linkFault: LinkFault): Promise<() => Promise<void>> {
    const change = async (
      alter: (linkFaults: readonly LinkFault[]) => readonly LinkFault[],
    ): Promise<void> => {
      for (const [from, to] of pairs) {
        const name = `${from} ${to}`;
        const linkFaults = [...alter(this.#linkFaults.get(name) ?? [])];
        this.#linkFaults.set(name, linkFaults);
        await this.#links?.setFault(from, to, Object.assign({}, ...linkFaults));
      }
    };
    await change((linkFaults) => [...linkFaults, linkFault]);
    return () => change((linkFaults) => linkFaults.filter((other) => other !== linkFault));
  }

  async #traffic(pairs: readonly Pair[]): Promise<LinkTraffic> {
    const sum = { bytes: 0, messages: 0, held: 0, lost: 0, doubled: 0, damaged: 0 };
    for (const [from, to] of pairs) {
      const traffic = await this.#links?.traffic(from, to);
      if (traffic === undefined) continue;
      for (const count of Object.keys(sum) as (keyof LinkTraffic)[]) sum[count] += traffic[count];
    }
    return sum;
  }

  /**
   * Whether a fault takes the majority away from the leader but leaves one to another node, so that a new leader must
   * be elected.
   */
  async #takesLeader({
    down = [],
    cut = [],
  }: {
    down?: readonly string[];
    cut?: readonly Pair[];
  }): Promise<boolean> {
    const leader = await this.#leader();
    if (leader === "") return false;
    const majority = Math.floor(this.ids.length / 2) + 1;
    const up = this.ids.filter((id) => this.#cluster.isRunning(id) && !down.includes(id));
    const areCut = new Set(cut.flatMap(([a, b]) => [`${a} ${b}`, `${b} ${a}`]));
    const reachable = (id: string): number => up.filter((other) => !areCut.has(`${id} ${other}`)).length;
    if (up.includes(leader) && reachable(leader) >= majority) return false;
    return up.some((id) => id !== leader && reachable(id) >= majority);
  }

  /** The current leader, or "" if no node claims to lead. */
  async #leader(): Promise<string> {
    const views = [...(await this.#cluster.views())].sort((a, b) => b.term - a.term);
    return views.find(({ role }) => role === "leader")?.id ?? "";
  }
}

/** Every link between the two groups, in both directions. */
export function between(some: readonly string[], others: readonly string[]): Pair[] {
  return some.flatMap((a) =>
    others.flatMap((b): Pair[] => [
      [a, b],
      [b, a],
    ]),
  );
}

/** Every link between these nodes, in both directions. */
export function among(ids: readonly string[]): Pair[] {
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to): Pair => [from, to]));
}

/** Whether a process is stopped. Only Linux reports this; other systems are trusted. */
function isStopped(pid: number | undefined): boolean {
  if (pid === undefined) return false;
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    return stat.slice(stat.lastIndexOf(")") + 2).startsWith("T");
  } catch {
    return process.platform !== "linux";
  }
}
