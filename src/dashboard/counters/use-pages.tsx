import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { CallOptions, RaftallyClient } from "../../client/index.ts";
import { type Read, useRead } from "./use-read.ts";

const PAGE_SIZE = 10;

/** Returns one page of a list, and the buttons that turn it. The page is read again when `revision` changes. */
export function usePages<Page extends { readonly cursor: string | undefined } | null>(
  {
    label,
    revision,
    size = PAGE_SIZE,
    ...polling
  }: {
    readonly label: string;
    readonly revision: number;
    readonly size?: number;
    readonly intervalMs?: number;
  },
  read: (client: RaftallyClient, options: CallOptions & { limit: number; cursor?: string }) => Promise<Page>,
): readonly [Read<Page>, VNode | false] {
  /** The cursors of the second to the current page. */
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const cursor = cursors.at(-1);
  const [page, refresh] = useRead({
    ...polling,
    id: `page ${cursor}`,
    read: (client, options) => read(client, { ...options, limit: size, ...(cursor && { cursor }) }),
  });
  useLayoutEffect(refresh, [revision]);
  const next = page.data?.cursor;
  const turn = (text: string, to: readonly string[] | undefined): VNode => (
    <button
      class="button small"
      type="button"
      aria-disabled={to === undefined}
      onClick={() => to && setCursors(to)}
    >
      {text}
    </button>
  );
  const pager = (cursor !== undefined || next !== undefined) && (
    <nav class="one-pager" aria-label={label}>
      {turn("Previous", cursor === undefined ? undefined : cursors.slice(0, -1))}
      <span class="small faint">Page {cursors.length + 1}</span>
      {turn("Next", next === undefined ? undefined : [...cursors, next])}
    </nav>
  );
  return [page, pager];
}
