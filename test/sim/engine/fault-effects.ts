/** What each kind of fault does to nodes, disks, links and clocks. nemesis.ts says when. */

import type { Prng } from "../../../src/base/index.ts";
import type { Configuration, Message, NodeId } from "../../../src/raft/index.ts";
import type { Operator } from "../workloads/operator.ts";
import type { Announcer } from "./announcer.ts";
import type { Courier } from "./courier.ts";
import type { Counted, Coverage } from "./coverage.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Fault, Faults } from "./faults.ts";
import type { Links } from "./links.ts";
import type { Network } from "./network.ts";
import type { Profile } from "./profile.ts";
import type { RequestConnections } from "./request-connections.ts";
import type { Roster } from "./roster.ts";
import type { SimNode } from "./sim-node.ts";
import type { Trouble } from "./sim-writer.ts";
import type { Standing } from "./standing.ts";

/** Everything that a fault may touch. */
export interface Hurt {
  readonly faults: Faults;
  readonly queue: EventQueue;
  readonly profile: Profile;
  readonly network: Network;
  readonly links: Links;
  readonly courier: Courier;
  readonly connections: RequestConnections;
  readonly coverage: Coverage;
  readonly standing: Standing;
  readonly roster: Roster;
  readonly operator: Operator;
  readonly announcer: Announcer;
  /** Nodes with a damaged disk, and the fault that caused it. */
  readonly rotten: Map<SimNode, Fault>;
  /** Makes clients send many writes to one node. */
  readonly burst: (node: SimNode, fault: Fault) => void;
  /** Whether all faults have ended for good. Later consequences are cancelled. */
  readonly isOver: () => boolean;
  /** The process dies during a later turn with effects: 0 for the next one, 1 for the one after it. */
  readonly doom: (node: SimNode, fault: Fault, after: number) => void;
}

/** The leader with this probability, otherwise any node. */
function leaderOrAny({ standing, roster }: Hurt, { prng }: Fault, chanceOfLeader: number): SimNode {
  const { leader } = standing;
  return leader !== undefined && prng.chance(chanceOfLeader) ? leader : prng.pick(roster.nodes);
}

/** Restarts a node, often so soon that answers to the earlier process are still in flight. */
export function restartLater(hurt: Hurt, fault: Fault, node: SimNode): void {
  const { queue, roster } = hurt;
  const { prng, note } = fault;
  const downMs = prng.chance(0.5) ? 1 + 5 * prng.real() : 5 - Math.log(1 - prng.real()) * 200;
  queue.after(downMs, () => {
    if (node.isUp || roster.isLost(node) || roster.isRetired(node)) return;
    note(`${node.id} starts again`);
    node.start();
    makeLinks(hurt, fault, node);
  });
}

/** Sometimes the peers notice a broken link. */
export function breakLinks(hurt: Hurt, { prng }: Fault, to: NodeId): void {
  const { queue, coverage, roster } = hurt;
  for (const other of roster.nodes) {
    if (other.id === to || !prng.chance(0.5)) continue;
    queue.after(prng.real() * 20, () => {
      coverage.count("links that broke");
      other.feed({ kind: "unreachable", peer: to });
    });
  }
}

/** Reports links between a started process and some others, to one side or both. */
function makeLinks({ queue, coverage, roster, links }: Hurt, { prng }: Fault, node: SimNode): void {
  for (const other of roster.nodes) {
    if (other.id === node.id) continue;
    for (const [at, peer] of [
      [node, other.id],
      [other, node.id],
    ] as const) {
      if (!prng.chance(0.5)) continue;
      queue.after(prng.real() * 50, () => {
        coverage.count("links made");
        links.make(at, peer);
      });
    }
  }
}

/** Kills one process or all of them. Data that was not flushed may be lost. */
export function crashSome(hurt: Hurt, fault: Fault): void {
  const everybody = fault.prng.chance(0.1);
  if (everybody) hurt.coverage.count("crashes of everybody");
  for (const node of everybody ? hurt.roster.nodes : [leaderOrAny(hurt, fault, 0.5)])
    crash(hurt, fault, node);
}

