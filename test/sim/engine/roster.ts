/**
 * All nodes: the founders, those that joined, removed ones that still run, and those whose disk was wiped. There is one
 * process per id at a time.
 */

import type { Prng } from "../../../src/base/index.ts";
import {
  type Configuration,
  type Member,
  NO_CONFIGURATION,
  type NodeId,
  nodeId,
  type SnapshotMeta,
} from "../../../src/raft/index.ts";
import { initialMeta } from "../../raft/initial-meta.ts";
import type { CommittedLog } from "../checkers/committed-log.ts";
import { configurationsOf, hasQuorum, hasRemoved, names } from "../checkers/configurations.ts";
import type { Coverage } from "./coverage.ts";
import type { EventQueue } from "./event-queue.ts";
import type { SimNode } from "./sim-node.ts";

/** How often it looks for added and removed members, ms. */
const LOOK_MS = 25;

export interface RosterOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly log: () => CommittedLog;
  readonly coverage: Coverage;
  readonly build: (member: Member, base: SnapshotMeta) => SimNode;
  readonly note: (text: string) => void;
  /** When a removed node is switched off for good, ms; 0 for never. */
  readonly retireMs: number;
}

export class Roster {
  readonly #options: RosterOptions;
  /** The current node of each id. */
  readonly nodes: SimNode[] = [];
  /** New nodes that the cluster has not added yet. */
  readonly #fresh: Member[] = [];
  /** Nodes whose disk was wiped, as they were before. */
  readonly #lost: Map<string, SimNode> = new Map();
  /** Removed nodes that were handled. */
  readonly #gone: Set<SimNode> = new Set();
  /** Removed nodes that are switched off for good. */
  readonly #retired: Set<SimNode> = new Set();
  #drawn = 0;
  #calm = false;
  #keeping = false;

  constructor(options: RosterOptions) {
    this.#options = options;
  }

  /** The members of a new cluster. */
  found(size: number, version: number): Configuration {
    const members = Array.from({ length: size }, () => this.#draw(this.#options.prng));
    const voters = members.map(({ id }) => id);
    return { voters, outgoing: [], learners: [], members, removed: [], version };
  }

  form(configuration: Configuration): void {
    const base = initialMeta(configuration);
    for (const member of configuration.members) this.nodes.push(this.#options.build(member, base));
  }

  /** Starts added nodes and switches off removed ones from now on. */
  start(): void {
    this.#options.queue.after(LOOK_MS, () => {
      this.#look();
      this.start();
    });
  }

  calm(): void {
    this.#calm = true;
  }

  /** Stops switching nodes off, because a majority is needed. */
  keep(): void {
    this.#keeping = true;
  }

  fresh(prng: Prng): Member {
    const member = this.#draw(prng);
    this.#fresh.push(member);
    return member;
  }

  /** Nodes whose disk was wiped, as they were before. */
  get lost(): Iterable<SimNode> {
    return this.#lost.values();
  }

  node(id: NodeId): SimNode | undefined {
    return this.nodes.find((node) => node.id === id);
  }

  /** Running members of the committed configuration. */
  get members(): readonly SimNode[] {
    const { configuration } = this.#options.log().configuration;
    return this.nodes.filter((node) => names(configuration, node));
  }

  isRemoved(node: SimNode): boolean {
    return hasRemoved(this.#options.log().configuration.configuration, node);
  }

  isRetired(node: SimNode): boolean {
    return this.#retired.has(node);
  }

  isLost({ incarnation }: Pick<Member, "incarnation">): boolean {
    return this.#lost.has(incarnation);
  }

  /** Members whose disk is gone and that were not replaced yet. */
  get lostMembers(): readonly Member[] {
    return this.#options.log().configuration.configuration.members.filter((member) => this.isLost(member));
  }

  /** Whether without `node`, every configuration that may be in force has a quorum with intact disks. */
  survives(node?: SimNode): boolean {
    return this.inPlay.every((one) => this.hasWholeQuorum(one, node));
  }

  /** The committed configuration, and all later ones in any log. */
  get inPlay(): readonly Configuration[] {
    const { index, configuration } = this.#options.log().configuration;
    const inPlay = [configuration];
    for (const { disk } of this.nodes) {
      for (const one of configurationsOf(disk.latest)) if (one.index > index) inPlay.push(one.configuration);
    }
    return inPlay;
  }

  hasWholeQuorum(configuration: Configuration, without?: SimNode): boolean {
    const damaged = this.nodes.filter(({ disk }) => disk.hasDamage).map(({ incarnation }) => incarnation);
    const isWhole = ({ incarnation }: Member): boolean =>
      !this.#lost.has(incarnation) && !damaged.includes(incarnation) && incarnation !== without?.incarnation;
    return hasQuorum(configuration, isWhole);
  }

  /** Wipes the disk of `node`. Another node with the same id takes its place. */
  wipe(node: SimNode, prng: Prng): SimNode {
    const { build } = this.#options;
    if (node.isUp) node.crash(prng);
    this.#lost.set(node.incarnation, node);
    const empty = build(drawMember(node.id, prng), initialMeta(NO_CONFIGURATION));
    this.nodes[this.nodes.indexOf(node)] = empty;
    return empty;
  }

  #draw(prng: Prng): Member {
    return drawMember(nodeId(`n${++this.#drawn}`), prng);
  }

  #look(): void {
    const { log, prng, build, note } = this.#options;
    const { configuration } = log().configuration;
    for (const [at, member] of this.#fresh.entries()) {
      if (!names(configuration, member) || (!this.#calm && prng.chance(0.3))) continue;
      this.#fresh.splice(at, 1);
      note(`${member.id} joins`);
      const node = build(member, initialMeta(NO_CONFIGURATION));
      this.nodes.push(node);
      node.start();
      break;
    }
    for (const node of this.nodes) {
      if (this.#gone.has(node) || !this.isRemoved(node)) continue;
      this.#gone.add(node);
      this.#retire(node);
      if (!this.#calm && prng.chance(0.5)) this.#leave(node);
    }
  }

  /** Switches removed nodes off after a while. Otherwise long runs would mostly simulate old nodes. */
  #retire(node: SimNode): void {
    const { queue, prng, note, retireMs } = this.#options;
    if (retireMs === 0) return;
    queue.after(retireMs, () => {
      if (this.#keeping) return;
      this.#retired.add(node);
      if (!node.isUp) return;
      note(`${node.id}, which was removed, is switched off for good`);
      node.crash(prng);
    });
  }

  /** Restarts a removed node with its old disk. */
  #leave(node: SimNode): void {
    const { queue, prng, note } = this.#options;
    if (!node.isUp) return;
    note(`${node.id}, which was removed, is switched off`);
    node.crash(prng);
    queue.after(prng.real() * 2_000, () => {
      if (node.isUp || this.isLost(node) || this.isRetired(node)) return;
      note(`${node.id}, which was removed, comes back`);
      node.start();
    });
  }
}

function drawMember(id: NodeId, prng: Prng): Member {
  const incarnation = prng.next().toString(16).padStart(32, "0");
  return { id, incarnation, peer: `${id}:1`, api: `http://${id}` };
}
