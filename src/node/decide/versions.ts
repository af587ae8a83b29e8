/**
 * The version of the cluster: what its log may contain. The leader raises it with a configuration, once every member is
 * linked to it and speaks the next version. A member that is down counts as old until it returns or is removed.
 *
 * From then on the log goes only to members that speak it. Should one have been replaced by an older program in that very
 * moment, it hears of no leader and no candidate that has the new version in its log. If that stops a majority, the old
 * members elect a leader of their own, and its log replaces the new version, which was not committed.
 */

import { NEWEST_VERSION } from "../../base/index.ts";
import {
  type Configuration,
  type Message,
  type MessageKind,
  type NodeId,
  versionOf,
} from "../../raft/index.ts";

/** What a member sends because of its log. It answers everybody. */
const LOG_DEPENDENT_MESSAGES: ReadonlySet<MessageKind> = new Set([
  "append",
  "heartbeat",
  "requestPreVote",
  "requestVote",
  "timeoutNow",
]);

export class Versions {
  readonly #self: NodeId;
  /** Of each link of this node that is up. */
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

  /** The version to which the cluster can be raised now; undefined if there is none. */
  next(configuration: Configuration): number | undefined {
    if (versionOf(configuration) >= NEWEST_VERSION) return undefined;
    const spoken = configuration.members.map(({ id }) => this.#versionOfMember(id) ?? 0);
    const common = Math.min(NEWEST_VERSION, ...spoken);
    return common > versionOf(configuration) ? common : undefined;
  }

  /** Members that keep the cluster from the newest version, as this node sees it; undefined if it has that. */
  awaited(configuration: Configuration): readonly NodeId[] | undefined {
    if (versionOf(configuration) >= NEWEST_VERSION) return undefined;
    return configuration.members
      .map(({ id }) => id)
      .filter((id) => (this.#versionOfMember(id) ?? 0) < NEWEST_VERSION);
  }

  /** Whether `to` can take what is in a log that began with this configuration or holds it. */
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
