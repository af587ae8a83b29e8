/** The counters view: a searchable list of the counters that the token may read, and the busiest of them. */

import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { useServices } from "../app/services.ts";
import { BusiestKeys } from "../counters/busiest.tsx";
import { CounterList } from "../counters/list.tsx";
import { type Busiest, ChangeFeed } from "../counters/list-feed.ts";
import { findScope, type ListQuery, parseListQuery } from "../counters/list-query.ts";
import { useIsVisible } from "../counters/list-refresh.ts";
import { keepWatching } from "../live/watcher.ts";

export function CountersPage({ query }: { readonly query: URLSearchParams }): VNode {
  const readable = usePermissions()?.prefixes("read");
  const listQuery = useMemo(() => parseListQuery(query), [query]);
  if (readable === undefined || readable.length === 0) {
    return (
      <Card name="list" title="Counters">
        <p class="list-status" role="status">
          {readable === undefined
            ? "Loading…"
            : "You need a token with the read permission to list counters."}
        </p>
      </Card>
    );
  }
  // The key discards all rows when the permissions change.
  return <Counters key={JSON.stringify(readable)} query={listQuery} readable={readable} />;
}

function Counters({
  query,
  readable,
}: {
  readonly query: ListQuery;
  readonly readable: readonly string[];
}): VNode {
  const { store, writer } = useServices();
  const scope = useMemo(() => findScope(query.search, readable), [query.search]);
  const feed = useMemo(() => {
    const context = { store, writer, prefer: "follower" } as const;
    return new ChangeFeed(scope, (prefix, listener) => keepWatching(context, { prefix }, listener));
  }, [scope, store, writer]);
  const [busiest, setBusiest] = useState<Busiest>();
  const isVisible = useIsVisible();
  useLayoutEffect(() => {
    setBusiest(undefined);
    if (!isVisible) return;
    return feed.start((next) => setBusiest((last) => (isStillEmpty(last, next) ? last : next)));
  }, [feed, isVisible]);
  return (
    <>
      <CounterList query={query} scope={scope} feed={feed} readable={readable} />
      <BusiestKeys busiest={busiest} scope={scope} search={query.search} />
    </>
  );
}

/** An idle cluster must not cause a render. */
function isStillEmpty(last: Busiest | undefined, next: Busiest): boolean {
  const isSameState = last?.state === next.state && last.isOverloaded === next.isOverloaded;
  return isSameState && last.keys.length + next.keys.length === 0;
}
