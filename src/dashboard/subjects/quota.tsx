/** A subject's periods and grants in one policy. */

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { PAGE_MAX, visible } from "../../base/index.ts";
import type { Grant, PeriodUnit, SubjectLimit, UsageRow } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { CsvButton } from "../app/csv-button.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { usePermissions } from "../app/permissions.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { useServices } from "../app/services.ts";
import { Table } from "../app/table.tsx";
import { BudgetList } from "../budgets/budget-list.tsx";
import { UNITS } from "../counters/periods.ts";
import { formatInteger, formatTimestamp } from "../format.ts";
import { measureWords } from "../limits/measures.ts";
import { keyPrefix } from "../limits/subject.tsx";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";
import { Breakdown } from "./breakdown.tsx";
import { VoidDialog, type VoidProps } from "./grant-dialogs.tsx";
import { RebillDialog } from "./rebill-dialog.tsx";
import { useRebillable } from "./rebillable.ts";
import { readStatementLines } from "./statement-csv.ts";

/** The numbers of past periods that the card offers. The largest fits one page. */
const RANGES = [12, 60, 600];

const ALLOWANCE_COLUMNS = {
  Limit: ({ limit, carried }: UsageRow) =>
    formatInteger(limit) + (carried ? ` (${formatInteger(carried)} used in another row)` : ""),
  Included: ({ included }: UsageRow) => formatInteger(included),
};

/** `revision` counts the page's changes. A grant that the overage uses up at once is not among the limit's grants. */
type QuotaProps = { readonly limit: SubjectLimit; readonly revision: number };

export function QuotaCard({
  limit,
  revision,
  ...callbacks
}: QuotaProps & Omit<VoidProps, "grant" | "onClose">): VNode {
  const { policy, subject } = limit;
  const permissions = usePermissions();
  const mayRead = permissions?.may("read", keyPrefix(limit));
  const mayChange = permissions?.may("customers", keyPrefix(limit));
  const [rebilling, setRebilling] = useState<UsageRow>();
  const [voiding, setVoiding] = useState<string>();
  const [grants, refresh] = useLimits(
    policy,
    (client, options) => client.grants.list(policy, subject, options),
    SLOW_POLL_MS,
  );
  useLayoutEffect(refresh, [limit.grants.length, revision]);
  const listed = useListedNames(policy);
  // The subject is polled more often than its list of grants.
  const shown = [...limit.grants, ...(grants.data ?? [])].find(({ id }) => id === voiding);
  const rebillable = useRebillable(limit, mayChange ? grants.data : undefined);
  const voidButton = ({ id, state }: Grant) =>
    (state === "live" || rebillable.includes(id)) && (
      <button class="button small" type="button" aria-haspopup="dialog" onClick={() => setVoiding(id)}>
        {state === "live" ? "Void…" : "Bill again…"}
      </button>
    );
  const rows = grants.data?.toSorted((a, b) => b.grantedAt.localeCompare(a.grantedAt)) ?? [];
  return (
    <Card name={`quota-${policy}`} title={`Usage of ${policy}`}>
      {mayRead ? (
        <Periods {...{ limit, revision, listed }} onRebill={mayChange ? setRebilling : undefined} />
      ) : (
        <p class="faint">You need the read permission to see periods.</p>
      )}
      {limit.measure === undefined && (
        <BudgetList
          {...{ limit, revision, listed }}
          mayChange={mayChange === true}
          onSettled={callbacks.onSettled}
        />
      )}
      <ReadStatus {...grants} />
      {rows.length > 0 && <h3>Grants</h3>}
      <Table
        label={`Grants of ${policy}`}
        rows={rows}
        columns={{
          Grant: ({ id }) => <bdi>{visible(id)}</bdi>,
          State: ({ state }) => state,
          Amount: ({ amount }) => formatInteger(amount),
          Spent: ({ used }) => formatInteger(used),
          Left: ({ remaining }) => formatInteger(remaining),
          Granted: ({ grantedAt }) => formatTimestamp(grantedAt),
          Expires: ({ expiresAt }) => (expiresAt ? formatTimestamp(expiresAt) : "never"),
          ...(mayChange && { Action: voidButton }),
        }}
      />
      {shown && (
        <VoidDialog limit={limit} grant={shown} {...callbacks} onClose={() => setVoiding(undefined)} />
      )}
      {rebilling && (
        <RebillDialog limit={limit} row={rebilling} {...callbacks} onClose={() => setRebilling(undefined)} />
      )}
    </Card>
  );
}

