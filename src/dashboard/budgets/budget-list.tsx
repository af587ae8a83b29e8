/** A subject's budgets in one policy, with their usage in the running period. */

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import type { Budget, BudgetPage, SubjectLimit } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { Table } from "../app/table.tsx";
import { usePages } from "../counters/use-pages.tsx";
import { useRead } from "../counters/use-read.ts";
import { formatInteger, formatPercentages } from "../format.ts";
import { UsageBar } from "../limits/usage.tsx";
import { POLL_MS } from "../limits/use-limits.ts";
import { Field } from "../operations/field.tsx";
import { AddBudget, DeleteBudget, EditBudget } from "./budget-dialogs.tsx";
import { parseBudgetName } from "./budget-form.ts";

const PAGE_SIZE = 20;

interface BudgetListProps {
  readonly limit: SubjectLimit;
  /** The names that the policy lists. Undefined if the page may not see the policy. */
  readonly listed: readonly string[] | undefined;
  readonly mayChange: boolean;
  /** Grows with each change that the page makes. */
  readonly revision: number;
  readonly onSettled: () => void;
}

/** A dialog keeps the budget that it has opened with, even if a poll finds it changed or deleted. */
type Change = { readonly kind: "add" } | { readonly kind: "edit" | "delete"; readonly budget: Budget };

export function BudgetList({ limit, listed, mayChange, revision, onSettled }: BudgetListProps): VNode | null {
  const { policy, subject } = limit;
  const [change, setChange] = useState<Change>();
  const [outcome, onDone] = useState<string>();
  const [search, setSearch] = useState("");
  const name = parseBudgetName(search);
  const [all, pager] = usePages<BudgetPage>(
    { label: `Pages of budgets of ${policy}`, revision, intervalMs: POLL_MS, size: PAGE_SIZE },
    ({ budgets }, options) => budgets.page(policy, subject, options),
  );
  const [found, refreshFound] = useRead({
    id: name,
    intervalMs: POLL_MS,
    read: ({ budgets }, options) => budgets.page(policy, subject, { ...options, name }),
  });
  useLayoutEffect(refreshFound, [revision]);
  const read = name === undefined ? all : found;
  const isEmpty = !all.data?.budgets.length && !pager && all.error === undefined;
  if (isEmpty && !mayChange) return null;
  const dialog = { limit, onDone, onSettled, onClose: () => setChange(undefined) };
  return (
    <div class="budgets">
      <div class="one-pager">
        <h3>Budgets</h3>
        {mayChange && <DialogButton text="Add budget…" onClick={() => setChange({ kind: "add" })} />}
        <span class="small" role="status">
          {outcome}
        </span>
      </div>
      {(pager || search !== "") && (
        <Field
          label="Find a budget by its whole name"
          name={`budget-${policy}`}
          placeholder="project=web"
          value={search}
          onInput={({ currentTarget }) => setSearch(currentTarget.value)}
        />
      )}
      <ReadStatus {...read} />
      {read.data?.budgets.length === 0 && (
        <p class="faint">
          {name ? "There is no such budget." : `There are no budgets${pager ? " on this page" : ""}.`}
        </p>
      )}
      <BudgetTable
        limit={limit}
        budgets={read.data?.budgets ?? []}
        onChange={mayChange ? setChange : undefined}
      />
      {name === undefined && pager}
      {change?.kind === "add" && (
        <AddBudget listed={listed} onAdded={(added) => setSearch(pager ? added : "")} {...dialog} />
      )}
      {change?.kind === "edit" && <EditBudget budget={change.budget} {...dialog} />}
      {change?.kind === "delete" && <DeleteBudget budget={change.budget} {...dialog} />}
    </div>
  );
}

interface TableProps extends Pick<BudgetListProps, "limit"> {
  readonly budgets: readonly Budget[];
  /** Undefined if the user may not change the subject. */
  readonly onChange: ((change: Change) => void) | undefined;
}

function BudgetTable({ limit: { policy }, budgets, onChange }: TableProps): VNode {
  const actions = (budget: Budget): VNode => (
    <div class="one-pager">
      <DialogButton
        text="Edit…"
        label={`Edit ${visible(budget.name)}`}
        onClick={() => onChange?.({ kind: "edit", budget })}
      />
      <DialogButton
        text="Delete…"
        label={`Delete ${visible(budget.name)}`}
        onClick={() => onChange?.({ kind: "delete", budget })}
      />
    </div>
  );
  return (
    <Table
      label={`Budgets of ${policy}`}
      rows={budgets}
      rowKey={({ name }) => name}
      columns={{
        Budget: ({ name, max, ...usage }) => (
          <div class="subject-usage">
            <bdi>{visible(name)}</bdi>
            <UsageBar limit={max} {...usage} />
          </div>
        ),
        Limit: ({ max }) => formatInteger(max),
        Used: ({ used }) => <strong>{formatInteger(used)}</strong>,
        Held: ({ held }) => formatInteger(held),
        Left: (budget) => <Left {...budget} />,
        "Notify at": ({ notifyAt }) => (notifyAt ? formatPercentages(notifyAt) : "–"),
        ...(onChange && { Action: actions }),
      }}
    />
  );
}

/** Budgets never refuse recorded usage, so a budget can be exceeded. */
function Left({ max, used, remaining }: Budget): VNode {
  if (remaining > 0n) return <>{formatInteger(remaining)}</>;
  return (
    <span class="tag" data-tone="bad">
      {used > max ? `${formatInteger(used - max)} over` : "nothing"}
    </span>
  );
}

interface DialogButtonProps {
  readonly text: string;
  readonly label?: string;
  readonly onClick: () => void;
}

function DialogButton({ text, label, onClick }: DialogButtonProps): VNode {
  return (
    <button class="button small" type="button" aria-haspopup="dialog" aria-label={label} onClick={onClick}>
      {text}
    </button>
  );
}
