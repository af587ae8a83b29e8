/** Keeps a watch on counters open through elections and failures, moving it to a node that has current data. */

import { sleep } from "../../client/doctor/index.ts";
import type { RaftallyClient, Refused, WatchEvent, WatchOptions } from "../../client/index.ts";
import { type ClusterView, hasWorkingUrl, soleRelay } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import { onHiddenChange } from "../visibility.ts";
import { isDenied } from "./access.ts";
import type { Preference, Writer } from "./writer.ts";

/** `live` while the watch is served by a node with current data, otherwise `waiting`. */
export type WatchState = "live" | "waiting";

export interface WatchListener {
  event(event: WatchEvent): void;
  state(state: WatchState): void;
  /**
   * Called when the token does not permit this watch. The watch resumes after the user signs in with another token.
   */
  denied(error: Refused): void;
}

/** The delay before a failed watch is reopened, ms. */
const RETRY_MS = 400;
/** The watch switches to another node when its node has been unusable for this many ms. */
const SWITCH_NODE_MS = 400;

export interface WatchContext {
  readonly store: ClusterStore;
  readonly writer: Writer;
  /** The kind of node to watch. The leader sends changes slightly sooner than a follower. */
  readonly prefer: Preference;
}

/**
 * Watches a key or a prefix until the returned function is called. The watch switches to another node if its node is
 * silent or partitioned, because the connection to such a node may stay open without delivering data. With `prefer:
 * "leader"`, it also switches when its node loses the leadership.
 */
export function keepWatching(
  { store, writer, prefer }: WatchContext,
  target: Pick<WatchOptions, "key" | "prefix">,
  listener: WatchListener,
): () => void {
  const stopped = new AbortController();
  let current = new AbortController();
  let nodeUrl: string | undefined;
  /**
   * The client that the current watch uses. It may lack nodes that the page discovered after the client was created.
   */
  let client: RaftallyClient | undefined;
  /** Whether the watch has caught up with the node at `nodeUrl`. */
  let upToDate = false;
  let reportedState: WatchState | undefined;
  let unusableSinceMs: number | undefined;
  let wake: () => void = () => undefined;
  let isHidden = false;
  let suspects = "";
  const reportState = (): void => {
    const live = nodeUrl !== undefined && upToDate && isUsable(store.get(), nodeUrl, prefer);
    const state = live ? "live" : "waiting";
    if (state !== reportedState) listener.state(state);
    reportedState = state;
  };
  const subscriptions = [
    store.subscribe((view) => {
      reportState();
      const stays =
        nodeUrl === undefined
          ? client === undefined || client === writer.client(prefer)
          : isUsable(view, nodeUrl, prefer) || !hasUsableNode(view, prefer);
      const isFine = stays && suspects === suspectedNodes(view);
      unusableSinceMs = isFine ? undefined : (unusableSinceMs ?? view.nowMs);
      if (unusableSinceMs === undefined || view.nowMs - unusableSinceMs < SWITCH_NODE_MS) return;
      unusableSinceMs = undefined;
      current.abort();
    }),
    onHiddenChange((hidden) => {
      isHidden = hidden;
      if (hidden) current.abort();
      else wake();
    }),
  ];
  const run = async (): Promise<void> => {
    let after: number | undefined;
    while (!stopped.signal.aborted) {
      current = new AbortController();
      nodeUrl = undefined;
      upToDate = false;
      const signal = AbortSignal.any([stopped.signal, current.signal]);
      try {
        client = writer.client(prefer);
        suspects = suspectedNodes(store.get());
        if (suspects !== "") after = undefined;
        const events = client.watch({
          ...target,
          ...startOptions(after, suspects),
          signal,
          onConnection: (connection) => {
            nodeUrl = connection.kind === "connected" ? connection.url : undefined;
            // A resumed watch gets no event until something changes, so it counts as caught up once it is connected.
            upToDate = nodeUrl !== undefined && after !== undefined;
            reportState();
          },
        });
        for await (const event of events) {
          after = event.kind === "change" ? event.to : event.revision;
          listener.event(event);
          upToDate = true;
          reportState();
        }
      } catch (error) {
        await waitForToken(error, listener, writer);
      }
      if (stopped.signal.aborted) return;
      nodeUrl = undefined;
      reportState();
      if (isHidden) await new Promise<void>((resolve) => (wake = resolve));
      else if (!current.signal.aborted) await sleep(RETRY_MS);
    }
  };
  void run();
  return () => {
    stopped.abort();
    for (const unsubscribe of subscriptions) unsubscribe();
    wake();
  };
}

/**
 * If `error` is a permission error, waits until the watch is worth retrying. Any other error means that the watch was
 * aborted or that no node could serve it, and the caller simply restarts the watch.
 */
async function waitForToken(error: unknown, listener: WatchListener, writer: Writer): Promise<void> {
  if (!isDenied(error)) return;
  listener.denied(error);
  await writer.access.afterRefusal(error);
}

/**
 * Lists the members that the leader cannot reach, if the page has only one address. A load balancer may have sent the
 * watch to such a member. The watch is therefore reopened when the list changes, with a linearizable read, which a
 * partitioned node cannot serve.
 */
function suspectedNodes({ nodes, leader, health }: ClusterView): string {
  if (health.state !== "led" || soleRelay(nodes) === undefined) return "";
  const peers = leader?.report?.peers ?? [];
  return peers.flatMap(({ id, reachable }) => (reachable ? [] : id)).join();
}

/** A resumed watch reads nothing, so a watch that must avoid the `suspects` starts afresh. */
function startOptions(
  after: number | undefined,
  suspects: string,
): Pick<WatchOptions, "after" | "consistency"> {
  if (suspects !== "") return { consistency: "linearizable" };
  return { ...(after !== undefined && { after }), consistency: "stale" };
}

function hasUsableNode(view: ClusterView, prefer: Preference): boolean {
  return view.nodes.some((node) => node.fresh && hasWorkingUrl(node) && isUsable(view, node.url, prefer));
}

/** Whether the node at `url` has current data. A node that the page knows nothing about counts as usable. */
function isUsable({ nodes, leader }: ClusterView, url: string, prefer: Preference): boolean {
  const node = nodes.find((candidate) => hasWorkingUrl(candidate) && candidate.url === url);
  if (node === undefined) return true;
  if (!node.fresh) return false;
  if (prefer === "leader" && leader?.fresh === true && hasWorkingUrl(leader)) return node.leads;
  return node.leads || node.reachedBy.length > 0 || nodes.filter(({ fresh }) => fresh).length === 1;
}
