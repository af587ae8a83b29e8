/** `raftally policy apply-expiry`: counts the periods that would change, asks before it deletes anything, and changes them. */

import { countOf } from "../../base/index.ts";
import type { AppliedExpiry } from "../../client/index.ts";
import { confirmDeletion } from "../confirm.ts";
import type { APPLY_EXPIRY_OPTIONS } from "../lazy-options.ts";
import { createScanClient, EXIT, explainingErrors, type ParsedBy, type Terminal } from "../shared/index.ts";
import { explainInterruption } from "./interruption.ts";

export function applyExpiry(
  parsed: ParsedBy<typeof APPLY_EXPIRY_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [policy = ""] = parsed.positionals;
  const { dryRun, reason, yes, json } = parsed.values;
  const formatDone = ({ updated, removed, dropped, incomplete }: AppliedExpiry): string =>
    `${countOf(updated, "period")} got another expiry, ${countOf(removed, "period")} removed` +
    (dropped === undefined ? "" : `, ${countOf(dropped, "period")} lost the events`) +
    (incomplete ? " (or more, because a response was lost)" : "");
  return explainingErrors(parsed, terminal, `apply the expiry of the policy ${policy}`, async () => {
    const { policies } = createScanClient(parsed);
    const expected = await policies.applyExpiry(policy, { dryRun: true });
    const updated = countOf(expected.updated, "period");
    const removed = countOf(expected.removed, "period");
    const dropped = expected.dropped && `the events of ${countOf(expected.dropped, "period")}`;
    const preview =
      `${updated} would get another expiry, and ${removed} would be removed at once.` +
      (dropped ? ` The policy's keepEvents would drop ${dropped} at once.` : "");
    if (dryRun) {
      terminal.out(json ? JSON.stringify({ policy, ...expected }) : preview);
      return EXIT.done;
    }
    const lost = [expected.removed > 0 && `${removed}, invoiced or not`, dropped].filter(Boolean);
    const asks = lost.length > 0 && !yes;
    if (asks || !json) terminal.error(preview);
    if (asks && !(await confirmDeletion(terminal, lost.join(", and "), "Nothing was changed.")))
      return EXIT.refused;
    // This is needed even if the dry run has counted nothing, because it skips the stored periods that have no counter.
    const onProgress = json
      ? undefined
      : (totals: AppliedExpiry) => terminal.error(`so far: ${formatDone(totals)}`);
    const totals = await policies.applyExpiry(policy, { reason, onProgress }).catch((error: unknown) => {
      throw explainInterruption(
        "The command stopped, and some periods may still have their old expiry.",
        error,
      );
    });
    terminal.out(json ? JSON.stringify({ policy, ...totals }) : formatDone(totals));
    return EXIT.done;
  });
}
