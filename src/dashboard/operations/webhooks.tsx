import type { VNode } from "preact";
import { formatTimeSpan, visible } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { formatTimestamp } from "../format.ts";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";

export function WebhooksCard(): VNode {
  const [read] = useLimits("webhooks", (client, options) => client.webhooks.list(options), SLOW_POLL_MS);
  return (
    <Card name="webhooks" title="Webhooks">
      <ReadStatus {...read} />
      {read.data?.length === 0 && (
        <p class="faint">
          There are no <ManualLink path="/docs/how-to/webhooks">webhooks</ManualLink>.
        </p>
      )}
      <Table
        label="Webhooks"
        rows={read.data ?? []}
        columns={{
          Name: ({ name }) => name,
          State: ({ state }) => (
            <span class="tag" data-tone={state === "active" ? undefined : "warn"}>
              {state}
            </span>
          ),
          Lag: ({ lagMs }) => (lagMs === 0 ? "none" : formatTimeSpan(lagMs)),
          Parked: ({ parked }) => parked,
          Concurrency: ({ concurrency = 1 }) => concurrency,
          "Parts by": ({ groupBy = "label" }) => groupBy,
          "Last error": ({ lastError, lastErrorAt }) =>
            lastErrorAt === undefined ? "–" : `${lastError} at ${formatTimestamp(lastErrorAt)}`,
          URL: ({ url }) => <span class="mono">{visible(url)}</span>,
        }}
      />
    </Card>
  );
}
