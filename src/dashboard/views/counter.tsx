/** The page of one key: its counter, its periods, its holds, and code that uses it. */

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Counter } from "../../client/index.ts";
import { type Permissions, usePermissions } from "../app/permissions.ts";
import { useServices } from "../app/services.ts";
import { History } from "../counters/history.tsx";
import { Holds } from "../counters/holds.tsx";
import { findSeries, historyRange, parseSelection, splitKey } from "../counters/periods.ts";
import type { SnippetRequest } from "../counters/snippets.ts";
import { Snippets } from "../counters/snippets-card.tsx";
import { Summary } from "../counters/summary.tsx";
import { type Read, useRead } from "../counters/use-read.ts";
import { keepWatching } from "../live/watcher.ts";

interface CounterPageProps {
  readonly counterKey: string;
  readonly query: URLSearchParams;
}

export function CounterPage(props: CounterPageProps): VNode {
  const permissions = usePermissions();
  return permissions === undefined ? (
    <p class="faint">Loading…</p>
  ) : (
    <Page {...props} permissions={permissions} />
  );
}

function Page({
  counterKey: key,
  query,
  permissions,
}: CounterPageProps & { readonly permissions: Permissions }): VNode {
  const { base, period: own } = splitKey(key);
  const mayRead = permissions.may("read", key);
  const mayReadPeriods = permissions.may("read", `${base}:20`);
  const { counter, isLive, refresh } = useLiveCounter(key, mayRead);
  const [series] = useRead({
    id: mayReadPeriods ? base : undefined,
    read: (client, options) => findSeries(client, base, options),
  });
  const [openedMs] = useState(Date.now);
  // If the search for the units fails, for example among too many keys, the user can still choose one.
  const isSearchFailed = series.error !== undefined && (counter.data !== undefined || !mayRead);
  const first = isSearchFailed ? ({ per: "day" } as const) : series.data?.[0];
  const selection = mayReadPeriods ? parseSelection(query, { own, first, nowMs: openedMs }) : undefined;
  const revision = counter.data?.revision;
  const exists = revision !== undefined && revision > 0;
  const isOnlyBase = own === undefined && selection !== undefined && !exists;
  const requests: SnippetRequest[] = [];
  if (counter.data !== undefined && !isOnlyBase) requests.push({ kind: "read", key });
  if (selection !== undefined) requests.push({ kind: "history", key: base, range: historyRange(selection) });
  if (permissions.may("increment", key) && !isOnlyBase && (counter.data !== undefined || !mayRead))
    requests.push({ kind: "add", key });
  return (
    <>
      <Summary
        counterKey={key}
        counter={counter}
        isLive={isLive}
        hasPeriods={own === undefined && (series.data?.length ?? 0) > 0}
        selection={selection}
        permissions={permissions}
        onChanged={refresh}
      />
      {selection !== undefined && (
        <History counterKey={key} selection={selection} found={series.data} revision={revision} />
      )}
      {exists && <Holds counterKey={key} revision={revision} />}
      <Snippets requests={requests} isWide={!exists} />
    </>
  );
}

/** Reads the counter again after each change, because the events of a watch do not have the expiry. */
function useLiveCounter(
  key: string,
  mayRead: boolean,
): { readonly counter: Read<Counter>; readonly isLive: boolean; readonly refresh: () => void } {
  const { store, writer } = useServices();
  const [isLive, setLive] = useState(false);
  const [counter, refresh] = useRead<Counter>({
    id: mayRead ? key : undefined,
    read: async (client, options) => {
      const { value = 0n, revision = 0, expiresAt } = (await client.get(key, options)) ?? {};
      return { key, value, revision, ...(expiresAt !== undefined && { expiresAt }) };
    },
  });
  const isReadable = counter.data !== undefined;
  useLayoutEffect(() => {
    if (!isReadable) return undefined;
    const state = (now: string): void => setLive(now === "live");
    return keepWatching(
      { store, writer, prefer: "follower" },
      { key },
      { event: refresh, denied: refresh, state },
    );
  }, [key, isReadable, store, writer, refresh]);
  return { counter, isLive, refresh };
}
