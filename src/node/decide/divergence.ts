/**
 * Compares the replicas' state digests, which are hashes of the state at a log index. A node whose digest differs from
 * that of a majority of voters stops serving. If no majority agrees, it is unknown which state is correct, and all
 * nodes raise an alarm.
 */

import { type Configuration, isQuorum, type NodeId } from "../../raft/index.ts";
import type { StateDigest } from "../../store/index.ts";

export class DivergenceCheck {
  readonly #watch: DigestWatch;
  #alarm: string | undefined;
  /** The nodes whose digests differed from this node's when the alarm was raised. */
  #differing: readonly NodeId[] = [];
  #diverged = false;
  #digests: StateDigest[] = [];

  constructor(self: NodeId) {
    this.#watch = new DigestWatch(self);
  }

  /** A sentence that describes how the replicas differ; undefined if no difference is known. */
  get alarm(): string | undefined {
    return this.#alarm;
  }

  get diverged(): boolean {
    return this.#diverged;
  }

  broadcast(digest: StateDigest): void {
    this.#digests.push(digest);
  }

  takeDigests(): readonly StateDigest[] {
    const digests = this.#digests;
    this.#digests = [];
    return digests;
  }

  /**
   * Records one node's digest and compares it with the others.
   * @returns the alarm if it is new, and whether this call found this node's state to be wrong.
   */
  compare(
    from: NodeId,
    digest: StateDigest,
    configuration: Configuration,
  ): { readonly alarm: string | undefined; readonly wrong: boolean } {
    const nothing = { alarm: undefined, wrong: false };
    const verdict = this.#watch.add(from, digest, configuration);
    // Clear the alarm once all nodes whose state differed from this node's have left the cluster.
    if (
      !this.#diverged &&
      !this.#differing.some((id) => configuration.members.some((member) => member.id === id))
    )
      this.#alarm = undefined;
    if (verdict.kind === "equal") return nothing;
    if (verdict.reply !== undefined) this.#digests.push(verdict.reply);
    if (this.#diverged) return nothing;
    const alarm = this.#alarm === verdict.text ? undefined : verdict.text;
    this.#alarm = verdict.text;
    this.#differing = verdict.others;
    this.#diverged = verdict.ownIsWrong;
    return { alarm, wrong: verdict.ownIsWrong };
  }
}

/**
 * Digests are kept for this many log indexes. A peer that lags further behind is compared once it reports a digest for
 * a more recent index.
 */
const KEPT = 32;

type DigestVerdict =
  | { readonly kind: "equal" }
  /** `ownIsWrong` is true if a majority agrees on a digest that differs from this node's. */
  | {
      readonly kind: "differ";
      readonly ownIsWrong: boolean;
      readonly others: readonly NodeId[];
      readonly text: string;
      /**
       * This node's digest, if it has to be sent again. A peer that was down during the first broadcast of the digest
       * would otherwise never learn that the two states differ.
       */
      readonly reply: StateDigest | undefined;
    };

export class DigestWatch {
  readonly #self: NodeId;
  readonly #seen: Map<number, Map<NodeId, number>> = new Map();

  constructor(self: NodeId) {
    this.#self = self;
  }

  add(from: NodeId, { index, digest }: StateDigest, configuration: Configuration): DigestVerdict {
    let at = this.#seen.get(index);
    if (at === undefined) {
      at = new Map();
      this.#seen.set(index, at);
      if (this.#seen.size > KEPT) this.#seen.delete(Math.min(...this.#seen.keys()));
    }
    const own = at.get(this.#self);
    // Reply only once per peer and index, or two differing nodes would reply to each other forever.
    const isNewDifference = own !== undefined && own !== digest && !at.has(from);
    at.set(from, digest);
    const verdict = this.#compare(index, at, configuration);
    if (verdict === undefined) return { kind: "equal" };
    return { kind: "differ", ...verdict, reply: isNewDifference ? { index, digest: own } : undefined };
  }

  /** Returns undefined if no difference is known at this index. */
  #compare(
    index: number,
    at: ReadonlyMap<NodeId, number>,
    configuration: Configuration,
  ): { readonly ownIsWrong: boolean; readonly others: readonly NodeId[]; readonly text: string } | undefined {
    const own = at.get(this.#self);
    const isMember = (id: NodeId): boolean => configuration.members.some((member) => member.id === id);
    const others = [...at].filter(([id, digest]) => digest !== own && isMember(id)).map(([id]) => id);
    if (own === undefined || others.length === 0) return undefined;
    const agreed = [...new Set(at.values())].find((digest) =>
      isQuorum(configuration, (id) => at.get(id) === digest),
    );
    const where = `at index ${index}`;
    if (agreed === own) {
      return {
        ownIsWrong: false,
        others,
        text: `The state of ${others.join(", ")} differs from the majority's ${where}.`,
      };
    }
    if (agreed !== undefined) {
      const text = `The state of this node, ${this.#self}, differs from the majority's ${where}; it no longer serves. Replace it.`;
      return { ownIsWrong: true, others, text };
    }
    const text = `The states of ${this.#self} and ${others.join(", ")} differ ${where}, and no majority agrees on one.`;
    return { ownIsWrong: false, others, text };
  }
}
