/**
 * The nodes that `raftally cluster` runs. Each node has a position in the member list, and each position has fixed
 * addresses. A replacement node inherits the position and its addresses.
 */

import { join } from "node:path";
import { MIB } from "../../base/index.ts";
import { operatorToken } from "../../node/access/index.ts";
import { LOST_ADVICE, type MemberAddress } from "../../node/index.ts";
import {
  type ClusterPlan,
  containerMemory,
  formatMembers,
  formatRate,
  type JoiningNode,
  type ServeValues,
  savePlan,
} from "../shared/index.ts";
import { ChildNode } from "./child-node.ts";

export interface LocalNode {
  readonly member: MemberAddress;
  readonly child: ChildNode;
  /** The id of the node that this one is replacing. */
  readonly replaces: string | undefined;
  readonly progress: string | undefined;
}

interface LocalNodesOptions {
  readonly plan: ClusterPlan;
  readonly values: Pick<
    ServeValues,
    "data" | "anonymousFrom" | "writes" | "badges" | "allowOrigin" | "rateLimit"
  >;
  readonly print: (line: string) => void;
  /** Returns advice on how to replace node `id` after it has lost its data, as a clause for an error message. */
  readonly lostAdvice: (id: string) => string;
  /** The value of `--dial` for the node at a position in the member list. */
  readonly detours?: (position: number) => string | undefined;
  readonly env?: Readonly<Record<string, string>>;
}

export class LocalNodes {
  readonly #options: LocalNodesOptions;
  readonly #listeners: Set<() => void> = new Set();
  #plan: ClusterPlan;
  #nodes: readonly LocalNode[];
  readonly #allGone: PromiseWithResolvers<void> = Promise.withResolvers();
  /** Resolves when no node is left that runs or will be restarted. */
  readonly allGone: Promise<void> = this.#allGone.promise;

  constructor(options: LocalNodesOptions) {
    this.#options = options;
    this.#plan = options.plan;
    this.#nodes = options.plan.members.map((member, position) => this.#make(member, position));
  }

  /** The cluster's settings, as they are in `cluster.json` or will be saved there. */
  get plan(): ClusterPlan {
    return this.#plan;
  }

