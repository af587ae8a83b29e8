import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { useCluster, useServices } from "../app/services.ts";
import { formatDuration, formatInteger } from "../format.ts";
import type { ClickResult, ClickTotals, Writer } from "../live/writer.ts";
import { isLeaderless } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import { describeResult, type ResultLine, scaleBars } from "./click-results.ts";
import { type Source, useSampled } from "./use-sampled.ts";

/** The number of bars in the chart. When it is full, new bars replace the oldest ones from the left. */
const BARS = 48;

interface Bar {
  readonly ms: number;
  readonly isRetried: boolean;
}

interface Clicks {
  readonly bars: readonly Bar[];
  readonly newestBar: number;
  readonly last: ResultLine | undefined;
  readonly waiting: number;
  readonly leaderless: boolean;
  readonly totals: ClickTotals;
}

export function CounterClicks(): VNode {
  const { store, writer } = useServices();
  const source = useMemo(() => recordClicks(store, writer), [store, writer]);
  const { bars, newestBar, last, waiting, leaderless, totals } = useSampled(source);
  const lost = useCluster(({ promises }) => (promises.perNode.length === 0 ? undefined : promises.lost));
  const result: Clicks["last"] =
    leaderless && waiting > 0 && last?.tone !== "bad"
      ? { tone: "busy", text: "Waiting for a leader …" }
      : last;
  const { topMs, heights } = scaleBars(bars.map(({ ms }) => ms));
  const top = formatDuration(topMs);
  return (
    <>
      <p class="clicks-caption faint">
        How long each click took
        <i />
        retried
      </p>
      <div class="clicks" role="img" aria-label={`How long each of the last clicks took, from 0 to ${top}`}>
        <p class="clicks-scale faint">
          <span>{top}</span>
          <span>0</span>
        </p>
        {bars.map(({ isRetried }, position) => (
          <i
            key={position}
            style={{ "--height": `${heights[position]}%` }}
            data-retried={isRetried || undefined}
            data-newest={position === newestBar || undefined}
          />
        ))}
      </div>
      <p class="counter-result" data-tone={result?.tone}>
        {result?.text}
      </p>
      <p class="counter-mine">{formatTotals(totals, waiting, lost)}</p>
    </>
  );
}

function recordClicks(store: ClusterStore, writer: Writer): Source<Clicks> {
  let bars: readonly Bar[] = [];
  let newestBar = -1;
  let last: ClickResult | undefined;
  return {
    read: () => ({
      bars,
      newestBar,
      last: last && describeResult(last),
      waiting: writer.waiting,
      leaderless: isLeaderless(store.get()),
      totals: writer.totals,
    }),
    subscribe: (onChange) =>
      writer.onResult((result) => {
        last = result;
        if (result.kind === "counted") {
          newestBar = (newestBar + 1) % BARS;
          bars = bars.toSpliced(newestBar, 1, { ms: result.ms, isRetried: result.retries > 0 });
        }
        onChange();
      }),
  };
}

/** The counter can include a click before its response arrives, so the clicks under way explain the difference. */
function formatTotals(
  { counted, retried, unknown }: ClickTotals,
  waiting: number,
  lost: number | undefined,
): string {
  if (counted + waiting + unknown === 0)
    return "Each click counts exactly once, even if it has to be retried.";
  return [
    `${formatInteger(counted)} counted in this tab`,
    `${formatInteger(waiting)}\u00a0under\u00a0way`,
    ...(lost === undefined ? [] : [`${formatInteger(lost)}\u00a0lost`]),
    ...(retried === 0 ? [] : [`${formatInteger(retried)}\u00a0retried, each counted once`]),
    ...(unknown === 0 ? [] : [`${formatInteger(unknown)} with unknown outcome`]),
  ].join("\u00a0· ");
}
