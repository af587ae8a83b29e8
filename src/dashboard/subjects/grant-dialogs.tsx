/** The dialogs that grant a subject credit, and void a grant. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { greater, lesser, visible } from "../../base/index.ts";
import { type Grant, Refused, type Subject, type SubjectLimit } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { useServices } from "../app/services.ts";
import { SpentBudget } from "../budgets/spent-budget.tsx";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { Figures } from "../counters/figures.tsx";
import { useRead } from "../counters/use-read.ts";
import { EXPIRY_HINT, parseOptionalExpiry } from "../expiry.ts";
import { formatInteger, formatSubject, formatTimestamp, parseInteger } from "../format.ts";
import { parseAmount } from "../limits/override-form.ts";
import { isBlocked, sumOverage } from "../limits/read-usage.ts";
import { POLL_MS, useLimits } from "../limits/use-limits.ts";
import { loadFromTab, saveInTab } from "../live/tab-storage.ts";
import { randomKey } from "../live/writer.ts";
import { Dialog } from "../operations/dialog.tsx";
import { Field, readField, Select } from "../operations/field.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import { hasCurrentData } from "./stored.ts";
import { SubjectForm } from "./subject-form.tsx";

const IF_UNKNOWN = "The cluster did not confirm the change. It is safe to send this form again.";

interface GrantProps extends RequestCallbacks {
  readonly of: Subject;
  readonly quotas: readonly SubjectLimit[];
  readonly onDone: (outcome: string) => void;
}

/** The fields of the form. */
type Draft = Readonly<Record<"policy" | "amount" | "expires" | "grant", string>>;

/** The signs that a quota is the one that needs credit, from the strongest to the weakest. */
const SIGNS: readonly ((quota: SubjectLimit) => boolean)[] = [
  (quota) => sumOverage(quota) > 0n || (quota.used > 0n && quota.remaining === 0n),
  ({ used, held, grants }) => Boolean(used || held) || grants.length > 0,
  ({ source, limit }) => source !== "policy" && limit > 0n,
  () => true,
];

/** Returns "" if several quotas are equally likely, because credit in the wrong one does not help the customer. */
function suggestPolicy(quotas: readonly SubjectLimit[]): string {
  const [first, second] = SIGNS.map((sign) => quotas.filter(sign)).find(({ length }) => length > 0) ?? [];
  return first !== undefined && second === undefined ? first.policy : "";
}

