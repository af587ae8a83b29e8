import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Subject, SubjectLimit } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { formatInteger, formatSubject } from "../format.ts";
import { useLimits } from "../limits/use-limits.ts";
import { WriteOff } from "../limits/write-off.tsx";
import { Dialog } from "../operations/dialog.tsx";
import { Select } from "../operations/field.tsx";
import { type RequestCallbacks, RequestForm } from "../operations/request-form.tsx";

interface DialogProps extends RequestCallbacks {
  readonly of: Subject;
  readonly onDone: (outcome: string) => void;
}

const FORM = {
  tone: "primary",
  ifUnknown: "The cluster did not confirm the change. It is safe to send this form again.",
} as const;

export function PlanDialog({ of, onDone, ...callbacks }: DialogProps): VNode {
  const { subject, plan = "", next } = of;
  const [chosen, choose] = useState(plan);
  const { writer } = useServices();
  const [plans] = useLimits("plans", (client, options) => client.plans.list(options), null);
  const [policies] = useLimits("policies", (client, options) => client.policies.list(options), null);
  const findMax = ({ policy, override, limit }: SubjectLimit): bigint | undefined => {
    if (chosen === plan) return limit;
    const planned = plans.data?.find(({ name }) => name === chosen)?.limits[policy];
    return override?.max ?? planned?.max ?? policies.data?.find(({ name }) => name === policy)?.max;
  };
  const send = async (fields: FormData): Promise<void> => {
    const { changed, warnings = [] } = await writer
      .client()
      .subjects.update(subject, { plan: chosen || null, ...(next && { next: null }) }, readReason(fields));
    const details = warnings.flatMap(({ code, detail }) => (code === "INCLUDED_ABOVE_LIMIT" ? detail : []));
    onDone([changed ? "Changed the plan." : "The plan stays the same.", ...details].join(" "));
  };
  const names = new Set(["", plan, ...(plans.data ?? []).map(({ name }) => name)]);
  const describe = (name: string): string => {
    const limits = Object.entries(plans.data?.find((one) => one.name === name)?.limits ?? {});
    const amounts = limits.flatMap(([policy, { max }]) =>
      max === undefined ? [] : `${policy} ${formatInteger(max)}`,
    );
    return [name || "No plan", ...amounts].join(" · ");
  };
  return (
    <Dialog title={`Change the plan of ${formatSubject(subject)}`} onClose={callbacks.onClose}>
      <RequestForm send={send} action="Change" {...FORM} {...callbacks}>
        <p>The plan applies at once. The subject keeps its usage, grants and overrides.</p>
        {next && <p class="change-caution">This cancels the scheduled change to {next.plan ?? "no plan"}.</p>}
        <Select
          label="Plan"
          name="plan"
          initial={chosen}
          onInput={({ currentTarget }) => choose(currentTarget.value)}
          options={[...names].map((name) => [name, describe(name)])}
        />
        {of.limits.map((usage) => (
          <WriteOff key={usage.policy} policy={usage.policy} usage={usage} max={findMax(usage)} />
        ))}
        <ReadStatus {...plans} />
        <ReasonField />
      </RequestForm>
    </Dialog>
  );
}
