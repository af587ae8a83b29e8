import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { useCluster, useServices } from "../app/services.ts";
import { formatDuration, formatInteger } from "../format.ts";
import type { ClickResult, ClickTotals, Writer } from "../live/writer.ts";
import { isLeaderless, type Tone } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import { type Source, useSampled } from "./use-sampled.ts";

/** The number of bars in the chart. When it is full, new bars replace the oldest ones from the left. */
const BARS = 48;
/** The latencies that the shortest and the tallest bar represent, ms. The scale between them is logarithmic. */
const BAR_MS_MIN = 0.5;
const BAR_MS_MAX = 5_000;

interface Bar {
  /** In percent of the chart's height. */
  readonly height: number;
  readonly isRetried: boolean;
}

interface Clicks {
  readonly bars: readonly Bar[];
  readonly newestBar: number;
  readonly last: { readonly tone: Tone; readonly text: string } | undefined;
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
  return (
    <>
      <p class="clicks-caption faint">
        How long each click took
        <i />
        retried
      </p>
      <div class="clicks" role="img" aria-label="How long each of the last clicks took">
        {bars.map(({ height, isRetried }, position) => (
          <i
            key={position}
            style={{ "--height": `${height}%` }}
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
          bars = bars.toSpliced(newestBar, 1, {
            height: barHeight(result.ms),
            isRetried: result.retries > 0,
          });
        }
        onChange();
      }),
  };
}

function barHeight(ms: number): number {
  const clamped = Math.min(Math.max(ms, BAR_MS_MIN), BAR_MS_MAX);
  return Math.round(8 + (92 * Math.log(clamped / BAR_MS_MIN)) / Math.log(BAR_MS_MAX / BAR_MS_MIN));
}

function describeResult(result: ClickResult): Clicks["last"] {
  if (result.kind === "failed") return { tone: "bad", text: result.text };
  const { by, value, ms, node, retries } = result;
  const text = `+${by} → ${formatInteger(value)} · in ${formatDuration(ms)}${node === undefined ? "" : ` by ${node}`}`;
  if (retries === 0) return { tone: "good", text };
  const times = retries === 1 ? "once" : retries === 2 ? "twice" : `${retries} times`;
  return { tone: "busy", text: `${text} · retried ${times}` };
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
