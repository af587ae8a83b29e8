/** The dialog that divides the usage of a subject's open period again, under its present limit. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatRemedy, visible } from "../../base/index.ts";
import type { RebilledRow, SubjectLimit, UsageRow } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { useServices } from "../app/services.ts";
import { Table } from "../app/table.tsx";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { useRead } from "../counters/use-read.ts";
import { formatInteger } from "../format.ts";
import { POLL_MS } from "../limits/use-limits.ts";
import { Dialog } from "../operations/dialog.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import { SubjectForm } from "./subject-form.tsx";

const IF_UNKNOWN = "The cluster did not confirm the change. It is safe to send this form again.";

interface RebillProps extends RequestCallbacks {
  readonly limit: SubjectLimit;
  readonly row: UsageRow;
  readonly onDone: (outcome: string) => void;
}

export function RebillDialog({ limit: { policy, subject }, row, onDone, ...callbacks }: RebillProps): VNode {
  const { writer } = useServices();
  const [force, setForce] = useState(false);
  const period = { at: row.start, force };
  const [preview] = useRead({
    id: `${row.key} ${force}`,
    intervalMs: POLL_MS,
    read: ({ policies }, options) =>
      policies.rebill(policy, subject, { ...options, ...period, dryRun: true }),
  });
  const send = async (fields: FormData): Promise<void> => {
    const { changed, after, leftOut } = await writer
      .client()
      .policies.rebill(policy, subject, { ...readReason(fields), ...period });
    const parts = `${formatInteger(after.granted)} from credit, and an overage of ${formatInteger(after.overage)}`;
    onDone(
      changed
        ? `The period now has ${parts}.`
        : `Nothing was changed. ${leftOut?.detail ?? `The period has ${parts}.`}`,
    );
  };
  const form = { subject, showsData: true, send, isDisabled: preview.data?.changed !== true, ...callbacks };
  return (
    <Dialog title={`Rebill ${visible(row.key)}?`} onClose={callbacks.onClose}>
      <SubjectForm action="Rebill" tone="danger" ifUnknown={IF_UNKNOWN} {...form}>
        <p>This divides the period's usage as if the present limit had always applied.</p>
        <label class="change-force">
          <input type="checkbox" checked={force} onChange={() => setForce(!force)} />
          Force it: the subject's changes of plan or override in this period, and its voided grants, were
          mistakes
        </label>
        <ReadStatus {...preview} />
        {preview.data && <Preview result={preview.data} />}
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

function Preview({ result }: { readonly result: RebilledRow }): VNode {
  const { before, after, leftOut, changed, voided, largerLimit, beyondMaxOverage, held } = result;
  if (leftOut !== undefined)
    return (
      <p class="change-caution">
        {leftOut.detail} {formatRemedy(leftOut.amount, formatInteger)}
      </p>
    );
  if (!changed) return <p>Nothing would change.</p>;
  const notes = [
    voided && `Voided grants had paid ${formatInteger(voided)}.`,
    largerLimit && `This also bills the usage made under the larger limit of ${formatInteger(largerLimit)}.`,
    beyondMaxOverage && `${formatInteger(beyondMaxOverage)} of the overage is beyond maxOverage.`,
    held > 0n && `Repeat this when the ${formatInteger(held)} held are settled.`,
  ].filter(Boolean);
  return (
    <>
      <Table
        label="The period before and after"
        rows={[
          { name: "Now", ...before },
          { name: "Afterwards", ...after },
        ]}
        columns={{
          Usage: ({ name }) => name,
          Included: ({ included }) => formatInteger(included),
          "From credit": ({ granted }) => formatInteger(granted),
          Overage: ({ overage }) => formatInteger(overage),
        }}
      />
      {notes.length > 0 && <p class="change-caution">{notes.join(" ")}</p>}
    </>
  );
}