function crash(hurt: Hurt, fault: Fault, node: SimNode): void {
  const { coverage } = hurt;
  if (!node.isUp) return;
  coverage.count("crashes");
  if (node.disk.isInstalling) coverage.count("crashes during an install");
  if (node.disk.hasUnsynced) coverage.count("crashes with unsynced writes");
  const { lost, older, remains } = node.crash(fault.prng);
  if (remains === "torn") coverage.count("crashes that tore a batch");
  if (lost) coverage.count("crashes that discarded unsynced writes");
  if (older) coverage.count("crashes that took the state back");
  fault.note(`${node.id} crashes${lost ? ", losing unsynced writes" : ""}`);
  breakLinks(hurt, fault, node.id);
  restartLater(hurt, fault, node);
}

/** Kills a process that has received a snapshot, before the core is told or during the installation. */
export function strikeInstall(hurt: Hurt, fault: Fault, node: SimNode): void {
  const { prng } = fault;
  const { profile, queue } = hurt;
  if (!prng.chance(profile.dieInstalling)) return;
  if (prng.chance(0.4)) return crash(hurt, fault, node);
  const { boot } = node;
  queue.after(prng.real() * (2 * profile.diskMs + profile.snapshotMs), () => {
    if (node.boot === boot && !hurt.isOver()) crash(hurt, fault, node);
  });
}

/** Kills a process between two effects of a later turn. */
export function doomSome(hurt: Hurt, fault: Fault): void {
  hurt.doom(leaderOrAny(hurt, fault, 0.4), fault, fault.prng.between(0, 12));
}

/** Pauses a process. Its events wait. */
export function pauseSome(hurt: Hurt, fault: Fault): void {
  const { queue, coverage } = hurt;
  const { prng, note } = fault;
  const node = leaderOrAny(hurt, fault, 0.6);
  if (!node.isUp || node.isPaused) return;
  coverage.count("pauses");
  note(`${node.id} is paused`);
  node.pause();
  const { boot } = node;
  queue.after(prng.real() * 1_200, () => {
    if (node.boot !== boot) return;
    note(`${node.id} goes on`);
    node.resume();
  });
}

/** Stops a process as by SIGTERM. */
export function stopSome(hurt: Hurt, fault: Fault): void {
  const { coverage } = hurt;
  const { prng, note } = fault;
  const node = leaderOrAny(hurt, fault, 0.7);
  if (!node.isUp || node.isPaused || node.reducer?.stopping === true) return;
  coverage.count("graceful stops");
  note(`${node.id} is asked to stop`);
  node.stop(prng.pick([20, 300, 1_500]), prng, (drained) => {
    if (drained) coverage.count("graceful stops that drained");
    note(`${node.id} has stopped`);
    if (hurt.isOver()) node.start();
    else restartLater(hurt, fault, node);
  });
}

/** Asks the leader to hand over. */
export function transfer({ standing, roster, coverage }: Hurt, { prng, note }: Fault): void {
  const { leader } = standing;
  if (leader === undefined) return;
  coverage.count("transfers asked for");
  note(`${leader.id} is to hand over`);
  if (prng.chance(0.5)) return leader.feed({ kind: "transfer" });
  const to = prng.chance(0.5) ? undefined : prng.pick(roster.nodes).id;
  leader.request(
    (id) => ({ kind: "transfer", id, to }),
    () => coverage.count("transfers answered"),
  );
}

/** Makes a disk slow, stalled, full, or fail at the next flush. */
export function troubleSome(hurt: Hurt, fault: Fault): void {
  const { queue } = hurt;
  const { prng, note } = fault;
  const node = leaderOrAny(hurt, fault, 0.6);
  if (!node.isUp || node.trouble !== undefined) return;
  const kind = prng.pick<Trouble["kind"]>(["slow", "hangs", "fails", "full"]);
  const ms = (kind === "hangs" ? 1_000 : 200) + prng.real() * (kind === "hangs" ? 4_000 : 2_000);
  note(`the disk of ${node.id} ${WORDS[kind]} for ${Math.round(ms)} ms`);
  node.suffer({ kind, fault, until: queue.now + ms });
  if (kind !== "hangs" || prng.chance(0.5)) return;
  // The operator kills the process.
  const { boot } = node;
  queue.after(prng.real() * ms, () => {
    if (node.boot === boot && !hurt.isOver()) crash(hurt, fault, node);
  });
}

const WORDS: Readonly<Record<Trouble["kind"], string>> = {
  slow: "is slow",
  hangs: "hangs",
  fails: "fails a flush, if there is one",
  full: "is full",
};

