/** The dialogs that add, edit and delete a subject's budget. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { TOTAL_BUDGET, visible } from "../../base/index.ts";
import type {
  Budget,
  BudgetSettings,
  CallOptions,
  RaftallyClient,
  SubjectLimit,
} from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { Figures } from "../counters/figures.tsx";
import { formatInteger, formatList, formatPercentages, formatSubject, parseInteger } from "../format.ts";
import { parseAmount } from "../limits/override-form.ts";
import { Dialog } from "../operations/dialog.tsx";
import { Field, readField } from "../operations/field.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import type { Basis } from "../operations/stale-guard.tsx";
import { hasLimitData } from "../subjects/stored.ts";
import { SubjectForm } from "../subjects/subject-form.tsx";
import { BUDGET_NAME_PROBLEM, parseBudgetName, parsePercentages } from "./budget-form.ts";

const IF_UNKNOWN = "The cluster did not confirm the change. It is safe to send this form again.";

interface DialogProps extends RequestCallbacks {
  readonly limit: SubjectLimit;
  readonly onDone: (outcome: string) => void;
}

interface AddProps extends DialogProps {
  /** The names that the policy lists. Undefined if the page may not see the policy. */
  readonly listed: readonly string[] | undefined;
  readonly onAdded: (name: string) => void;
}

type ChangeProps = DialogProps & { readonly budget: Budget };

async function readBudget(
  { budgets }: RaftallyClient,
  { policy, subject }: SubjectLimit,
  name: string,
  options: CallOptions = {},
): Promise<Budget | undefined> {
  return (await budgets.page(policy, subject, { ...options, name })).budgets[0];
}

function budgetBasis(limit: SubjectLimit, shown: Budget): Basis<Budget | undefined> {
  return {
    shown,
    read: (client, options) => readBudget(client, limit, shown.name, options),
    describe(budget) {
      if (budget === undefined) return "The budget has been deleted.";
      const notices = budget.notifyAt ? `, and notifies at ${formatPercentages(budget.notifyAt)}` : "";
      return `The budget now has a limit of ${formatInteger(budget.max)}${notices}.`;
    },
  };
}

function readSettings(fields: FormData): BudgetSettings {
  return {
    max: parseAmount("limit", readField(fields, "max")),
    notifyAt: parsePercentages(readField(fields, "notifyAt")) ?? null,
  };
}

function describeNames(listed: AddProps["listed"]): string {
  if (listed === undefined)
    return "Enter total, or a label whose name the policy lists, such as project=web.";
  return listed.length === 0
    ? "Only total is possible, because the policy lists no labels."
    : `Enter total, or a label such as ${listed[0]}=web. The policy lists ${formatList(listed)}.`;
}

export function AddBudget({ limit, listed, onAdded, onDone, ...callbacks }: AddProps): VNode {
  const { writer } = useServices();
  const { policy, subject } = limit;
  const send = async (fields: FormData): Promise<void> => {
    const name = parseBudgetName(readField(fields, "budget"));
    if (name === undefined) throw new Error(BUDGET_NAME_PROBLEM);
    const settings = readSettings(fields);
    // The request would silently replace a budget that is new, or on another page of the list.
    const existing = await readBudget(writer.client(), limit, name);
    if (existing !== undefined)
      throw new Error(
        `This budget exists already, with a limit of ${formatInteger(existing.max)}. Edit it instead.`,
      );
    await writer.client().budgets.put(policy, subject, name, settings, readReason(fields));
    onAdded(name);
    onDone(`Added the budget ${visible(name)}.`);
  };
  const form = { subject, showsData: hasLimitData(limit), send, ...callbacks };
  return (
    <Dialog title={`Add a budget for ${formatSubject(subject)} in ${policy}`} onClose={callbacks.onClose}>
      <SubjectForm action="Add" tone="primary" ifUnknown={IF_UNKNOWN} {...form}>
        <p>
          A budget refuses calls beyond its limit in each period, and never changes the bill. The running
          period's earlier usage counts.
        </p>
        <Field
          label="Budget"
          name="budget"
          required
          list="budget-names"
          defaultValue={listed?.length === 0 ? TOTAL_BUDGET : ""}
          hint={describeNames(listed)}
        />
        <datalist id="budget-names">
          {[TOTAL_BUDGET, ...(listed ?? []).map((name) => `${name}=`)].map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
        <Field label="Limit" name="max" required />
        <NotifyField />
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

export function EditBudget({ limit, budget, onDone, ...callbacks }: ChangeProps): VNode {
  const { writer } = useServices();
  const { policy, subject } = limit;
  const { name, used, held } = budget;
  const [max, setMax] = useState(formatInteger(budget.max));
  const send = async (fields: FormData): Promise<void> => {
    const { changed } = await writer
      .client()
      .budgets.put(policy, subject, name, readSettings(fields), readReason(fields));
    onDone(changed ? `Changed the budget ${visible(name)}.` : "The budget stays the same.");
  };
  const amount = parseInteger(max.trim());
  const form = { subject, showsData: true, basis: budgetBasis(limit, budget), send, ...callbacks };
  return (
    <Dialog title={`Edit the budget ${visible(name)}`} onClose={callbacks.onClose}>
      <SubjectForm action="Save" tone="primary" ifUnknown={IF_UNKNOWN} {...form}>
        <Figures figures={{ Used: used, Held: held }} />
        <Field
          label="Limit"
          name="max"
          required
          value={max}
          onInput={({ currentTarget }) => setMax(currentTarget.value)}
        />
        {amount !== undefined && amount <= used + held && (
          <p class="change-caution" role="status">
            This limit leaves nothing, so the budget will refuse the next call.
          </p>
        )}
        <NotifyField initial={budget.notifyAt} />
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

export function DeleteBudget({ limit, budget, onDone, ...callbacks }: ChangeProps): VNode {
  const { writer } = useServices();
  const { policy, subject } = limit;
  const name = visible(budget.name);
  const send = async (fields: FormData): Promise<void> => {
    await writer.client().budgets.delete(policy, subject, budget.name, readReason(fields));
    onDone(`Deleted the budget ${name}.`);
  };
  const form = { subject, showsData: true, basis: budgetBasis(limit, budget), send, ...callbacks };
  return (
    <Dialog title={`Delete the budget ${name}?`} onClose={callbacks.onClose}>
      <SubjectForm action="Delete" tone="danger" ifUnknown={IF_UNKNOWN} {...form}>
        <p>The quota and the other budgets still apply, and the usage stays recorded.</p>
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

function NotifyField({ initial = [] }: { readonly initial?: readonly number[] | undefined }): VNode {
  return (
    <Field
      label="Notify at"
      name="notifyAt"
      placeholder="optional"
      defaultValue={initial.join(", ")}
      hint="Percentages of the limit, such as 80, 100. Each stores one notice in a period."
    />
  );
}
