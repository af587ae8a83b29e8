import type { VNode } from "preact";
import type { Polled } from "../app/use-poll.ts";

export function PollStatus({ polled }: { readonly polled: Polled<unknown> }): VNode | null {
  const { data, error, reload } = polled;
  if (error === undefined) return data === undefined ? <p class="faint">Loading…</p> : null;
  return (
    <p class="ops-problem" role="alert">
      {data === undefined ? "Loading failed" : "This may be out of date"}: {error.message}{" "}
      <button class="button small" type="button" onClick={reload}>
        Try again
      </button>
    </p>
  );
}
