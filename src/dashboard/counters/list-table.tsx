import type { VNode } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { formatTimeSpan, visible } from "../../base/index.ts";
import { useClock } from "../app/past.tsx";
import { counterAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { formatInteger } from "../format.ts";
import { isMotionAllowed } from "../motion.ts";
import type { ChangeFeed } from "./list-feed.ts";
import { type ListQuery, listAddress, prefixSearch } from "./list-query.ts";
import type { Row } from "./list-reads.ts";
import { useIsVisible, useLiveValues } from "./list-refresh.ts";

/** A value that keeps changing does not flash, because constant animation is distracting and costs CPU. */
const FLASH_PAUSE_MS = 3_000;

interface TableProps {
  readonly rows: readonly Row[];
  readonly query: ListQuery;
  readonly feed: ChangeFeed;
  readonly isLoading: boolean;
}

export function ListTable({ rows, query, feed, isLoading }: TableProps): VNode {
  const isTree = rows[0]?.parents !== undefined;
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => void box.current?.scrollTo(0, 0), [query.search, query.order, query.page]);
  // The rows of a collapsed group disappear at once, before the next read.
  const shown = useLiveValues(rows, feed).filter(({ parents = [] }) =>
    parents.every((parent) => query.open.includes(parent)),
  );
  return (
    <div class="list-scroll" ref={box}>
      <table class="key-table" aria-labelledby="list-heading" aria-busy={isLoading}>
        <thead>
          <tr>
            <th scope="col">Key</th>
            <th scope="col" class="number">
              {isTree ? "Size or expiry" : "Expires"}
            </th>
            <th scope="col" class="number">
              {isTree ? "Sum or value" : "Value"}
            </th>
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr
              key={row.periods ? `periods ${row.periods.base}` : `${row.kind} ${row.key}`}
              data-kind={row.kind}
              style={{ "--depth": String(row.parents?.length ?? 0) }}
            >
              <th scope="row">
                <Name row={row} query={query} />
              </th>
              <td class="number faint">
                {row.kind === "group" && formatCounters(row.counters ?? 0)}
                {row.expiresAt !== undefined && <Countdown until={row.expiresAt} />}
              </td>
              {row.kind === "more" ? <td /> : <Value {...row} />}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function formatCounters(count: number): string {
  return `${formatInteger(count)} ${count === 1 ? "counter" : "counters"}`;
}

function Name({ row, query }: { readonly row: Row; readonly query: ListQuery }): VNode {
  const { kind, key, parents, periods } = row;
  if (periods !== undefined) return <PeriodsName latest={key} {...periods} />;
  if (kind === "more") {
    return (
      <Link href={listAddress({ search: prefixSearch(key) })}>More keys follow. Show all as a list</Link>
    );
  }
  const name = visible(key.slice(parents?.at(-1)?.length) || key);
  if (kind === "counter") return <Link href={counterAddress(key)}>{name}</Link>;
  const isOpen = query.open.includes(key);
  const toggle = (): void => {
    const open = isOpen ? query.open.filter((prefix) => !prefix.startsWith(key)) : [...query.open, key];
    navigate(listAddress({ ...query, open }), { replace: true });
  };
  return (
    <button class="list-group" type="button" aria-expanded={isOpen} onClick={toggle}>
      {name}
    </button>
  );
}

function PeriodsName({ latest, base, count, isCut }: Row["periods"] & { readonly latest: string }): VNode {
  return (
    <>
      <Link href={counterAddress(base)}>{visible(base)}</Link>
      <div class="list-detail">
        <Link href={counterAddress(latest)}>{latest.slice(base.length + 1)}</Link>
        {count > 1 && (
          <>
            , latest of{" "}
            <Link href={listAddress({ search: prefixSearch(`${base}:`) })}>
              {formatInteger(count)} periods{isCut && " on this page"}
            </Link>
          </>
        )}
      </div>
    </>
  );
}

function Value({ value, held }: Row): VNode {
  const cell = useRef<HTMLTableCellElement>(null);
  const last = useRef({ value, changedMs: Number.NEGATIVE_INFINITY });
  useLayoutEffect(() => {
    if (last.current.value === value) return;
    const changedMs = performance.now();
    if (changedMs - last.current.changedMs > FLASH_PAUSE_MS && isMotionAllowed()) {
      cell.current?.animate([{ background: "var(--good-wash)" }, { background: "transparent" }], 600);
    }
    last.current = { value, changedMs };
  }, [value]);
  return (
    <td class="number value" ref={cell}>
      {formatInteger(value)}
      {held !== undefined && <div class="list-detail">{formatInteger(held)} held</div>}
    </td>
  );
}

/** The time until an expiry. It renders only when its text changes. */
function Countdown({ until }: { readonly until: string }): VNode {
  const now = useClock();
  const isVisible = useIsVisible();
  const [ticks, setTicks] = useState(0);
  const leftMs = Math.max(0, Date.parse(until) - now());
  useEffect(() => {
    if (!isVisible || leftMs === 0) return;
    const stepMs = leftMs < 120_000 ? 1_000 : 60_000;
    const timer = setTimeout(() => setTicks(ticks + 1), (leftMs % stepMs) + 1);
    return () => clearTimeout(timer);
  }, [until, ticks, isVisible]);
  return (
    <time dateTime={until} title={until}>
      in {formatTimeSpan(leftMs)}
    </time>
  );
}
