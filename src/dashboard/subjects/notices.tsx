import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { formatNotice, PAGE_MAX } from "../../base/index.ts";
import type { Notice } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { formatTimestamp } from "../counters/change.ts";
import { formatInteger } from "../format.ts";
import { SubjectName } from "../limits/refused.tsx";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";

const ROWS_MAX = 20;

/** The API lists the oldest notice first, so the first read passes all notices. Later reads continue at its cursor. */
export function NoticesCard(): VNode {
  const seen = useRef<{ readonly cursor?: string; readonly notices: readonly Notice[] }>({ notices: [] });
  const [read] = useLimits(
    "notices",
    async (client, options) => {
      for (let more = true; more; ) {
        const { cursor, notices } = seen.current;
        const page = await client.notices.page({ ...options, cursor, limit: PAGE_MAX });
        seen.current = { cursor: page.cursor, notices: [...notices, ...page.notices].slice(-ROWS_MAX) };
        more = page.more;
      }
      return seen.current.notices.toReversed();
    },
    SLOW_POLL_MS,
  );
  return (
    <Card name="notices" title="Latest notices">
      <ReadStatus {...read} />
      {read.data?.length === 0 && (
        <p class="faint">
          There are no <a href="./docs/how-to/quotas#notify-at-80">notices</a> that you may see.
        </p>
      )}
      <Table
        label="Notices, newest first"
        rows={read.data ?? []}
        columns={{
          Subject: (notice) => <SubjectName {...notice} />,
          Policy: ({ policy }) => policy,
          Notice: (notice) => formatNotice(notice, formatInteger),
          Time: ({ recordedAt }) => formatTimestamp(recordedAt),
        }}
      />
    </Card>
  );
}
