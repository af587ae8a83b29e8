import type { VNode } from "preact";
import type { UsageRow } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { BarChart } from "../counters/bar-chart.tsx";
import { UNITS } from "../counters/periods.ts";
import { formatInteger, formatTimestamp } from "../format.ts";
import { measureWords } from "../limits/measures.ts";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";
import { Parts } from "./parts.tsx";

interface BreakdownProps {
  readonly policy: string;
  readonly subject: string;
  readonly shown: UsageRow;
  /** All listed periods, newest first. */
  readonly rows: readonly UsageRow[];
  /** The names of the labels that the policy lists. */
  readonly listed: readonly string[];
}

const toBar = ({ key, used }: UsageRow) => ({ period: key.split(":")[2] ?? "", value: used });

/** The usage of one period by day and by label. A period of a day or less is charted beside the other periods. */
export function Breakdown({ policy, subject, shown, rows, listed }: BreakdownProps): VNode {
  const { start, end, measure } = shown;
  const words = measureWords(measure);
  const isShort = Date.parse(end) - Date.parse(start) < 2 * UNITS.day.ms;
  const [read] = useLimits(
    start,
    ({ usage }, options) => usage.page({ policy, subject, at: start, groupBy: "day", ...options }),
    SLOW_POLL_MS,
  );
  const days = read.data?.usage.find((row) => row.start === start)?.parts ?? [];
  const byDay = new Map(days.map(({ day, used }) => [day, used]));
  // A late event can have a day outside its period.
  const names = new Set(days.flatMap(({ day }) => day ?? []));
  for (let ms = Date.parse(start.slice(0, 10)); ms < Date.parse(end); ms += UNITS.day.ms)
    names.add(new Date(ms).toISOString().slice(0, 10));
  const bars = [...names].sort().map((period) => ({ period, value: byDay.get(period) ?? 0n }));
  const undated = isShort ? undefined : byDay.get(undefined);
  return (
    <div class="subject-breakdown">
      <div>
        <h3>
          {isShort
            ? measure
              ? `${words.used} by period`
              : "Periods with usage"
            : `${words.byDay}, ${formatTimestamp(start)} to ${formatTimestamp(end)}`}
        </h3>
        {read.error && <ReadStatus {...read} />}
        <BarChart
          periods={isShort ? rows.map(toBar).reverse() : bars}
          marked={isShort ? toBar(shown).period : days.findLast(({ day }) => day)?.day}
          label={`Usage of ${policy}`}
        />
        {undated !== undefined && (
          <p class="faint small">
            The chart lacks {formatInteger(undated)} that were counted without an event.
          </p>
        )}
      </div>
      {measure === "peak" ? (
        <div>
          <h3>Peak</h3>
          <p>
            The peak of this period is <strong>{formatInteger(shown.used)}</strong>.
          </p>
        </div>
      ) : (
        <Parts {...{ policy, subject, listed }} period={shown} />
      )}
    </div>
  );
}
