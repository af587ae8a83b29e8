/** Follows the events of all other members, for `GET /v1/cluster/events?node=*`. */

import type { NodeId, NodeService, TelemetryUpdate } from "../../node/service/index.ts";

/** The interval at which new members are added and broken feeds are restarted, in ms. */
const SYNC_MS = 250;

export interface MemberFeedOptions {
  readonly snapshotsMs: number | undefined;
  /** Whether the subscriber may see other members. It can change from false to true while the node starts. */
  readonly isAllowed: () => boolean;
}

interface Feed {
  /** The ID of the member's last event, after which a restarted feed resumes. */
  lastId: string | undefined;
  isOpen: boolean;
  stop: () => void;
}

/**
 * Calls `listener` with the updates of every other member. A member that is unreachable is left out until it can report.
 * @returns a function that unsubscribes.
 */
export function followOtherMembers(
  service: Pick<NodeService, "id" | "cluster" | "followMember">,
  { snapshotsMs, isAllowed }: MemberFeedOptions,
  listener: (update: TelemetryUpdate) => void,
): () => void {
  const feeds = new Map<NodeId, Feed>();
  const open = (id: NodeId): void => {
    const feed: Feed = { lastId: feeds.get(id)?.lastId, isOpen: true, stop: () => undefined };
    feeds.get(id)?.stop();
    feeds.set(id, feed);
    feed.stop = service.followMember(id, { lastId: feed.lastId, snapshotsMs }, (update) => {
      if (update.kind === "failed") feed.isOpen = false;
      else listener(update);
      if (update.kind === "event" || update.kind === "resync") feed.lastId = update.id;
    });
  };
  const sync = (): void => {
    const members = isAllowed() ? service.cluster.view.configuration.members : [];
    for (const [id, { stop }] of feeds) {
      if (members.some((member) => member.id === id)) continue;
      stop();
      feeds.delete(id);
    }
    for (const { id } of members) if (id !== service.id && feeds.get(id)?.isOpen !== true) open(id);
  };
  sync();
  const timer = setInterval(sync, SYNC_MS).unref();
  return () => {
    clearInterval(timer);
    for (const { stop } of feeds.values()) stop();
  };
}