/** Whether the disk of `node` may be lost: a quorum with intact disks must remain. */
function mayLose({ roster, operator, announcer, profile }: Hurt, node: SimNode): boolean {
  // A learner that announces itself may be promoted after its disk was wiped, and automatic removal does not ask
  // whether a quorum remains.
  if (announcer.mayBePromoted(node) || profile.node.autoremoveMs !== undefined) return false;
  return !operator.isAsking && roster.lostMembers.length === 0 && roster.survives(node);
}

/**
 * Wipes a disk, if every configuration that may come into force keeps a quorum with intact disks. Open requests may
 * still change the configuration.
 */
export function wipeSome(hurt: Hurt, fault: Fault): void {
  const node = leaderOrAny(hurt, fault, 0.3);
  if (!mayLose(hurt, node)) return;
  hurt.coverage.count("disks wiped");
  wipe(hurt, fault, node);
}

function wipe({ roster, queue }: Hurt, { prng, note }: Fault, node: SimNode): void {
  note(`the disk of ${node.id} is wiped`);
  const empty = roster.wipe(node, prng);
  queue.after(prng.real() * 300, () => {
    if (!empty.isUp && !roster.isLost(empty)) empty.start();
  });
}

/**
 * Flips a bit in the log, a snapshot or a manifest of a stopped process. Only one disk is damaged at a time, so that a
 * majority still has every entry.
 */
export function rotSome(hurt: Hurt, fault: Fault): void {
  const node = leaderOrAny(hurt, fault, 0.5);
  if (!mayRot(hurt, node)) return;
  if (node.isUp) crash(hurt, fault, node);
  rotted(hurt, fault, { node, where: node.disk.rot(fault.prng) });
}

/** Flips a bit in the latest snapshot of a running process. Only a reader notices. */
export function rotSnapshot(hurt: Hurt, fault: Fault, node: SimNode): void {
  const where = mayRot(hurt, node) ? node.disk.rotSnapshot() : undefined;
  if (where !== undefined) rotted(hurt, fault, { node, where });
}

function mayRot(hurt: Hurt, node: SimNode): boolean {
  return mayLose(hurt, node) && !hurt.roster.nodes.some(({ disk }) => disk.hasDamage);
}

function rotted(
  { coverage, rotten }: Hurt,
  fault: Fault,
  { node, where }: { readonly node: SimNode; readonly where: string },
): void {
  coverage.count("bits that rotted");
  fault.note(`on the disk of ${node.id} a bit changes: ${where}`);
  rotten.set(node, fault);
}

/** A process has refused to start. The operator wipes its disk, and the cluster continues without it. */
export function refused(hurt: Hurt, fault: Fault, node: SimNode): void {
  const { roster, queue, coverage } = hurt;
  coverage.count("damaged disks refused");
  const wipeOnce = (): void => {
    if (!roster.isLost(node)) wipe(hurt, fault, node);
  };
  if (hurt.isOver()) wipeOnce();
  else queue.after(fault.prng.real() * 500, wipeOnce);
}

/** Partitions the network, or heals it. */
export function partition(hurt: Hurt, fault: Fault): void {
  const { queue, network, coverage, standing, roster } = hurt;
  const { prng, note } = fault;
  if (prng.chance(0.3)) {
    note("the network heals");
    return network.heal();
  }
  coverage.count("partitions");
  const { leader } = standing;
  const cut = new Set(roster.nodes.filter(() => prng.chance(0.5)).map((node) => node.id));
  if (leader !== undefined && prng.chance(0.6)) {
    cut.clear();
    cut.add(leader.id);
    const status = leader.reducer?.status();
    if (status !== undefined && status.last > status.committed && roster.nodes.length > 1) {
      coverage.count("leaders cut off with unreplicated entries");
    }
    // Its new entries become a long suffix that no other node has.
    if (prng.chance(0.6)) hurt.burst(leader, fault);
    if (prng.chance(0.4)) queue.after(prng.real() * 40, () => hurt.operator.meddle(leader, fault));
  }
  const ids = roster.nodes.map(({ id }) => id);
  const { counted, words, isCut } = shapeOf(prng, cut, ids);
  coverage.count(counted);
  note(words);
  for (const from of ids) {
    for (const to of ids) if (from !== to && isCut(from, to)) network.cut(from, to);
    if (cut.has(from) && prng.chance(0.2)) breakLinks(hurt, fault, from);
  }
}

