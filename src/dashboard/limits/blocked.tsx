import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { BlockedSubject, Policy } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { formatTimestamp } from "../format.ts";
import { SubjectName } from "./refused.tsx";
import { useLimits } from "./use-limits.ts";

const SHOWN_MAX = 100;

/** The list is a scan, so it is read only on request. */
export function BlockedCard({ policies }: { readonly policies: readonly Policy[] }): VNode | null {
  const [chosen, setChosen] = useState<{ policy: string; atMs: number }>();
  const blocking = policies.filter(({ blockFor, overrides }) => blockFor !== undefined || overrides > 0);
  if (blocking.length === 0) return null;
  return (
    <Card name="blocked" title="Blocked subjects">
      <div class="one-pager">
        {blocking.map(({ name }) => (
          <button
            class="button small"
            type="button"
            key={name}
            onClick={() => setChosen({ policy: name, atMs: Date.now() })}
          >
            List for {name}
          </button>
        ))}
      </div>
      {chosen && <Blocked key={chosen.atMs} policy={chosen.policy} />}
    </Card>
  );
}

function Blocked({ policy }: { readonly policy: string }): VNode {
  const [{ data, error }] = useLimits(
    "blocked",
    async (client, options) => {
      const rows: BlockedSubject[] = [];
      for await (const row of client.policies.blocked(policy, options)) if (rows.push(row) > SHOWN_MAX) break;
      return rows;
    },
    null,
  );
  return (
    <>
      <ReadStatus data={data} error={error} />
      {data?.length === 0 && <p class="list-status">{policy} blocks no subject.</p>}
      <Table
        label={`Subjects that ${policy} blocks`}
        rows={data?.slice(0, SHOWN_MAX) ?? []}
        columns={{
          Subject: (row) => <SubjectName key={row.subject} {...row} />,
          Reason: ({ reason }) =>
            reason === "override" ? `override of 0 in ${policy}` : `exceeded ${policy}`,
          Until: ({ until }) => (until === undefined ? "the override is removed" : formatTimestamp(until)),
        }}
      />
      {data?.[SHOWN_MAX] && (
        <p class="faint small">For the other subjects, run raftally policy blocked {policy}.</p>
      )}
    </>
  );
}
