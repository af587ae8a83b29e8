import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { OverrideSettings, Policy, SubjectUsage } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { formatSubject } from "../format.ts";
import { Dialog } from "../operations/dialog.tsx";
import { Field, readField } from "../operations/field.tsx";
import { type RequestCallbacks, RequestForm } from "../operations/request-form.tsx";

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
    effect: "An empty field comes from the policy. The subject keeps what it has used.",
    done: "Saved the override.",
  },
  remove: {
    title: "Remove the override of",
    action: "Remove",
    effect: "The subject follows the policy again, and keeps what it has used.",
    done: "Removed the override.",
  },
  reset: {
    title: "Reset the usage of",
    action: "Reset",
    effect:
      "The subject's whole limit becomes available again. Counters keep their values. This cannot be undone.",
    done: "Reset the usage.",
  },
} as const;

export type SubjectChange = keyof typeof CHANGES;

interface DialogProps extends RequestCallbacks {
  readonly target: Target;
  readonly change: SubjectChange;
  readonly override: SubjectUsage["override"];
  readonly onDone: (outcome: string) => void;
}

export function SubjectDialog({ target, change, override, onDone, ...callbacks }: DialogProps): VNode {
  const { writer } = useServices();
  const { policy, subject, rule } = target;
  const { title, action, effect, done } = CHANGES[change];
  const send = async (fields: FormData): Promise<void> => {
    const { policies } = writer.client();
    if (change === "override") await policies.override(policy, subject, readSettings(fields));
    else if (change === "remove") await policies.deleteOverride(policy, subject);
    else await policies.reset(policy, subject);
    onDone(done);
  };
  return (
    <Dialog title={`${title} ${formatSubject(subject)} in ${policy}`} onClose={callbacks.onClose}>
      <RequestForm
        send={send}
        action={action}
        tone={change === "override" ? "primary" : "danger"}
        ifUnknown="The cluster did not confirm the change. Check the subject's usage before you try again."
        {...callbacks}
      >
        <p>{effect}</p>
        {change === "override" && <OverrideFields rule={rule} override={override} />}
      </RequestForm>
    </Dialog>
  );
}

/** Saving replaces the whole override, so the form has every field that fits the policy. */
function OverrideFields({ rule, override }: Pick<Target, "rule"> & Pick<DialogProps, "override">): VNode {
  // A poll must not change the form while the user edits it.
  const [initial] = useState(override);
  const field = (name: "max" | "burst" | "zone" | "anchor", label: string, hint: string): VNode => (
    <Field
      {...{ name, label, hint }}
      defaultValue={`${initial?.[name] ?? ""}`}
      placeholder={`${rule?.[name] ?? ""}`}
    />
  );
  const [enforce, setEnforce] = useState(`${initial?.enforce ?? ""}`);
  return (
    <>
      {field(
        "max",
        "Limit",
        `The total cost that is allowed per ${rule?.window ?? rule?.per ?? "window or period"}.`,
      )}
      {(rule === undefined || rule.algorithm === "bucket") &&
        field("burst", "Burst", "The most that a bucket allows at once.")}
      {(rule === undefined || rule.per !== undefined) &&
        field("zone", "Time zone", "Such as Europe/Berlin. A running period with usage still ends on time.")}
      {(rule === undefined || rule.per === "month") &&
        field("anchor", "Anchor", "The date from which months are counted, such as 2026-01-31.")}
      <div class="ops-field">
        <label for="field-enforce">Calls over the limit</label>
        <select
          class="field"
          id="field-enforce"
          name="enforce"
          value={enforce}
          onChange={({ currentTarget }) => setEnforce(currentTarget.value)}
        >
          <option value="">As in the policy</option>
          <option value="true">Refuse</option>
          <option value="false">Allow and count</option>
        </select>
      </div>
    </>
  );
}

/** @throws {Error} with a message for the user. */
function readSettings(fields: FormData): OverrideSettings {
  const [max, burst, zone, anchor, enforce] = ["max", "burst", "zone", "anchor", "enforce"].map((name) =>
    readField(fields, name),
  );
  if (!(max || burst || zone || anchor || enforce)) throw new Error("Set at least one field.");
  return {
    ...(max && { max: parseAmount("limit", max) }),
    ...(burst && { burst: parseAmount("burst", burst) }),
    ...(zone && { zone }),
    ...(anchor && { anchor }),
    ...(enforce && { enforce: enforce === "true" }),
  };
}

/** Accepts thousands separators, because the page shows numbers with them. */
function parseAmount(name: string, text: string): bigint {
  if (/^(?:\d+|\d{1,3}(?:,\d{3})+)$/.test(text)) return BigInt(text.replaceAll(",", ""));
  throw new Error(`The ${name} must be a whole number, such as 500.`);
}
