import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Policy } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { limitsAddress, subjectAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { useShortcuts } from "../app/shortcuts.tsx";
import { formatSubject } from "../format.ts";
import { Field, readField } from "../operations/field.tsx";
import { readUsage } from "./read-usage.ts";
import { type SubjectChange, SubjectDialog, type Target } from "./subject-dialog.tsx";
import { Usage } from "./usage.tsx";
import { useLimits } from "./use-limits.ts";

interface SubjectProps {
  readonly policies: readonly Policy[];
  readonly policy: string | undefined;
  readonly subject: string | undefined;
}

export function SubjectCard({ policies, policy, subject }: SubjectProps): VNode {
  const form = useRef<HTMLFormElement>(null);
  const focus = (): void => form.current?.querySelector<HTMLInputElement>("[name=subject]")?.focus();
  useShortcuts([{ key: "s", description: "look up a subject", run: focus }]);
  // Resetting discards what the user has typed, so that the fields show the subject of the new address.
  useLayoutEffect(() => form.current?.reset(), [policy, subject]);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    // Spaces are part of a subject.
    navigate(limitsAddress(readField(fields, "policy"), String(fields.get("subject"))));
  };
  return (
    <Card name="subject" title="Usage of a subject" span={5}>
      <form class="limits-lookup" ref={form} onSubmit={onSubmit}>
        <Field label="Policy" name="policy" required list="policy-names" defaultValue={policy ?? ""} />
        <Field label="Subject" name="subject" required defaultValue={subject ?? ""} />
        <button class="button small" type="submit">
          Look up
        </button>
        <datalist id="policy-names">
          {policies.map(({ name }) => (
            <option key={name} value={name} />
          ))}
        </datalist>
      </form>
      {policy === undefined || subject === undefined ? (
        <p class="faint">Look up a subject to see how much of its limit it has used.</p>
      ) : (
        <Subject
          key={`${policy}:${subject}`}
          policy={policy}
          subject={subject}
          rule={policies.find(({ name }) => name === policy)}
        />
      )}
    </Card>
  );
}

function Subject(target: Target): VNode {
  const { subject } = target;
  const [{ data, error }, refresh] = useLimits("subject", (client, options) =>
    readUsage(client, target, options),
  );
  const [change, setChange] = useState<SubjectChange>();
  const [outcome, setOutcome] = useState<string>();
  const mayChange = usePermissions()?.may("customers", keyPrefix(target)) === true;
  // Inapplicable buttons stay in place, so that the focus can return to them.
  const button = (kind: SubjectChange, label: string, isEnabled = true): VNode => (
    <button
      class="button small"
      type="button"
      aria-haspopup="dialog"
      aria-disabled={!isEnabled}
      onClick={() => isEnabled && setChange(kind)}
    >
      {label}
    </button>
  );
  return (
    <div class="limits-subject">
      <h3 class="mono">{formatSubject(data?.subject ?? subject)}</h3>
      <ReadStatus data={data} error={error} />
      {data !== undefined && <Usage {...data} />}
      <Link href={subjectAddress(subject)}>Refusals, plan, credit and past periods</Link>
      {data !== undefined && mayChange && (
        <div class="one-pager">
          {button("override", "Override…")}
          {button("remove", "Remove override…", data.override !== undefined)}
          {data.measure === undefined && button("reset", "Reset…")}
        </div>
      )}
      <p class="small" role="status">
        {outcome}
      </p>
      {data !== undefined && change !== undefined && (
        <SubjectDialog
          {...{ target, change, usage: data }}
          onDone={setOutcome}
          onSettled={refresh}
          onClose={() => setChange(undefined)}
        />
      )}
    </div>
  );
}

/** The prefix that the permissions for a subject must cover. The subject is escaped as in `service/limiter/subjects.ts`. */
export function keyPrefix({ policy, subject }: Omit<Target, "rule">): string {
  const hex = (character: string): string =>
    character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0");
  return `${policy}:${subject.replace(/[:%\p{Cc}]/gu, (character) => `%${hex(character)}`)}:`;
}
