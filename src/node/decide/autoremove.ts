import { type Configuration, isVoter, type NodeId } from "../../raft/index.ts";
import type { LastContact } from "./last-contact.ts";
import type { NodeSettings } from "./settings.ts";

/**
 * Selects the silent members that a leader removes automatically, if `autoremoveMs` is set. Members are removed one at
 * a time, and at least `wantedVoters` voters remain. `judge` in membership-plan.ts ensures that the quorum is not lost.
 *
 * Silence is measured from this node's election at the earliest, because until then the member was talking to another
 * leader. A new member's silence is measured from when it was added, because the member needs time to start.
 */
export class Autoremove {
  readonly #limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">;
  readonly #lastContact: LastContact;
  /**
   * When this leader began to expect messages from each member, on the scale of `LastContact.nowMs`. Empty unless this
   * node is the leader.
   */
  #since: Map<NodeId, number> = new Map();

  constructor(limits: Pick<NodeSettings, "autoremoveMs" | "wantedVoters">, lastContact: LastContact) {
    this.#limits = limits;
    this.#lastContact = lastContact;
  }

  /**
   * Call this on every tick, after `LastContact.tick`.
   * @param configuration - undefined if this node is not the leader.
   */
  tick(configuration: Configuration | undefined): void {
    const now = this.#lastContact.nowMs;
    const members = configuration?.members ?? [];
    if (members.length === 0 && this.#since.size === 0) return;
    this.#since = new Map(members.map(({ id }) => [id, this.#since.get(id) ?? now]));
  }

  /** Returns the members that are due for removal, longest silence first. */
  due(
    configuration: Configuration,
    self: NodeId,
  ): readonly { readonly id: NodeId; readonly silentMs: number }[] {
    const { autoremoveMs, wantedVoters } = this.#limits;
    if (autoremoveMs === undefined) return [];
    const spare = configuration.voters.length > wantedVoters;
    return configuration.members
      .filter(({ id }) => id !== self && (spare || !isVoter(configuration, id)))
      .map(({ id }) => ({ id, silentMs: this.#silentMs(id) }))
      .filter(({ silentMs }) => silentMs >= autoremoveMs)
      .sort((a, b) => b.silentMs - a.silentMs);
  }

  #silentMs(id: NodeId): number {
    const now = this.#lastContact.nowMs;
    const since = this.#since.get(id) ?? now;
    return now - Math.max(since, this.#lastContact.lastContactMs(id) ?? since);
  }
}
