import type { VNode } from "preact";
import { useMemo, useRef } from "preact/hooks";
import type { PeriodUnit } from "../../client/index.ts";
import { useClock } from "../app/past.tsx";
import { formatInteger } from "../format.ts";
import { describeSeries, offsetMinutes, type Selection, type Series, seriesId, UNITS } from "./periods.ts";

interface RangeControlsProps {
  readonly selection: Selection;
  /** The series that the key has. Undefined if they are unknown, and every unit is then offered. */
  readonly found: readonly Series[] | undefined;
  /** The starts of the first and the last period that the chart shows. */
  readonly shown: readonly [first: string, last: string] | undefined;
  readonly onSelect: (selection: Selection) => void;
}

const ALL_SERIES: readonly Series[] = Object.keys(UNITS).map((per) => ({ per: per as PeriodUnit }));
const DATE = /^\d{4}-\d\d-\d\d$/;

export function RangeControls({ selection, found = ALL_SERIES, shown, onSelect }: RangeControlsProps): VNode {
  const now = useClock();
  const { per, anchor, zone, last, from, to } = selection;
  const series = new Map([...found, selection].map((one) => [seriesId(one), one]));
  const zones = useMemo(() => zoneOptions(zone), [zone]);
  const counts = new Set([...UNITS[per].ranges.map(String), ...(last === undefined ? [] : [last])]);
  const chooseSeries = (id: string): void => {
    const chosen = series.get(id) ?? selection;
    onSelect({ per: chosen.per, anchor: chosen.anchor, zone });
  };
  const chooseRange = (count: string): void => {
    const [first, end] = (shown ?? [now(), now()]).map((time) => localDate(time, zone));
    // A range has at most 1,500 periods, which is only one day of minutes.
    const dates = { from: per === "minute" ? end : first, to: end };
    onSelect({ per, anchor, zone, ...(count === "dates" ? dates : { last: count, to: last && to }) });
  };
  const dateField = (label: string, name: "from" | "to", value: string | undefined): VNode => (
    <DateField label={label} value={value} onChange={(date) => onSelect({ ...selection, [name]: date })} />
  );
  return (
    <div class="one-controls">
      <label>
        Unit
        <select
          class="field"
          value={seriesId(selection)}
          onChange={(event) => chooseSeries(event.currentTarget.value)}
        >
          {[...series].map(([id, one]) => (
            <option key={id} value={id}>
              {describeSeries(one)}
            </option>
          ))}
        </select>
      </label>
      <label>
        Range
        <select
          class="field"
          value={last ?? "dates"}
          onChange={(event) => chooseRange(event.currentTarget.value)}
        >
          {[...counts].map((count) => (
            <option key={count} value={count}>
              {`${to === undefined || last === undefined ? "last " : ""}${formatInteger(Number(count))} ${per}${count === "1" ? "" : "s"}`}
            </option>
          ))}
          <option value="dates">between dates</option>
        </select>
      </label>
      {from !== undefined && dateField("From", "from", from)}
      {from !== undefined && dateField("To", "to", to)}
      <label>
        Time zone
        <select
          class="field"
          value={zone ?? "UTC"}
          onChange={(event) => onSelect({ ...selection, zone: event.currentTarget.value })}
        >
          {zones}
        </select>
      </label>
    </div>
  );
}

interface DateFieldProps {
  readonly label: string;
  readonly value: string | undefined;
  readonly onChange: (date: string) => void;
}

/** Keeps its element while `value` is unchanged, so that a render of the page does not reset a half-typed date. */
function DateField({ label, value = "", onChange }: DateFieldProps): VNode {
  const latest = useRef(onChange);
  latest.current = onChange;
  return useMemo(
    () => (
      <label>
        {label}
        <input
          class="field"
          type="date"
          min="1970-01-01"
          max="8999-12-31"
          value={DATE.test(value) ? value : ""}
          onChange={({ currentTarget: input }) =>
            input.value !== "" && input.validity.valid && latest.current(input.value)
          }
        />
      </label>
    ),
    [label, value],
  );
}

function zoneOptions(current = "UTC"): VNode[] {
  const own = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return [...new Set(["UTC", own, current, ...Intl.supportedValuesOf("timeZone")])].map((zone) => (
    <option key={zone}>{zone}</option>
  ));
}

/** The date in a zone, such as "2026-12-24". An unknown zone counts as UTC. */
function localDate(time: string | number, zone: string | undefined): string {
  const ms = new Date(time).getTime();
  return new Date(ms + offsetMinutes(zone, ms) * 60_000).toISOString().slice(0, 10);
}
