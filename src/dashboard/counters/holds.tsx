import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import type { ListedHold } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { formatInteger } from "../format.ts";
import { formatTimestamp } from "./change.ts";
import { useRead } from "./use-read.ts";

const PAGE_SIZE = 10;

/** The holds are read again whenever the counter's `revision` changes. */
export function Holds({
  counterKey,
  revision,
}: {
  readonly counterKey: string;
  readonly revision: number;
}): VNode {
  /** The cursors of the second to the current page. */
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const cursor = cursors.at(-1);
  const [{ data, error }, refresh] = useRead({
    id: `page ${cursor}`,
    read: async (client, options) => {
      const page = await client.holds(counterKey, {
        ...options,
        limit: PAGE_SIZE,
        ...(cursor && { cursor }),
      });
      return { count: page.count, held: page.held, holds: page.holds, next: page.cursor };
    },
  });
  useLayoutEffect(refresh, [revision]);
  const next = data?.next;
  const turn = (label: string, to: readonly string[] | undefined): VNode => (
    <button
      class="button small"
      type="button"
      aria-disabled={to === undefined}
      onClick={() => to && setCursors(to)}
    >
      {label}
    </button>
  );
  const total = data !== undefined && data.count > 0 && (
    <p>
      {formatInteger(data.count)} {data.count === 1 ? "hold" : "holds"}, {formatInteger(data.held)} in total
    </p>
  );
  return (
    <Card name="one-holds" title="Holds" span={5} actions={total}>
      {error !== undefined && <p class="one-error">{error}</p>}
      {data === undefined ? (
        error === undefined && <p class="faint">Loading…</p>
      ) : data.holds.length > 0 ? (
        <HoldsTable holds={data.holds} />
      ) : (
        <p class="faint">
          {data.count > 0
            ? "The holds on this page have ended."
            : "This counter has no holds. A hold is a temporary increment, which is undone unless it is confirmed in time."}
        </p>
      )}
      {(cursor !== undefined || next !== undefined) && (
        <nav class="one-pager" aria-label="Pages of holds">
          {turn("Previous", cursor === undefined ? undefined : cursors.slice(0, -1))}
          <span class="small faint">Page {cursors.length + 1}</span>
          {turn("Next", next === undefined ? undefined : [...cursors, next])}
        </nav>
      )}
    </Card>
  );
}

function HoldsTable({ holds }: { readonly holds: readonly ListedHold[] }): VNode {
  return (
    <table class="one-holds" aria-labelledby="one-holds-heading">
      <thead>
        <tr>
          <th scope="col">ID</th>
          <th scope="col" class="number">
            Amount
          </th>
          <th scope="col">Expires</th>
        </tr>
      </thead>
      <tbody>
        {holds.map(({ once, by, expiresAt, expired }) => (
          <tr key={once}>
            <th scope="row" class="mono">
              {visible(once)}
            </th>
            <td class="number">{formatInteger(by)}</td>
            <td>{expired ? <span class="tag">expired</span> : formatTimestamp(expiresAt)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
