import type { VNode } from "preact";
import type { RaftallyClient, ReasonOptions } from "../../client/index.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { formatSubject, formatTimestamp } from "../format.ts";
import { Dialog } from "../operations/dialog.tsx";
import type { RequestCallbacks } from "../operations/request-form.tsx";
import { SubjectForm } from "../subjects/subject-form.tsx";
import { isBlocked, isBlockedByOverride, readUsage } from "./read-usage.ts";
import type { Target } from "./subject-dialog.tsx";
import { useLimits } from "./use-limits.ts";
import { WriteOff } from "./write-off.tsx";

interface UnblockProps extends RequestCallbacks {
  readonly target: Target;
  readonly onDone: (outcome: string) => void;
}

export function UnblockDialog({ target, onDone, ...callbacks }: UnblockProps): VNode {
  const { writer } = useServices();
  const { policy, subject, rule } = target;
  const [read] = useLimits("unblock", (client, options) => readUsage(client, target, options));
  const { data: usage } = read;
  return (
    <Dialog title={`Unblock ${formatSubject(subject)} in ${policy}`} onClose={callbacks.onClose}>
      <SubjectForm
        subject={subject}
        showsData
        send={async (fields) => onDone(await unblock(writer.client(), target, readReason(fields)))}
        action="Unblock"
        tone="primary"
        ifUnknown="The cluster did not confirm the change. You can safely try again."
        isDisabled={usage === undefined || !isBlocked(usage)}
        {...callbacks}
      >
        <ReadStatus {...read} />
        {usage && !isBlocked(usage) && <p>The subject is not blocked any more.</p>}
        {usage && isBlockedByOverride(usage) && (
          <>
            <p>
              The limit of 0 is removed from the override, so the limit of the plan or the policy applies. The
              override's other fields stay.
            </p>
            <WriteOff {...{ policy, usage }} max={usage.fromPlan?.max ?? rule?.max} />
          </>
        )}
        {usage?.blockedUntil !== undefined && (
          <p>
            The subject is blocked until {formatTimestamp(usage.blockedUntil)}. Unblock lifts this block, and
            resets the subject's usage.
          </p>
        )}
        <ReasonField />
      </SubjectForm>
    </Dialog>
  );
}

/** Returns the outcome as a sentence. */
async function unblock(
  { policies }: RaftallyClient,
  { policy, subject }: Target,
  options: ReasonOptions,
): Promise<string> {
  const name = formatSubject(subject);
  let usage = await policies.subject(policy, subject);
  if (!isBlocked(usage)) return `${name} was not blocked any more.`;
  if (isBlockedByOverride(usage)) {
    await policies.updateOverride(policy, subject, { max: null }, options);
    usage = await policies.subject(policy, subject);
  }
  // With `blockFor`, a call that the limit of 0 has refused has started a timed block too.
  if (usage.blockedUntil !== undefined) usage = await policies.reset(policy, subject, options);
  return usage.enforce && usage.remaining === 0n
    ? `Unblocked ${name}, but it has nothing left, so its calls are still refused.`
    : `Unblocked ${name}.`;
}
