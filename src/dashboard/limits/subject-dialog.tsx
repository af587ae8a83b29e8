import type { ComponentProps, VNode } from "preact";
import { useState } from "preact/hooks";
import { type FieldName, fieldNames, mapFields, POLICY_FIELDS } from "../../base/index.ts";
import type { Policy } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { SpentBudget } from "../budgets/spent-budget.tsx";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { formatInteger, formatSubject, formatTimestamp, parseInteger } from "../format.ts";
import { Dialog } from "../operations/dialog.tsx";
import { Field, readField, Select } from "../operations/field.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import type { Basis } from "../operations/stale-guard.tsx";
import { hasLimitData } from "../subjects/stored.ts";
import { SubjectForm } from "../subjects/subject-form.tsx";
import { describeOverwritten, fillForm, saveOverride } from "./override-form.ts";
import { isBudgetSpent, type LimitUsage, sumOverage } from "./read-usage.ts";
import { WriteOff } from "./write-off.tsx";

export interface Target {
  readonly policy: string;
  readonly subject: string;
  /** Undefined if the page may see the subject, but not its policy. */
  readonly rule: Policy | undefined;
}

const CHANGES = {
  override: {
    title: "Override the limit of",
    action: "Save",
    effect:
      "An empty field comes from the plan or the policy. The subject keeps what it has used, and a running period with usage ends on time.",
    done: "Saved the override.",
  },
  remove: {
    title: "Remove the override of",
    action: "Remove",
    effect: "The subject follows its plan or the policy again, and keeps what it has used.",
    done: "Removed the override.",
  },
  reset: {
    title: "Reset the usage of",
    action: "Reset",
    effect:
      "The subject's limit becomes available again, except for its holds. Counters keep their values, and budgets stay spent. This cannot be undone.",
    done: "Reset the usage.",
  },
} as const;

export type SubjectChange = keyof typeof CHANGES;

interface DialogProps extends RequestCallbacks {
  readonly target: Target;
  readonly change: SubjectChange;
  readonly usage: LimitUsage;
  readonly onDone: (outcome: string) => void;
}

const readTexts = (fields: FormData) => mapFields("override", (name) => readField(fields, name));

/** A reset overwrites only the usage, which changes all the time. */
function overrideBasis(
  { target: { policy, subject }, change, usage }: Pick<DialogProps, "target" | "change" | "usage">,
  stored: ReturnType<typeof fillForm>,
): Basis<LimitUsage> | undefined {
  if (change === "reset") return undefined;
  return {
    shown: usage,
    read: ({ policies }, options) => policies.subject(policy, subject, options),
    describe: ({ override }, fields) =>
      describeOverwritten(override, { stored, texts: change === "override" ? readTexts(fields) : undefined }),
  };
}

export function SubjectDialog({ target, change, usage, onDone, ...callbacks }: DialogProps): VNode {
  const { writer } = useServices();
  const { policy, subject, rule } = target;
  const { title, action, effect, done } = CHANGES[change];
  // A poll must not change the form while the user edits it.
  const [stored] = useState(() => fillForm(usage.override));
  const [max, setMax] = useState(change === "override" ? stored.max : "");
  const { blockedUntil } = usage;
  const inherited = { ...rule, ...usage.fromPlan };
  const send = async (fields: FormData): Promise<void> => {
    const { policies } = writer.client();
    const texts = readTexts(fields);
    const options = readReason(fields);
    if (change === "override") await saveOverride(writer.client(), target, { stored, texts }, options);
    else if (change === "remove") await policies.deleteOverride(policy, subject, options);
    else {
      const after = await policies.reset(policy, subject, options);
      if (isBudgetSpent(after))
        return onDone("Reset, but the total budget still leaves the subject nothing.");
      if (after.enforce && after.remaining === 0n)
        return onDone("Reset, but slots, holds or a limit of 0 still leave the subject nothing.");
    }
    onDone(
      change !== "reset" && blockedUntil
        ? `${done} The timed block stays until you reset the usage, or it ends.`
        : done,
    );
  };
  return (
    <Dialog title={`${title} ${formatSubject(subject)} in ${policy}`} onClose={callbacks.onClose}>
      <SubjectForm
        subject={subject}
        showsData={hasLimitData(usage)}
        basis={overrideBasis({ target, change, usage }, stored)}
        send={send}
        action={action}
        tone={change === "override" ? "primary" : "danger"}
        ifUnknown="The cluster did not confirm the change. Check the subject's usage before you try again."
        {...callbacks}
      >
        <p>{effect}</p>
        <Cautions
          {...{ policy, usage, change }}
          max={max ? (parseInteger(max) ?? usage.limit) : inherited.max}
        />
        {change === "override" &&
          fieldNames("override").map((name) => (
            <OverrideField
              key={name}
              {...{ name, rule }}
              initial={stored[name]}
              placeholder={`${inherited[name] ?? ""}`}
              onInput={({ currentTarget }) => name === "max" && setMax(currentTarget.value.trim())}
            />
          ))}
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

function Cautions({
  change,
  ...limit
}: ComponentProps<typeof WriteOff> & Pick<DialogProps, "change">): VNode {
  const { usage } = limit;
  return (
    <>
      {usage.blockedUntil !== undefined && (
        <p class="change-caution">
          The subject is blocked until {formatTimestamp(usage.blockedUntil)}.{" "}
          {change === "reset"
            ? "The reset lifts this block."
            : "Changing the override does not lift this block, but Reset does."}
        </p>
      )}
      <SpentBudget {...usage} />
      {change !== "reset" && <WriteOff {...limit} />}
      {change === "reset" && sumOverage(usage) > 0n && (
        <p class="change-caution">
          The overage of {formatInteger(sumOverage(usage))} stays due. To waive it, grant credit.
        </p>
      )}
    </>
  );
}

interface FieldProps
  extends Pick<Target, "rule">,
    Pick<ComponentProps<typeof Field>, "placeholder" | "onInput"> {
  readonly name: FieldName;
  readonly initial: string;
}

function OverrideField({ name, rule, initial, ...input }: FieldProps): VNode | null {
  const { kind, label = name, help, needs: [other, ...values] = [] } = POLICY_FIELDS[name];
  if (rule && other && !(values.length > 0 ? values.includes(rule[other] ?? "") : rule[other])) return null;
  const hint = `${help.replaceAll("`max`", "the limit").replaceAll("`", "")}.`;
  if (kind !== "boolean") return <Field {...{ name, label, hint }} {...input} defaultValue={initial} />;
  const [yes, no] = name === "enforce" ? ["Refuse", "Allow and count"] : ["Yes", "No"];
  const options = Object.entries({ "": "As in the plan or policy", true: yes, false: no });
  return <Select {...{ label, name, initial, options }} />;
}
