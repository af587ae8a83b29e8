import type { VNode } from "preact";
import { formatChangeRecord, visible } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { usePages } from "../counters/use-pages.tsx";
import { formatInteger } from "../format.ts";
import { SLOW_POLL_MS } from "../limits/use-limits.ts";

interface ChangesProps {
  /** Undefined lists all changes. */
  readonly subject?: string;
  /** Grows with each change that the page makes. */
  readonly revision: number;
}

export function ChangesCard({ subject, revision }: ChangesProps): VNode {
  const [read, pager] = usePages(
    { label: "Pages of changes", revision, intervalMs: SLOW_POLL_MS },
    (client, options) => client.changes.page({ ...options, subject }),
  );
  return (
    <Card name="changes" title="Changes">
      <ReadStatus {...read} />
      {read.data?.changes.length === 0 && (
        <p class="faint">
          There are no <ManualLink path="/docs/how-to/changes">changes</ManualLink> that you may see
          {read.data.cursor && " on this page"}.
        </p>
      )}
      <Table
        label="Changes, newest first"
        rows={read.data?.changes ?? []}
        columns={{
          // This form can be pasted after `--until`.
          Time: ({ at }) => <time class="mono">{at}</time>,
          Change: (change) => visible(formatChangeRecord(change, formatInteger)),
        }}
      />
      {pager}
    </Card>
  );
}
