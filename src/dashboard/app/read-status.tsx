import type { VNode } from "preact";
import type { Read } from "../counters/use-read.ts";

export function ReadStatus({ data, error }: Read<unknown>): VNode | null {
  if (error === undefined) return data === undefined ? <p class="faint">Loading…</p> : null;
  return (
    <p class="ops-problem" role="alert">
      {error}
      {data !== undefined && " This may be out of date."}
    </p>
  );
}
