import type { VNode } from "preact";
import { visible } from "../../base/index.ts";
import type { UsageRow } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { BarChart } from "../counters/bar-chart.tsx";
import { formatTimestamp } from "../counters/change.ts";
import { UNITS } from "../counters/periods.ts";
import { formatInteger } from "../format.ts";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";

type BreakdownProps = Pick<UsageRow, "subject" | "start" | "end"> & { readonly policy: string };

/** The usage of one period by day and by label. */
export function Breakdown({ policy, subject, start, end }: BreakdownProps): VNode {
  const query = (groupBy: "day" | "label") => ({ policy, subject, at: start, groupBy });
  const [read] = useLimits(
    start,
    ({ usage }, options) =>
      Promise.all([query("day"), query("label")].map((one) => usage.page({ ...one, ...options }))),
    SLOW_POLL_MS,
  );
  const [days = [], labels = []] =
    read.data?.map(({ usage }) => usage.find((row) => row.start === start)?.parts) ?? [];
  const byDay = new Map(days.map(({ day, used }) => [day, used]));
  // A late event can have a day outside its period.
  const names = new Set(days.flatMap(({ day }) => day ?? []));
  for (let ms = Date.parse(start.slice(0, 10)); ms < Date.parse(end); ms += UNITS.day.ms)
    names.add(new Date(ms).toISOString().slice(0, 10));
  const bars = [...names].sort().map((period) => ({ period, value: byDay.get(period) ?? 0n }));
  const ranked = labels.toSorted((a, b) => Number(b.used - a.used));
  const undated = byDay.get(undefined);
  return (
    <div class="subject-breakdown">
      <div>
        <h3>
          By day, {formatTimestamp(start)} to {formatTimestamp(end)}
        </h3>
        <BarChart
          periods={bars}
          marked={days.findLast(({ day }) => day)?.day}
          label={`Usage of ${policy} by day`}
        />
        {undated !== undefined && (
          <p class="faint small">
            The chart lacks {formatInteger(undated)} that were counted without an event.
          </p>
        )}
      </div>
      <div>
        <h3>By label</h3>
        <ReadStatus {...read} />
        {ranked.map(({ label, used }) => (
          <div class="subject-label" key={label ?? ""}>
            {label === undefined ? <i>other usage</i> : <bdi>{visible(label)}</bdi>}
            <strong>{formatInteger(used)}</strong>
            <div class="limits-meter">
              <span style={{ width: `${used > 0n ? (100n * used) / (ranked[0]?.used ?? used) : 0}%` }} />
            </div>
          </div>
        ))}
      </div>
    </div>
  );
}