export function GrantDialog({ of, quotas, onDone, ...callbacks }: GrantProps): VNode {
  const { subject } = of;
  const { writer } = useServices();
  // An unconfirmed grant survives a reload, so that the next attempt has the same ID.
  const name = `grant ${subject}`;
  const [unconfirmed] = useState(
    (): Draft | undefined => JSON.parse(loadFromTab(name) ?? "null") ?? undefined,
  );
  const [draft, setDraft] = useState(
    () =>
      unconfirmed ?? {
        policy: suggestPolicy(quotas),
        amount: "",
        expires: "",
        grant: `dashboard-${randomKey().slice(0, 12)}`,
      },
  );
  const quota = quotas.find(({ policy }) => policy === draft.policy);
  const field = (key: keyof Draft) => ({
    name: key,
    value: draft[key],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
      setDraft((old) => ({ ...old, [key]: value })),
  });
  const send = async (fields: FormData): Promise<void> => {
    const text = (key: keyof Draft): string => readField(fields, key);
    if (quota === undefined) throw new Error("Choose a policy.");
    const settings = {
      amount: parseAmount("amount", text("amount")),
      expires: parseOptionalExpiry(text("expires")),
    };
    const earlier = loadFromTab(name);
    saveInTab(name, JSON.stringify(draft));
    try {
      const { changed } = await writer
        .client()
        .grants.put(text("policy"), subject, text("grant"), settings, readReason(fields));
      saveInTab(name, undefined);
      onDone(`${changed ? "Granted" : "This ID has already granted"} ${formatInteger(settings.amount)}.`);
    } catch (error) {
      if (error instanceof Refused) saveInTab(name, earlier);
      throw error;
    }
  };
  const form = { subject, showsData: hasCurrentData(of), send, ...callbacks };
  const options = quotas.map(({ policy }) => [policy, policy] as const);
  return (
    <Dialog title={`Grant credit to ${formatSubject(subject)}`} onClose={callbacks.onClose}>
      <SubjectForm action="Grant" tone="primary" ifUnknown={IF_UNKNOWN} {...form}>
        <p>Credit pays for usage beyond the limit, starting with the running period's overage.</p>
        <Blocks limits={of.limits} />
        {unconfirmed && (
          <p class="change-caution">This grant was not confirmed. Sending it again grants only once.</p>
        )}
        <Select
          label="Policy"
          {...field("policy")}
          initial={draft.policy}
          options={quota ? options : [[draft.policy, "Choose a policy"], ...options]}
        />
        <Field label="Amount" required {...field("amount")} />
        {quota && <Preview quota={quota} draft={draft} />}
        <Field label="Expires" placeholder="never" hint={EXPIRY_HINT} {...field("expires")} />
        <Field
          label="ID"
          required
          hint="Each ID, such as a ticket's number, grants once."
          {...field("grant")}
        />
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

function Blocks({ limits }: Pick<Subject, "limits">): VNode {
  return (
    <>
      {limits.filter(isBlocked).map(({ policy, blockedUntil }) => (
        <p class="change-caution" key={policy}>
          Credit lifts no block. Calls in {policy} stay refused until{" "}
          {blockedUntil ? formatTimestamp(blockedUntil) : "the override of 0 is removed"}.
        </p>
      ))}
    </>
  );
}

function Preview({ quota, draft }: { readonly quota: SubjectLimit; readonly draft: Draft }): VNode {
  const { policy, subject, grants } = quota;
  // The limit lacks spent and voided grants. This list has them, but lacks grants made since the dialog opened.
  const [{ data: earlier = [] }] = useLimits(
    `grants ${policy} ${subject}`,
    (client, options) => client.grants.list(policy, subject, options),
    null,
  );
  const credit = grants.reduce((sum, { remaining }) => sum + remaining, 0n);
  const known = [...grants, ...earlier].find(({ id }) => id === draft.grant.trim());
  const amount = known ? 0n : greater(0n, parseInteger(draft.amount.trim()) ?? 0n);
  const paid = lesser(amount, sumOverage(quota));
  const after = credit + amount - paid;
  return (
    <>
      <Figures
        figures={{ "Credit now": credit, ...(paid > 0n && { "Pays overage": paid }), "Credit after": after }}
      />
      <SpentBudget {...quota} />
      {quota.measure && (
        <p class="change-caution">
          Credit is spent, so it raises the {quota.measure === "peak" ? "allowed peak" : "number of users"}{" "}
          for one period only. To raise it in every period, override the limit.
        </p>
      )}
      {known && (
        <p class="change-caution">
          This ID has already granted {formatInteger(known.amount)}. To grant more, enter another ID.
        </p>
      )}
    </>
  );
}

export interface VoidProps extends RequestCallbacks {
  readonly limit: SubjectLimit;
  readonly grant: Grant;
  readonly onDone: (outcome: string) => void;
}

export function VoidDialog({ limit: { policy, subject }, grant, onDone, ...callbacks }: VoidProps): VNode {
  const { writer } = useServices();
  const [isLive] = useState(grant.state === "live");
  const [rebill, setRebill] = useState(!isLive);
  const [preview] = useRead({
    id: rebill ? grant.id : undefined,
    intervalMs: POLL_MS,
    read: ({ grants }, options) =>
      grants.void(policy, subject, grant.id, { ...options, rebill, dryRun: true }),
  });
  const send = async (fields: FormData): Promise<void> => {
    const { used, rebilled } = await writer
      .client()
      .grants.void(policy, subject, grant.id, { ...readReason(fields), rebill });
    const billed = rebilled ? ` ${formatInteger(rebilled.amount)} is billed again.` : "";
    onDone(`${isLive ? "Voided the grant. " : ""}${formatInteger(used)} stays spent.${billed}`);
  };
  const shown = rebill ? preview.data : undefined;
  const { used } = shown ?? grant;
  const form = { subject, showsData: true, send, isDisabled: rebill && shown === undefined, ...callbacks };
  const title = isLive
    ? `Void the grant ${visible(grant.id)}?`
    : `Bill the usage of ${visible(grant.id)} again?`;
  return (
    <Dialog title={title} onClose={callbacks.onClose}>
      <SubjectForm action={isLive ? "Void" : "Bill again"} tone="danger" ifUnknown={IF_UNKNOWN} {...form}>
        <Figures figures={{ Granted: grant.amount, "Stays spent": used, Forfeited: grant.amount - used }} />
        <label class="change-force">
          <input type="checkbox" checked={rebill} disabled={!isLive} onChange={() => setRebill(!rebill)} />
          Bill the usage again that this grant has paid for in the running period
        </label>
        {rebill && <ReadStatus {...preview} />}
        {shown?.rebilled && (
          <Figures
            figures={{ "Billed again": shown.rebilled.amount, "As overage": shown.rebilled.overage }}
          />
        )}
        <p>
          {rebill ? "The limit and other grants pay first." : "The usage stays paid."} This cannot be undone.
        </p>
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}
