/**
 * Manages the cluster version, which determines what the log may contain. The leader raises it with a configuration
 * entry once every member is linked to it and supports the next version. A member that is down blocks the upgrade until
 * it returns or is removed.
 *
 * After that, the log is sent only to members that support the new version. If a member is downgraded at just that
 * time, it gets no messages from any leader or candidate that has the new version in its log. If this affects a
 * majority, the old members elect their own leader, whose log overwrites the uncommitted version change.
 */

import { NEWEST_VERSION } from "../../base/index.ts";
import {
  type Configuration,
  type Message,
  type MessageKind,
  type NodeId,
  versionOf,
} from "../../raft/index.ts";

/** The messages that a node sends on the basis of its log. Responses are not listed, and go to peers of any version. */
const LOG_DEPENDENT_MESSAGES: ReadonlySet<MessageKind> = new Set([
  "append",
  "heartbeat",
  "requestPreVote",
  "requestVote",
  "timeoutNow",
]);

export class Versions {
  readonly #self: NodeId;
  /** The protocol version of each link that is up. */
  readonly #links: Map<NodeId, number> = new Map();

  constructor(self: NodeId) {
    this.#self = self;
  }

  linked(peer: NodeId, version: number): void {
    this.#links.set(peer, version);
  }

  unlinked(peer: NodeId): void {
    this.#links.delete(peer);
  }

  /** Returns the version that the cluster can be raised to now, or undefined if there is none. */
  next(configuration: Configuration): number | undefined {
    if (versionOf(configuration) >= NEWEST_VERSION) return undefined;
    const spoken = configuration.members.map(({ id }) => this.#versionOfMember(id) ?? 0);
    const common = Math.min(NEWEST_VERSION, ...spoken);
    return common > versionOf(configuration) ? common : undefined;
  }

  /**
   * Returns the members that block the upgrade to the newest version, as far as this node knows. Returns undefined if
   * the cluster already has that version.
   */
  awaited(configuration: Configuration): readonly NodeId[] | undefined {
    if (versionOf(configuration) >= NEWEST_VERSION) return undefined;
    return configuration.members
      .map(({ id }) => id)
      .filter((id) => (this.#versionOfMember(id) ?? 0) < NEWEST_VERSION);
  }

  /** Whether the peer `to` can read a log or snapshot with this configuration's version. True if there is no link. */
  understands(to: NodeId, configuration: Configuration): boolean {
    const spoken = this.#links.get(to);
    return spoken === undefined || spoken >= versionOf(configuration);
  }

  maySend({ kind, to }: Message, configuration: Configuration): boolean {
    return !LOG_DEPENDENT_MESSAGES.has(kind) || this.understands(to, configuration);
  }

  #versionOfMember(id: NodeId): number | undefined {
    return id === this.#self ? NEWEST_VERSION : this.#links.get(id);
  }
}