/** Returns the names of the labels that a policy lists, or undefined if the page may not see the policy. */
function useListedNames(policy: string): readonly string[] | undefined {
  const [{ data }] = useLimits("policies", (client, options) => client.policies.list(options), SLOW_POLL_MS);
  const rule = data?.find(({ name }) => name === policy);
  return rule && (rule.labels ?? []);
}

interface PeriodsProps extends QuotaProps {
  readonly listed: readonly string[] | undefined;
  /** Undefined if the user may not change the subject. */
  readonly onRebill: ((row: UsageRow) => void) | undefined;
}

function Periods({ limit: current, revision, listed = [], onRebill }: PeriodsProps): VNode {
  const { policy, subject, per, resetAt = Date.now() } = current;
  const { writer } = useServices();
  const [[range = 0, ...longer], setRanges] = useState(RANGES);
  const [chosen, choose] = useState<string>();
  // A newer node may have other units.
  const { ms } = UNITS[per as PeriodUnit] ?? UNITS.year;
  const since = new Date(Math.max(0, new Date(resetAt).getTime() - (range + 1) * ms));
  const query = { policy, subject, since, limit: PAGE_MAX };
  const [read, refresh] = useLimits(
    `${range} ${current.key}`,
    ({ usage }, options) => usage.page({ ...query, ...options }),
    SLOW_POLL_MS,
  );
  useLayoutEffect(refresh, [current.limit, current.grants.length, revision]);
  const rows = read.data?.usage.toSorted((a, b) => b.start.localeCompare(a.start)) ?? [];
  const shown = rows.find(({ key }) => key === chosen) ?? rows[0];
  const describeState = ({ key, closed, closesAt }: UsageRow): string => {
    if (closed || key === current.key) return closed ? "closed" : "running";
    return closesAt ? `closes ${formatTimestamp(closesAt)}` : "ended, never closes";
  };
  return (
    <>
      <ReadStatus {...read} />
      {rows.map((row) => (
        <AboveLimit key={row.key} row={row} />
      ))}
      {shown && <Breakdown {...{ policy, subject, shown, rows, listed }} />}
      <Table
        label={`Periods of ${policy}`}
        rows={rows}
        columns={{
          Period: ({ key, start }) => (
            <button
              class="button small"
              type="button"
              aria-pressed={key === shown?.key}
              onClick={() => choose(key)}
            >
              {/[@~][^:]*$/.test(key) ? `from ${formatTimestamp(start)}` : key.split(":")[2]}
            </button>
          ),
          State: describeState,
          [measureWords(current.measure).used]: ({ used }: UsageRow) => (
            <strong>{formatInteger(used)}</strong>
          ),
          ...(rows.some(({ limit, included, carried }) => limit || included || carried) && ALLOWANCE_COLUMNS),
          "From credit": ({ granted }) => formatInteger(granted),
          Overage: ({ overage }) => formatInteger(overage),
          Statement: ({ key }) => (
            <CsvButton
              id={key}
              file={`${key}.csv`}
              saved="Saved."
              readLines={(signal) => readStatementLines(writer.client(), key, signal)}
            />
          ),
          ...(onRebill && {
            Action: (row: UsageRow) => !row.closed && <RebillButton onClick={() => onRebill(row)} />,
          }),
        }}
      />
      <p class="one-facts">
        {read.data?.usage.length === 0 ? "No usage" : "Periods with usage"} in the last {range} {per}s.
        {rows.some(({ limit }) => limit !== current.limit) &&
          " Periods that ended before a plan was assigned, such as imported ones, do not have its limit."}
        {read.data?.warnings && " Some periods may have expired."}
        {longer.length > 0 && (
          <button class="button small" type="button" onClick={() => setRanges(longer)}>
            Look further back
          </button>
        )}
      </p>
    </>
  );
}

function RebillButton({ onClick }: { readonly onClick: () => void }): VNode {
  return (
    <button class="button small" type="button" aria-haspopup="dialog" onClick={onClick}>
      Rebill…
    </button>
  );
}

function AboveLimit({ row: { key, aboveLimit, closed } }: { readonly row: UsageRow }): VNode | null {
  // A closed period cannot be rebilled.
  if (aboveLimit === undefined || closed) return null;
  return (
    <p class="change-caution">
      After a change of limit or of plan, the included usage of <bdi>{visible(key)}</bdi> is{" "}
      {formatInteger(aboveLimit)} above its limit. If the higher limit was a mistake,{" "}
      <ManualLink path="/docs/how-to/support#undo-a-mistaken-plan">rebill the period</ManualLink>.
    </p>
  );
}
