import type { VNode } from "preact";
import type { Polled } from "../app/use-poll.ts";
import { describeError } from "../counters/use-read.ts";

export function PollStatus({ polled }: { readonly polled: Polled<unknown> }): VNode | null {
  const { data, error, reload } = polled;
  if (error === undefined) return data === undefined ? <p class="faint">Loading…</p> : null;
  return (
    <p class="ops-problem" role="alert">
      {describeError(error)} {data !== undefined && "This may be out of date. "}
      <button class="button small" type="button" onClick={reload}>
        Try again
      </button>
    </p>
  );
}
