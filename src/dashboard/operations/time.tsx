import type { VNode } from "preact";

const DATE_TIME = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** Shows a timestamp in the browser's time zone. @param at - an ISO 8601 timestamp, or Unix ms. */
export function Time({ at }: { readonly at: string | number }): VNode {
  const date = new Date(at);
  return (
    <time dateTime={date.toISOString()} title={date.toISOString()}>
      {DATE_TIME.format(date)}
    </time>
  );
}
