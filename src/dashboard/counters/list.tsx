import type { VNode } from "preact";
import { useCallback, useMemo } from "preact/hooks";
import { PAGE_MAX, visible } from "../../base/index.ts";
import { Refused } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { navigate } from "../app/router.tsx";
import type { Polled } from "../app/use-poll.ts";
import { formatInteger, formatList } from "../format.ts";
import { ExportButton } from "./list-export.tsx";
import type { ChangeFeed } from "./list-feed.ts";
import { KeyPager } from "./list-pager.ts";
import { type ListQuery, listAddress, ORDERS, type Order, type Scope } from "./list-query.ts";
import {
  type Listing,
  PAGE_ROWS,
  readRanking,
  readTotals,
  readTree,
  type Source,
  type Totals,
} from "./list-reads.ts";
import { useListRead } from "./list-refresh.ts";
import { SearchField, SearchHint } from "./list-search.tsx";
import { formatCounters, ListTable } from "./list-table.tsx";
import { describeError } from "./use-read.ts";

const ROWS_PAUSE_MS = 1_000;
const TOTALS_PAUSE_MS = 3_000;
/** The list warns of a node that has had no leader for this many ms. */
const OUTDATED_MS = 3_000;

const ORDER_LABELS: Readonly<Record<Order, string>> = {
  key: "By key",
  largest: "Largest",
  smallest: "Smallest",
  tree: "Tree",
};

interface ListProps {
  readonly query: ListQuery;
  readonly scope: Scope;
  readonly feed: ChangeFeed;
  /** The key prefixes that the token may read. */
  readonly readable: readonly string[];
}

export function CounterList({ query, scope, feed, readable }: ListProps): VNode {
  const { search, order, page, open } = query;
  // The API has no sums for a glob.
  const isTree = order === "tree" && scope.match === undefined;
  const pager = useMemo(() => new KeyPager(scope), [scope]);
  const readRows = useCallback(
    (source: Source) => {
      if (order === "largest" || order === "smallest") return readRanking(source, scope, { order, page });
      return isTree ? readTree(source, scope.prefixes, open) : pager.read(source, page);
    },
    [scope, order, page, JSON.stringify(open)],
  );
  const readSums = useCallback(
    async (source: Source) =>
      isTree || scope.match !== undefined ? undefined : readTotals(source, scope.prefixes),
    [scope, isTree],
  );
  const listing = useListRead(readRows, feed, ROWS_PAUSE_MS);
  const sums = useListRead(readSums, feed, TOTALS_PAUSE_MS);
  const { data, isLoading } = listing;
  const rows = data?.rows ?? [];
  const totals = isTree ? data?.totals : sums.isLoading || sums.error !== undefined ? undefined : sums.data;
  const mayBeKey = scope.match === undefined || (!isLoading && rows.length === 0);
  return (
    <Card name="list" title="Counters" span={7} actions={<OrderButtons query={query} />}>
      <SearchField query={query} />
      <SearchHint
        query={query}
        offersKey={mayBeKey && readable.some((prefix) => search.startsWith(prefix))}
      />
      {!readable.includes("") && (
        <p class="faint small list-text">
          You may read the keys that start with {formatList(readable.map((prefix) => `“${visible(prefix)}”`))}
          .
        </p>
      )}
      <div class="list-bar">
        <p class="list-totals">{totals !== undefined && totals.counters > 0 && formatTotals(totals)}</p>
        {!isTree && (page > 1 || data?.hasMore === true) && <Pages query={query} listing={listing} />}
      </div>
      <p class="list-status" role="status">
        {describeState(listing, query, scope)}
      </p>
      {rows.length > 0 && <ListTable rows={rows} query={query} feed={feed} isLoading={isLoading} />}
      {rows.length > 0 && <ExportButton scope={scope} order={order} />}
    </Card>
  );
}

function formatTotals({ counters, sum }: Totals): string {
  return `${formatCounters(counters)}, sum ${formatInteger(sum)}`;
}

function isLastRankedPage({ order, page }: ListQuery): boolean {
  return (order === "largest" || order === "smallest") && page * PAGE_ROWS >= PAGE_MAX;
}

/** Explains why there are no rows, or what is wrong with them. Empty if there is nothing to explain. */
function describeState({ data, error, isLoading }: Polled<Listing>, query: ListQuery, scope: Scope): string {
  if (error instanceof Refused && error.code === "QUERY_TOO_LARGE") {
    return "The node could not scan these counters in time. Search for a longer prefix, or sort by key.";
  }
  if (error !== undefined)
    return `The list could not be ${data === undefined ? "read" : "refreshed"}. ${describeError(error)}`;
  if (data === undefined || isLoading) return data === undefined || data.rows.length === 0 ? "Loading…" : "";
  if (data.ageMs > OUTDATED_MS)
    return "The node has no contact with a leader, so this list may be out of date.";
  if (data.hasMore && isLastRankedPage(query)) {
    return `A list by value ends after ${formatCounters(PAGE_MAX)}. Narrow the search, or save it as CSV.`;
  }
  if (data.rows.length > 0) return "";
  if (scope.prefixes.length === 0) return "You may not read the keys that this search matches.";
  if (query.page > 1) return "This page is past the end of the list.";
  return query.search === "" ? "There are no counters yet." : "No counter matches this search.";
}

function OrderButtons({ query }: { readonly query: ListQuery }): VNode {
  return (
    <fieldset class="list-orders" aria-label="Order">
      {ORDERS.map((order) => (
        <button
          key={order}
          class="button quiet small"
          type="button"
          aria-pressed={order === query.order}
          onClick={() => navigate(listAddress({ search: query.search, order }))}
        >
          {ORDER_LABELS[order]}
        </button>
      ))}
    </fieldset>
  );
}

function Pages({ query, listing }: { readonly query: ListQuery; readonly listing: Polled<Listing> }): VNode {
  const { page } = query;
  // With `aria-disabled`, a button keeps the keyboard focus when the user reaches the first or last page.
  const button = (label: string, target: number, isEnabled: boolean): VNode => (
    <button
      class="button small"
      type="button"
      aria-disabled={!isEnabled}
      onClick={() => isEnabled && navigate(listAddress({ ...query, page: target }))}
    >
      {label}
    </button>
  );
  return (
    <nav class="list-pages" aria-label="Pages">
      <span class="faint small" aria-live="polite">
        Page {formatInteger(page)}
      </span>
      {button("First", 1, page > 1)}
      {button("Previous", page - 1, page > 1)}
      {button("Next", page + 1, listing.data?.hasMore === true && !isLastRankedPage(query))}
    </nav>
  );
}
