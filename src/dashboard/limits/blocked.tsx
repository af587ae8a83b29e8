import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { BlockedSubject, Policy, RaftallyClient } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { useServices } from "../app/services.ts";
import { Table } from "../app/table.tsx";
import { usePoll } from "../app/use-poll.ts";
import { REQUEST_TIMEOUT_MS } from "../counters/use-read.ts";
import { formatSubject, formatTime, formatTimestamp } from "../format.ts";
import { PollStatus } from "../operations/poll-status.tsx";
import { isAddressable, SubjectName } from "./refused.tsx";
import { UnblockDialog } from "./unblock-dialog.tsx";
import { POLL_MS } from "./use-limits.ts";

const SHOWN_MAX = 100;
/** The list is a scan. A pause of this many times its duration keeps it under 5% of one thread's time. */
const PAUSE_FACTOR = 20;

/** Only the policy that the user has chosen is scanned. */
export function BlockedCard({ policies }: { readonly policies: readonly Policy[] }): VNode | null {
  const [chosen, choose] = useState<string>();
  const offered = policies.filter(
    ({ name, blockFor, overrides }) => blockFor !== undefined || overrides > 0 || name === chosen,
  );
  if (offered.length === 0) return null;
  const rule = offered.find(({ name }) => name === chosen);
  return (
    <Card name="blocked" title="Blocked subjects">
      <div class="one-pager">
        {offered.map(({ name }) => (
          <button
            class="button small"
            type="button"
            key={name}
            aria-pressed={name === chosen}
            onClick={() => choose(name === chosen ? undefined : name)}
          >
            List for {name}
          </button>
        ))}
      </div>
      {rule && <Blocked key={rule.name} rule={rule} />}
    </Card>
  );
}

/** Returns one row more than is shown, if there is one. */
async function readBlocked(
  client: RaftallyClient,
  policy: string,
  signal: AbortSignal,
): Promise<readonly BlockedSubject[]> {
  const rows: BlockedSubject[] = [];
  for await (const row of client.policies.blocked(policy, { signal, timeoutMs: REQUEST_TIMEOUT_MS }))
    if (rows.push(row) > SHOWN_MAX) break;
  return rows;
}

function Blocked({ rule }: { readonly rule: Policy }): VNode {
  const { name: policy } = rule;
  const { writer } = useServices();
  const polled = usePoll({
    id: policy,
    read: (signal) => readBlocked(writer.client(), policy, signal),
    // A failed read may only have waited for its timeout.
    pauseMs: (readMs, hasFailed) => (hasFailed ? readMs : PAUSE_FACTOR * readMs),
    intervalMs: POLL_MS,
  });
  const { data, atMs, isReading, reload } = polled;
  const [unblocking, setUnblocking] = useState<string>();
  const [outcome, setOutcome] = useState<string>();
  const unblockButton = (row: BlockedSubject): VNode | string =>
    isAddressable(row) ? (
      <button
        class="button small"
        type="button"
        aria-haspopup="dialog"
        aria-label={`Unblock ${formatSubject(row.subject)}`}
        onClick={() => setUnblocking(row.subject)}
      >
        Unblock…
      </button>
    ) : (
      "–"
    );
  return (
    <>
      <PollStatus polled={polled} />
      {data?.length === 0 && <p class="list-status">{policy} blocks no subject.</p>}
      <Table
        label={`Subjects that ${policy} blocks`}
        rows={data?.slice(0, SHOWN_MAX) ?? []}
        columns={{
          Subject: (row) => <SubjectName key={row.subject} {...row} />,
          Reason: ({ reason }) =>
            reason === "override" ? `override of 0 in ${policy}` : `exceeded ${policy}`,
          Until: ({ until }) => (until === undefined ? "the override is removed" : formatTimestamp(until)),
          Action: unblockButton,
        }}
      />
      {data?.[SHOWN_MAX] && (
        <p class="faint small">For the other subjects, run raftally policy blocked {policy}.</p>
      )}
      {data?.some(({ shortened }) => shortened) && (
        <p class="faint small">To unblock a shortened subject, look up its whole name.</p>
      )}
      <div class="one-pager">
        <button class="button small" type="button" onClick={() => isReading || reload()}>
          Refresh
        </button>
        {data && <span class="faint small">Checked at {formatTime(atMs)}</span>}
        <span class="small" role="status">
          {outcome}
        </span>
      </div>
      {unblocking !== undefined && (
        <UnblockDialog
          target={{ policy, subject: unblocking, rule }}
          onDone={setOutcome}
          onSettled={reload}
          onClose={() => setUnblocking(undefined)}
        />
      )}
    </>
  );
}