function shapeOf(prng: Prng, side: ReadonlySet<NodeId>, ids: readonly NodeId[]): Partition {
  const dice = prng.real();
  if (dice < 0.45) return split(side);
  return dice < 0.7 ? oneWay(side, prng.chance(0.5)) : crooked(prng, ids);
}

/** Clogs all links of one node, or any links, for a while. Then their messages arrive link by link, in any order. */
export function clogSome(hurt: Hurt, fault: Fault): void {
  const { queue, network, roster, coverage } = hurt;
  const { prng, note } = fault;
  const ids = roster.nodes.map(({ id }) => id);
  const { id: struck } = leaderOrAny(hurt, fault, 0.5);
  const isAnywhere = prng.chance(0.5);
  const links = ids.flatMap((from) => ids.map((to) => [from, to] as const));
  const clogged = links.filter(([from, to]) =>
    isAnywhere ? prng.chance(0.3) : from === struck || to === struck,
  );
  note(isAnywhere ? `${clogged.length} links are clogged` : `all links of ${struck} are clogged`);
  const untilMs = prng.pick([30, 300, 2_000]) * prng.real();
  for (const [from, to] of clogged) {
    network.clog(from, to);
    queue.after(untilMs + prng.real() * 50, () => {
      if (network.unclog(from, to) > 0) coverage.count("clogged links that came free with messages");
    });
  }
}

/** Cuts off a leader with open writes until there is about to be a new one. */
export function churn(hurt: Hurt, fault: Fault): void {
  const { queue, network, profile, standing, roster } = hurt;
  const { prng, note } = fault;
  const { leader } = standing;
  if (leader === undefined) return;
  note(`${leader.id} is cut off with work in its hands`);
  const hears = prng.chance(0.3);
  for (const { id } of roster.nodes) {
    if (id === leader.id) continue;
    network.cut(leader.id, id);
    if (!hears) network.cut(id, leader.id);
  }
  hurt.burst(leader, fault);
  // Also request a membership change from it.
  queue.after(prng.real() * 40, () => hurt.operator.meddle(leader, fault));
  queue.after((1 + 3 * prng.real()) * profile.raft.electionTicks * profile.tickMs, () => {
    if (hurt.isOver()) return;
    note("the network heals");
    network.heal();
  });
}

/** Cuts off a node for several membership changes, so that it does not know the new leader when it is back. */
export function sendAway(hurt: Hurt, fault: Fault): void {
  const { queue, network, coverage } = hurt;
  const { prng, note } = fault;
  const { id } = leaderOrAny(hurt, fault, 0.2);
  coverage.count("long absences");
  note(`${id} is away`);
  network.leave(id);
  queue.after(500 + prng.real() * 3_000, () => {
    if (hurt.isOver()) return;
    note(`${id} is back`);
    network.comeBack(id);
  });
}

/**
 * Sometimes delays the order to take over, until its receiver has missed later writes. Returns whether it does.
 */
export function delayHandover(hurt: Hurt, fault: Fault, { from, to }: Message, arrive: () => void): boolean {
  const { queue, network, profile, coverage } = hurt;
  const { prng, note } = fault;
  if (!prng.chance(0.3)) return false;
  coverage.count("orders to take over that came late");
  note(`the order to ${to} to take over is late, and it hears nothing more of ${from}`);
  network.cut(from, to);
  queue.after((0.5 + 2 * prng.real()) * profile.raft.electionTicks * profile.tickMs, () => {
    network.mend(from, to);
    arrive();
  });
  return true;
}

/** Hits a leader that has just appended a configuration: it dies, is cut off, or loses the links to one half. */
export function interrupt(hurt: Hurt, fault: Fault, node: SimNode, configuration: Configuration): void {
  const { prng, note } = fault;
  if (!prng.chance(hurt.profile.interrupt)) return;
  if (prng.chance(0.2)) hurt.doom(node, fault, 0);
  const delayMs = prng.real() * prng.pick([1, 5, 30]);
  hurt.queue.after(delayMs, () => {
    if (hurt.isOver()) return;
    const dice = prng.real();
    if (dice < 0.4) return crash(hurt, fault, node);
    const { voters, outgoing } = configuration;
    const halves = dice < 0.6 ? [[node.id], [...voters, ...outgoing]] : [voters, outgoing];
    const [one = [], other = []] = halves;
    note(`cut off in the middle of a change: ${one.join(" ")}`);
    for (const from of one) {
      for (const to of other) {
        if (one.includes(to)) continue;
        hurt.network.cut(from, to);
        if (prng.chance(0.7)) hurt.network.cut(to, from);
      }
    }
  });
}

