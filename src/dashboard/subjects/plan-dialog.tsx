import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Subject } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { limitsAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { formatInteger, formatSubject, formatTimestamp } from "../format.ts";
import { useLimits } from "../limits/use-limits.ts";
import { WriteOff } from "../limits/write-off.tsx";
import { Dialog } from "../operations/dialog.tsx";
import { Select } from "../operations/field.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import type { Basis } from "../operations/stale-guard.tsx";
import { describeOverride, describeRefusal, type PlanChange, resolveLimit } from "./plan-effects.ts";
import { hasCurrentData } from "./stored.ts";
import { SubjectForm } from "./subject-form.tsx";

interface DialogProps extends RequestCallbacks {
  readonly of: Subject;
  readonly onDone: (outcome: string) => void;
}

const FORM = {
  tone: "primary",
  ifUnknown: "The cluster did not confirm the change. It is safe to send this form again.",
} as const;

function planBasis(shown: Subject): Basis<Subject> {
  return {
    shown,
    read: ({ subjects }, options) => subjects.get(shown.subject, { ...options, limits: false }),
    describe({ plan, next }) {
      const name = (one: string | undefined): string => (one ? `the plan ${one}` : "no plan");
      const scheduled = next ? `, and ${name(next.plan)} from ${formatTimestamp(next.from)}` : "";
      return `The subject now has ${name(plan)}${scheduled}.`;
    },
  };
}

export function PlanDialog({ of, onDone, ...callbacks }: DialogProps): VNode {
  const { subject, plan = "", next } = of;
  const [chosen, choose] = useState(plan);
  const { writer } = useServices();
  const [plans] = useLimits("plans", (client, options) => client.plans.list(options), null);
  const [policies] = useLimits("policies", (client, options) => client.policies.list(options), null);
  const planned = plans.data?.find(({ name }) => name === chosen)?.limits;
  const changes = of.limits.map((usage) => ({
    usage,
    rule: policies.data?.find(({ name }) => name === usage.policy),
    planned: planned?.[usage.policy],
  }));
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
      <SubjectForm
        subject={subject}
        showsData={hasCurrentData(of)}
        basis={planBasis(of)}
        send={send}
        action="Change"
        {...FORM}
        {...callbacks}
      >
        <p>The plan applies at once. The subject keeps its usage, grants and overrides.</p>
        {next && <p class="change-caution">This cancels the scheduled change to {next.plan ?? "no plan"}.</p>}
        <Select
          label="Plan"
          name="plan"
          initial={chosen}
          onInput={({ currentTarget }) => choose(currentTarget.value)}
          options={[...names].map((name) => [name, describe(name)])}
        />
        {changes.map((change) => (
          <WriteOff
            key={change.usage.policy}
            policy={change.usage.policy}
            usage={change.usage}
            max={chosen === plan ? change.usage.limit : resolveLimit(change).max}
          />
        ))}
        {chosen !== plan &&
          (policies.data ?? policies.error) &&
          changes.map((change) => <Effects key={change.usage.policy} {...change} />)}
        <ReadStatus {...plans} />
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

function Effects(change: PlanChange): VNode {
  const { policy, subject } = change.usage;
  const refusal = describeRefusal(change);
  const override = describeOverride(change);
  return (
    <>
      {refusal && (
        <p class="change-caution" role="status">
          {refusal}
        </p>
      )}
      {override && (
        <p class="change-caution" role="status">
          {override} You can remove it under <Link href={limitsAddress(policy, subject)}>Limits</Link>.
        </p>
      )}
    </>
  );
}
