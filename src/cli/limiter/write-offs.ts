/** Tells the user how much overage an edit of `max` writes off. It must be read before the edit, which includes that overage at once. */

import { countOf } from "../../base/index.ts";
import { type Policies, RaftallyError, Refused, type WriteOff } from "../../client/index.ts";
import { printable, type Terminal } from "../shared/index.ts";
import { toChunks } from "./apply-steps.ts";
import { type Diff, formatTarget } from "./policy-changes.ts";

/** A real edit waits this long for the figures of all its changes. */
const WAIT_MS = 10_000;

/** The policy is new or has no periods. */
const WITHOUT_OVERAGE = ["POLICY_NOT_FOUND", "POLICY_CONFLICT"];

export interface MaxChange extends Pick<Diff, "plan" | "policy" | "subject"> {
  readonly before: { readonly max?: bigint | number | undefined } | undefined;
  readonly after: MaxChange["before"];
}

/** Reports only on a terminal and in a dry run, because a script would pay for a scan of all subjects that nobody reads. */
export async function reportWriteOffs(
  terminal: Terminal,
  policies: Policies,
  changes: readonly MaxChange[],
  { dryRun }: { readonly dryRun: boolean },
): Promise<void> {
  if (!dryRun && terminal.screen === undefined) return;
  const signal = dryRun ? undefined : AbortSignal.timeout(WAIT_MS);
  for (const chunk of toChunks(changes.filter(mayRaise))) {
    const texts = await Promise.all(chunk.map((change) => describeWriteOff(policies, change, signal)));
    for (const [at, change] of chunk.entries())
      if (texts[at] !== undefined) terminal.error(printable(`Note: ${formatTarget(change)}: ${texts[at]}`));
    if (signal?.aborted) return;
  }
}

/** A plan or an override without `max` has that of the policy or the plan, which may be higher or lower. */
function mayRaise({ plan, policy, subject, before, after }: MaxChange): boolean {
  if (policy === undefined || before?.max === after?.max) return false;
  if (before?.max !== undefined && after?.max !== undefined) return after.max > before.max;
  return (plan ?? subject) !== undefined;
}

async function describeWriteOff(
  policies: Policies,
  { plan, policy = "", subject, after }: MaxChange,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const format = ({ subjects, amount }: WriteOff): string =>
    `${amount} units of overage of ${countOf(subjects, "customer")}`;
  let known: WriteOff = { subjects: 0, amount: 0n };
  const onProgress = (totals: WriteOff): void => {
    known = totals;
  };
  try {
    const totals = await policies.writeOff(policy, {
      max: after?.max,
      plan,
      subject,
      onProgress,
      ...(signal && { signal }),
    });
    return totals.amount > 0n ? `this max writes off ${format(totals)}.` : undefined;
  } catch (error) {
    if (signal?.aborted)
      return `this max writes off at least ${format(known)}. Only --dry-run waits for all customers.`;
    if (!(error instanceof RaftallyError)) throw error;
    if (error instanceof Refused && WITHOUT_OVERAGE.includes(error.code)) return undefined;
    return `the overage that this max writes off is unknown: ${error.message}`;
  }
}