  get token(): string {
    return operatorToken(this.#plan.secret);
  }

  /** The nodes, in the order of the member list. */
  get all(): readonly LocalNode[] {
    return this.#nodes;
  }

  get urls(): readonly string[] {
    return this.#nodes.map(({ member }) => member.api);
  }

  /** Replaces the general advice about lost data with advice for a local cluster. */
  explain(id: string, sentence: string): string {
    return sentence.replace(LOST_ADVICE, () => this.#options.lostAdvice(id));
  }

  find(id: string): { readonly position: number; readonly node: LocalNode } | undefined {
    const position = this.#nodes.findIndex(({ member }) => member.id === id);
    const node = this.#nodes[position];
    return node === undefined ? undefined : { position, node };
  }

  /** Calls `listener` when any node changes. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Records in cluster.json that every node has responded. From now on, an empty data directory means lost data.
   * @throws {StartRefusal} if the file cannot be written.
   */
  markBootstrapped(): void {
    if (this.#plan.founding) this.#save({ ...this.#plan, founding: false });
  }

  /**
   * Records in cluster.json that node `by` will replace node `old`.
   * @throws {StartRefusal} if the file cannot be written.
   */
  planReplacement(old: string, by: string): void {
    const { members, newcomers } = this.#plan;
    this.#save({
      ...this.#plan,
      members: members.map((member) => (member.id === old ? { ...member, id: by } : member)),
      newcomers: [...newcomers, { id: by, replaces: old, done: false }],
    });
  }

  /**
   * Starts the replacement node that `planReplacement` recorded for this position in the member list.
   * @throws {StartRefusal} if the node's log file cannot be written.
   */
  admit(position: number): LocalNode {
    const member = this.#plan.members[position];
    if (member === undefined) throw new RangeError(`there is no place ${position}`);
    const node = this.#make(member, position);
    this.#nodes = this.#nodes.with(position, node);
    node.child.start();
    return node;
  }

  reportProgress(id: string, progress: string): void {
    this.#update(id, { progress });
  }

  /**
   * Records in cluster.json that node `id` has finished replacing the old node.
   * @throws {StartRefusal} if the file cannot be written.
   */
  settled(id: string): void {
    const newcomers = this.#plan.newcomers.map((each): JoiningNode => {
      return each.id === id ? { ...each, done: true } : each;
    });
    this.#save({ ...this.#plan, newcomers });
    this.#update(id, { replaces: undefined, progress: undefined });
  }

  #update(id: string, changes: Partial<LocalNode>): void {
    this.#nodes = this.#nodes.map((node) => (node.member.id === id ? { ...node, ...changes } : node));
    this.#changed();
  }

  #save(plan: ClusterPlan): void {
    savePlan(this.#options.values.data, plan);
    this.#plan = plan;
  }

  #changed(): void {
    for (const listener of [...this.#listeners]) listener();
    if (this.#nodes.every(({ child }) => child.hasGivenUp)) this.#allGone.resolve();
  }

  #make(member: MemberAddress, position: number): LocalNode {
    const { values, print, env, detours } = this.#options;
    const { data, anonymousFrom = "loopback", writes, badges, allowOrigin, rateLimit } = values;
    const { id, peer, api } = member;
    const { clusterId, secret, founding, newcomers, members } = this.#plan;
    const newcomer = newcomers.find((each) => each.id === id);
    const dial = detours?.(position);
    const child = new ChildNode({
      id,
      secret,
      logPath: join(data, `${id}.log`),
      print: (line) => print(this.explain(id, line)),
      // `firstArgs` are passed only until the node has responded once. After that, an empty data directory means lost
      // data, and the node must not bootstrap a new cluster.
      firstArgs: founding ? bootstrapArgs(members.length) : [],
      args: [
        ...["--id", id, "--cluster-id", clusterId],
        ...(newcomer === undefined ? ["--members", formatMembers(members)] : joiningArgs(member, members)),
        ...["--listen", new URL(api).host, "--listen-peer", peer, "--data", join(data, id)],
        ...(dial === undefined ? [] : ["--dial", dial]),
        ...["--anonymous-from", anonymousFrom],
        ...["--writes", writes],
        ...(badges ? ["--badges"] : []),
        ...(allowOrigin === undefined ? [] : ["--allow-origin", allowOrigin.join(",")]),
        ...(rateLimit === undefined ? [] : ["--rate-limit", formatRate(rateLimit)]),
        ...memoryArgs(this.#options.plan.members.length),
        // After Ctrl-C, `raftally cluster` kills any node that is still running after 2.2 s (`KILL_AFTER_MS`), so
        // --stop-timeout must be shorter than that.
        ...["--stop-timeout", "2s", "--log-format", "text"],
      ],
      ...(env === undefined ? {} : { env }),
      onChange: () => this.#changed(),
    });
    const replaces = newcomer?.done === false ? newcomer.replaces : undefined;
    return { member, child, replaces, progress: undefined };
  }
}

/** The memory of `raftally cluster` itself. */
const LAUNCHER_BYTES = 96 * MIB;

/** The nodes share the memory limit of one container. */
export function memoryArgs(
  nodes: number,
  limitBytes: number | undefined = containerMemory(),
): readonly string[] {
  if (limitBytes === undefined) return [];
  return ["--memory-mb", `${Math.max(1, Math.floor((limitBytes - LAUNCHER_BYTES) / nodes / MIB))}`];
}

/** `--founding-wait 0s` skips the search for an older cluster with the same ID, which was just generated. */
function bootstrapArgs(size: number): readonly string[] {
  return ["--founding-wait", "0s", ...(size === 1 ? ["--new-cluster"] : [])];
}

/** The flags of a replacement node. It gets --join instead of --members, because it must never bootstrap a cluster. */
function joiningArgs({ id }: MemberAddress, members: readonly MemberAddress[]): readonly string[] {
  const others = members.filter((member) => member.id !== id).map(({ peer }) => peer);
  return ["--join", others.join(","), "--join-as", "learner"];
}
