import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Counter, PeriodRange, PeriodValue, SubjectUsage } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { useClock } from "../app/past.tsx";
import { counterAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { formatInteger } from "../format.ts";
import { measureWords } from "../limits/measures.ts";
import { BarChart } from "./bar-chart.tsx";
import { Figures } from "./figures.tsx";
import {
  type Period,
  rangeAround,
  type Selection,
  selectionParameters,
  seriesId,
  shiftRange,
  splitKey,
} from "./periods.ts";
import { RangeControls } from "./range-controls.tsx";
import { useRead } from "./use-read.ts";

interface HistoryProps {
  readonly counterKey: string;
  readonly selection: Selection;
  readonly range: PeriodRange;
  /** The oldest period of each series. Undefined if the series are unknown. */
  readonly found: readonly Period[] | undefined;
  /** The counter that the page shows. If it is a period's, its bar is marked, and the chart follows its changes. */
  readonly counter: Counter | undefined;
  /** Users and peaks of several periods do not add up, so they get no total. */
  readonly measure: SubjectUsage["measure"];
}

/** The periods are polled, because a watch on their prefix could also match very many other counters. */
const POLL_MS = 5_000;

export function History({ counterKey, selection, range, found, counter, measure }: HistoryProps): VNode {
  const now = useClock();
  const { base } = splitKey(counterKey);
  const own = splitKey(counter?.key ?? counterKey).period;
  const [{ data, error }, refresh] = useRead({
    id: JSON.stringify(range),
    intervalMs: POLL_MS,
    read: async (client, options) => {
      const { from, to, total, periods } = await client.history(base, { ...range, ...options });
      return { from, to, total, periods, count: periods.length };
    },
  });
  useLayoutEffect(() => void (own && refresh()), [counter?.key, counter?.revision]);
  const select = (next: Selection): void =>
    navigate(counterAddress(counterKey, selectionParameters(next)), { replace: true });
  const periodAddress = (name: string): string =>
    counterAddress(`${base}:${name}`, selectionParameters(selection));
  const shift = (label: string, direction: -1 | 1, isEnabled: boolean): VNode => (
    <button
      class="button small"
      type="button"
      aria-disabled={!isEnabled || data === undefined}
      onClick={() => isEnabled && data && select(shiftRange(selection, data, direction, now()))}
    >
      {label}
    </button>
  );
  const first = data?.periods[0];
  const last = data?.periods.at(-1);
  const oldest = found?.find((one) => seriesId(one) === seriesId(selection));
  const pager = (
    <div class="one-pager">
      {shift("Earlier", -1, true)}
      {shift("Later", 1, selection.to !== undefined)}
    </div>
  );
  return (
    <Card
      name="one-history"
      title={measure ? `${measureWords(measure).used} by period` : "Periods"}
      actions={pager}
    >
      <RangeControls
        selection={selection}
        found={found}
        shown={first && last && [first.start, last.start]}
        onSelect={select}
      />
      {error !== undefined && (
        <p class="one-error" role="alert">
          {error}
        </p>
      )}
      {data === undefined && error === undefined && <p class="faint bars-loading">Loading…</p>}
      {data !== undefined && (
        <>
          <Totals periods={data.periods} total={measure ? undefined : data.total} />
          {data.periods.every(({ value, held }) => value === 0n && !held) && (
            <p class="faint one-pager">
              Every period in this range is 0.
              {oldest !== undefined && (
                <button
                  class="button small"
                  type="button"
                  onClick={() => select(rangeAround(selection, oldest, now()))}
                >
                  Show the oldest period
                </button>
              )}
            </p>
          )}
          <BarChart
            periods={data.periods}
            marked={own?.name}
            label={`Bar chart of each ${selection.per} from ${first?.period} to ${last?.period}. Enter opens the selected period.`}
            onChoose={(name) => navigate(periodAddress(name))}
          />
          <PeriodsTable periods={data.periods} marked={own?.name} address={periodAddress} />
        </>
      )}
    </Card>
  );
}

function Totals({
  periods,
  total,
}: {
  readonly periods: readonly PeriodValue[];
  readonly total: bigint | undefined;
}): VNode {
  const values = periods.map(({ value }) => value);
  const held = periods.reduce((sum, period) => sum + (period.held ?? 0n), 0n);
  const figures = {
    ...(total !== undefined && { Total: total }),
    ...(held !== 0n && { Held: held }),
    Highest: values.reduce((a, b) => (a > b ? a : b)),
    Lowest: values.reduce((a, b) => (a < b ? a : b)),
  };
  return <Figures figures={figures} />;
}

interface PeriodsTableProps {
  readonly periods: readonly PeriodValue[];
  readonly marked: string | undefined;
  readonly address: (period: string) => string;
}

/** The rows are rendered only while the table is open, because there may be 1,500 of them. */
function PeriodsTable({ periods, marked, address }: PeriodsTableProps): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="one-periods" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>Table of the periods</summary>
      {isOpen && (
        <div>
          <table aria-label="Periods, newest first">
            <thead>
              <tr>
                <th scope="col">Period</th>
                <th scope="col" class="number">
                  Value
                </th>
              </tr>
            </thead>
            <tbody>
              {periods.toReversed().map(({ period, value, held }) => (
                <tr key={period}>
                  <th scope="row" class="mono">
                    <Link href={address(period)} aria-current={period === marked ? "page" : undefined}>
                      {period}
                    </Link>
                  </th>
                  <td class="number">
                    {formatInteger(value)}
                    {held !== undefined && `, including ${formatInteger(held)} held`}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </details>
  );
}
