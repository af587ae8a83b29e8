import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatRefusal, visible } from "../../base/index.ts";
import type { SubjectLimit } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { formatInteger, formatList, formatTimestamp } from "../format.ts";
import { useLimits } from "../limits/use-limits.ts";

const FIRST_ROWS = 5;

interface RefusalsProps {
  readonly subject: string;
  readonly limits: readonly SubjectLimit[] | undefined;
}

export function RefusalsCard({ subject, limits = [] }: RefusalsProps): VNode {
  const measures = new Map(limits.map(({ policy, measure }) => [policy, measure]));
  const [read] = useLimits(subject, (client, options) => client.subjects.refusals(subject, options));
  const [showsAll, setShowsAll] = useState(false);
  const { refusals = [], missing = [], since } = read.data ?? {};
  // The latest refusal of each policy stays in view during a flood in another.
  const first = refusals.filter(
    (one, at) => at < FIRST_ROWS || one === refusals.find(({ policy }) => policy === one.policy),
  );
  const toggle = first.length < refusals.length && (
    <button class="button small" type="button" onClick={() => setShowsAll(!showsAll)}>
      {showsAll ? "Show fewer" : `Show all ${refusals.length}`}
    </button>
  );
  return (
    <Card name="subject-refusals" title="Recent refusals" actions={toggle}>
      <ReadStatus {...read} />
      {missing.length > 0 && (
        <p class="notice" role="status">
          The refusals of {formatList(missing)} are missing. A node reports none if it is unreachable.
        </p>
      )}
      <Table
        label="Refusals, newest first"
        rows={showsAll ? refusals : first}
        columns={{
          Time: ({ at }) => formatTimestamp(at),
          Policy: ({ policy }) => policy,
          Reason: (refusal) =>
            visible(formatRefusal({ ...refusal, measure: measures.get(refusal.policy) }, formatInteger)),
          Calls: ({ calls }) => formatInteger(calls),
        }}
      />
      {since && (
        <p class="faint small">
          {refusals.length === 0 ? "None known" : "Known"} since {formatTimestamp(since)}. The nodes may have
          forgotten earlier refusals.
        </p>
      )}
    </Card>
  );
}
