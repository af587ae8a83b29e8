import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { formatNotice, PAGE_MAX, visible } from "../../base/index.ts";
import type { Notice } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { formatInteger, formatTimestamp } from "../format.ts";
import { SubjectName } from "../limits/refused.tsx";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";

const ROWS_MAX = 20;

/**
 * The API lists the oldest notice first, so the first read passes all notices. Later reads begin just before the notices that the card
 * shows, so that those of an erased subject disappear.
 */
export function NoticesCard(): VNode {
  const start = useRef<string>(undefined);
  const [read] = useLimits(
    "notices",
    async (client, options) => {
      const notices: Notice[] = [];
      for (let page = { cursor: start.current, more: true }; page.more;) {
        const next = await client.notices.page({ ...options, cursor: page.cursor, limit: PAGE_MAX });
        notices.push(...next.notices);
        const passed = notices.length === 0 ? next : notices.splice(0, notices.length - ROWS_MAX).at(-1);
        start.current = passed?.cursor ?? start.current;
        page = next;
      }
      return notices.toReversed();
    },
    SLOW_POLL_MS,
  );
  return (
    <Card name="notices" title="Latest notices">
      <ReadStatus {...read} />
      {read.data?.length === 0 && (
        <p class="faint">
          There are no <ManualLink path="/docs/how-to/quotas#notify-at-80">notices</ManualLink> that you may
          see.
        </p>
      )}
      <Table
        label="Notices, newest first"
        rows={read.data ?? []}
        columns={{
          Subject: (notice) => <SubjectName {...notice} />,
          Policy: ({ policy }) => policy,
          Notice: (notice) => visible(formatNotice(notice, formatInteger)),
          Time: ({ recordedAt }) => formatTimestamp(recordedAt),
        }}
      />
    </Card>
  );
}
