/** The Redis commands that the nodes have refused. Many client libraries hide these errors. */

import type { VNode } from "preact";
import { Card } from "../app/card.tsx";
import { Table } from "../app/table.tsx";
import type { Polled } from "../app/use-poll.ts";
import { describeError } from "../counters/use-read.ts";
import { formatInteger, formatList, formatTimestamp } from "../format.ts";
import type { Examination } from "./examine.ts";

const REASONS = {
  unsupported_command: "Unsupported command",
  failed_script: "Failed script",
  non_integer_value: "Too large or not an integer",
  refused_select: "Database is not available",
} as const;

export function RefusalsCard({ examination }: { readonly examination: Polled<Examination> }): VNode {
  const { data: value, atMs, error } = examination;
  const statuses = value?.polls.flatMap(({ status }) => status ?? []) ?? [];
  const nodes = formatList(statuses.map(({ id }) => id).toSorted());
  const rows = statuses
    .flatMap(({ id, redisRefusals = [] }) => redisRefusals.map((refusal) => ({ id, ...refusal })))
    .toSorted((a, b) => a.ageMs - b.ageMs);
  const scope = value !== undefined && <p>On {nodes}, since each node started</p>;
  return (
    <Card name="refusals" title="Refused Redis commands" actions={scope}>
      {value === undefined && <p class="faint">{error ? describeError(error) : "Loading…"}</p>}
      {value !== undefined && rows.length === 0 && <p class="faint">No Redis command has been refused.</p>}
      <Table
        label="Refused commands"
        rows={rows}
        columns={{
          Command: ({ command }) =>
            command === "other" ? "Unknown commands" : <code>{command.toUpperCase()}</code>,
          Reason: ({ kind }) => REASONS[kind] ?? kind,
          Node: ({ id }) => id,
          Count: ({ count }) => formatInteger(count),
          "Last refused": ({ ageMs }) => formatTimestamp(atMs - ageMs),
          "Last client": ({ client }) => client ?? "–",
        }}
      />
    </Card>
  );
}
