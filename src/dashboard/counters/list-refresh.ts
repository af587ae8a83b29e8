/** The hooks that keep the counter list current while the page is visible. */

import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { Refused, type WatchChange } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { type Polled, usePoll } from "../app/use-poll.ts";
import { isDenied } from "../live/access.ts";
import type { ChangeFeed } from "./list-feed.ts";
import type { Row, Source } from "./list-reads.ts";

/** The pause after a read is at least this many times its duration, which limits the load that scans put on a node. */
const PAUSE_FACTOR = 5;
/** The maximum pause, so that the list recovers soon after a read has timed out. */
const PAUSE_MS_MAX = 10_000;
/** Without any change, a read is repeated after this many ms, in case it came from a node that lagged behind. */
const IDLE_MS = 30_000;
/** Changed values are rendered at most once in this many ms. */
const RENDER_MS = 250;

export function useIsVisible(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = (): void => setVisible(!document.hidden);
    document.addEventListener("visibilitychange", update);
    return () => document.removeEventListener("visibilitychange", update);
  }, []);
  return isVisible;
}

/** Calls `read` at once, and again after the feed has reported a change, with at least `pauseMs` between two reads. */
export function useListRead<T>(
  read: (source: Source) => Promise<T>,
  feed: ChangeFeed,
  pauseMs: number,
): Polled<T> {
  const { writer } = useServices();
  const polled = usePoll({
    // The feed is closed while the page is hidden, so the list is read again as soon as the page is visible.
    id: useIsVisible() ? read : undefined,
    read: (signal) => read({ client: writer.client("follower"), signal }),
    pauseMs: (readMs) => Math.min(Math.max(pauseMs, PAUSE_FACTOR * readMs), PAUSE_MS_MAX),
    intervalMs: IDLE_MS,
    onError: (error) => ({
      keepsData: !isDenied(error),
      retryMs: error instanceof Refused && error.code === "INVALID_QUERY" ? undefined : 0,
    }),
  });
  useLayoutEffect(() => feed.subscribe(polled.refresh), [feed]);
  const isLoading = polled.id !== read;
  return { ...polled, isLoading, error: isLoading ? undefined : polled.error };
}

/** Returns the rows with the values that the watch has reported since they were read. */
export function useLiveValues(rows: readonly Row[], feed: ChangeFeed): readonly Row[] {
  const [changes] = useState(() => new Map<string, WatchChange>());
  const [, setVersion] = useState(0);
  useLayoutEffect(() => {
    const shown = new Set(rows.map(({ key }) => key));
    let timer: ReturnType<typeof setTimeout> | undefined;
    const unsubscribe = feed.subscribe((change) => {
      if (change === undefined || change.deleted || !shown.has(change.key)) return;
      changes.set(change.key, change);
      timer ??= setTimeout(() => {
        timer = undefined;
        setVersion((version) => version + 1);
      }, RENDER_MS);
    });
    for (const key of changes.keys()) if (!shown.has(key)) changes.delete(key);
    return () => {
      clearTimeout(timer);
      unsubscribe();
    };
  }, [rows, feed, changes]);
  return rows.map((row) => {
    const change = changes.get(row.key);
    // The rows of the tree have no revision to compare, and must agree with their sums, so they change only by a read.
    const isNewer = change !== undefined && row.revision !== undefined && change.revision > row.revision;
    return isNewer ? { ...row, value: change.value } : row;
  });
}
