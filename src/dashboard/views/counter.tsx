/** The page of one key: its counter or its current period, its chart, statement and holds, and code that uses it. */

import { Fragment, type VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Counter } from "../../client/index.ts";
import { type Permissions, usePermissions } from "../app/permissions.ts";
import { useServices } from "../app/services.ts";
import { findOwner } from "../counters/current-period.ts";
import { History } from "../counters/history.tsx";
import { Holds } from "../counters/holds.tsx";
import { historyRange, splitKey } from "../counters/periods.ts";
import type { SnippetRequest } from "../counters/snippets.ts";
import { Snippets } from "../counters/snippets-card.tsx";
import { StatementCard } from "../counters/statement.tsx";
import { Summary } from "../counters/summary.tsx";
import { usePeriods } from "../counters/use-periods.ts";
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
  const mayRead = permissions.may("read", key);
  const [plain, refreshPlain] = useCounter(mayRead ? key : undefined);
  const { found, selection, quota, currentKey } = usePeriods(
    key,
    query,
    permissions,
    !mayRead || !!plain.data,
  );
  const [prefersPeriod, setPrefersPeriod] = useState<boolean>();
  const showsPeriod = currentKey.data !== null && (prefersPeriod ?? (!mayRead || plain.data?.revision === 0));
  const [current, refreshCurrent] = useCounter((showsPeriod && currentKey.data) || undefined);
  const counter = showsPeriod ? { ...current, error: current.error ?? currentKey.error } : plain;
  const refresh = showsPeriod ? refreshCurrent : refreshPlain;
  const isLive = useWatch(counter.data?.key, refresh);
  const existing = counter.data?.revision ? counter.data : undefined;
  const chart = selection && { selection, range: historyRange(selection) };
  const requests: SnippetRequest[] = [];
  if (counter.data !== undefined && !showsPeriod) requests.push({ kind: "read", key });
  if (chart !== undefined) requests.push({ kind: "history", key: splitKey(key).base, range: chart.range });
  const takesIncrements = permissions.may("increment", key) && !findOwner(key, quota)?.usage.measure;
  if (takesIncrements && !showsPeriod && (counter.data !== undefined || !mayRead))
    requests.push({ kind: "add", key });
  return (
    <>
      <Summary
        {...{ counterKey: key, counter, isLive, selection, quota, permissions }}
        isReadable={mayRead || showsPeriod}
        onSwitch={mayRead && currentKey.data ? () => setPrefersPeriod(!showsPeriod) : undefined}
        onChanged={refresh}
      />
      {chart !== undefined && (
        <History
          counterKey={key}
          {...chart}
          found={found}
          measure={quota?.period.per === chart.selection.per ? quota.usage.measure : undefined}
          counter={counter.data}
        />
      )}
      {existing !== undefined && (
        <Fragment key={existing.key}>
          <StatementCard counter={existing} />
          <Holds counter={existing} />
        </Fragment>
      )}
      <Snippets requests={requests} isWide={existing === undefined} />
    </>
  );
}

function useCounter(key: string | undefined): readonly [Read<Counter>, () => void] {
  return useRead<Counter>({
    id: key,
    read: async (client, options) => {
      const { value = 0n, revision = 0, held, expiresAt } = (await client.get(key ?? "", options)) ?? {};
      return { key: key ?? "", value, revision, ...(held ? { held } : {}), ...(expiresAt && { expiresAt }) };
    },
  });
}

/** Calls `refresh` after each change, because the events of a watch do not have the expiry. Returns whether the watch is live. */
function useWatch(key: string | undefined, refresh: () => void): boolean {
  const { store, writer } = useServices();
  const [isLive, setLive] = useState(false);
  useLayoutEffect(() => {
    setLive(false);
    if (key === undefined) return undefined;
    const state = (now: string): void => setLive(now === "live");
    return keepWatching(
      { store, writer, prefer: "follower" },
      { key },
      { event: refresh, denied: refresh, state },
    );
  }, [key, store, writer, refresh]);
  return isLive;
}