interface Partition {
  readonly counted: Counted;
  readonly words: string;
  readonly isCut: (from: NodeId, to: NodeId) => boolean;
}

/** A partition into two sides. @param side the nodes of one side. */
function split(side: ReadonlySet<NodeId>): Partition {
  return {
    counted: "partitions in two",
    words: `cut off: ${[...side].join(" ")}`,
    isCut: (from, to) => side.has(from) !== side.has(to),
  };
}

/** The same, but only in one direction. */
function oneWay(side: ReadonlySet<NodeId>, isHeard: boolean): Partition {
  return {
    counted: "partitions one way",
    words: `cut off one way, ${isHeard ? "hearing nobody" : "heard by nobody"}: ${[...side].join(" ")}`,
    isCut: (from, to) => side.has(from) !== side.has(to) && side.has(isHeard ? to : from),
  };
}

/** A partition that does not have two separate sides. */
function crooked(prng: Prng, ids: readonly NodeId[]): Partition {
  const order = [...ids].sort(() => prng.real() - 0.5);
  const place = new Map(order.map((id, at) => [id, at]));
  const at = (id: NodeId): number => place.get(id) ?? 0;
  const dice = prng.real();
  if (dice < 0.35) return bridge(order, at);
  if (dice < 0.65) return ring(order, at);
  const chance = prng.pick([0.2, 0.35, 0.6]);
  const cut = new Set(
    ids.flatMap((from) => ids.filter(() => prng.chance(chance)).map((to) => `${from} ${to}`)),
  );
  return {
    counted: "partitions of random links",
    words: `links cut: ${[...cut].join(", ")}`,
    isCut: (from, to) => cut.has(`${from} ${to}`),
  };
}

/** Two sides with one node in common. */
function bridge(order: readonly NodeId[], at: (id: NodeId) => number): Partition {
  const middle = Math.floor(order.length / 2);
  return {
    counted: "partitions with a bridge",
    words: `only ${order[middle]} hears both sides of ${order.join(" ")}`,
    isCut: (from, to) => (at(from) - middle) * (at(to) - middle) < 0,
  };
}

/** Each node reaches a majority, but no two the same one. */
function ring(order: readonly NodeId[], at: (id: NodeId) => number): Partition {
  const { length } = order;
  const reach = Math.max(1, Math.floor(length / 4));
  return {
    counted: "partitions as a ring",
    words: `each hears only its neighbours in the ring ${order.join(" ")}`,
    isCut: (from, to) => {
      const distance = Math.abs(at(from) - at(to));
      return Math.min(distance, length - distance) > reach;
    },
  };
}

const WRONG_MS = [3_600_000, 86_400_000] as const;

/** Stops the clock of a node for a while, and its timers. It still receives messages. */
export function freezeSome(hurt: Hurt, fault: Fault): void {
  const { prng, note } = fault;
  const node = leaderOrAny(hurt, fault, 0.6);
  if (!node.isUp || node.clock.isFrozen) return;
  const ms = prng.pick([100, 1_000, 3_000]) * prng.real();
  hurt.coverage.count("clocks that stood still");
  if (hurt.standing.leads(node)) hurt.coverage.count("leaders whose clock stood still");
  note(`the clock of ${node.id} stands still for ${Math.round(ms)} ms`);
  node.clock.freeze(ms);
}

/** Moves the wall clock of a node by up to an hour, or up to a day. */
export function setSome({ roster, coverage }: Hurt, { prng, note }: Fault): void {
  const node = prng.pick(roster.nodes);
  const byMs = Math.round((2 * prng.real() - 1) * prng.pick(WRONG_MS));
  coverage.count("wall clocks set");
  note(`the wall clock of ${node.id} is set by ${byMs} ms`);
  node.clock.set(byMs);
}
