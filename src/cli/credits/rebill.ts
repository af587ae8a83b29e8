/** `raftally rebill`: previews what the present `max` would bill differently, asks for confirmation, and bills it. */

import { countOf, formatRemedy } from "../../base/index.ts";
import {
  type Policies,
  printExact,
  type RebilledRow,
  type RebilledRows,
  Refused,
} from "../../client/index.ts";
import { confirm } from "../confirm.ts";
import { explainInterruption } from "../erasure/interruption.ts";
import type { REBILL_OPTIONS } from "../lazy-options.ts";
import {
  createScanClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  type Terminal,
  UsageError,
} from "../shared/index.ts";

type Parsed = ParsedBy<typeof REBILL_OPTIONS>;

const PARTS = ["included", "granted", "overage"] as const;

const FORCE_HINT = "If a change of plan or override, or a voided grant, was a mistake, add --force.";

export function rebill(parsed: Parsed, terminal: Terminal): Promise<number> {
  const [policy = "", ...named] = parsed.positionals;
  const { plan, force, dryRun, yes, json } = parsed.values;
  if (plan !== undefined && named.length > 0)
    throw new UsageError("specify either --plan or subjects", "rebill");
  if (force && named.length === 0) throw new UsageError("--force needs the subjects", "rebill");
  const print = ({ rows }: RebilledRows): void => {
    for (const row of rows) terminal.out(json ? formatJson(row) : printable(formatRow(row)));
  };
  return explainingErrors(parsed, terminal, `bill the periods of the policy ${policy} again`, async () => {
    const { policies } = createScanClient(parsed);
    const preview = await send(policies, parsed, true, (subject) =>
      terminal.error(printable(`Warning: ${subject} has no usage in this period.`)),
    );
    const isFinal = dryRun || !preview.rows.some(({ changed }) => changed);
    if (isFinal || !json) print(preview);
    terminal.error(`This would change ${formatTotals(preview)}`);
    if (named.length > 0 && !force && isSettled(preview)) terminal.error(FORCE_HINT);
    if (isFinal) return findExitCode(preview);
    if (!yes && !(await confirm(terminal, "rebill them", "Nothing was changed."))) return EXIT.refused;
    const done = await send(policies, parsed, false).catch((error: unknown) => {
      throw explainInterruption("The command stopped, and some periods may not be billed again yet.", error);
    });
    // Usage or a grant may have arrived since the preview.
    const known = new Set(preview.rows.flatMap(({ key, leftOut }) => (leftOut ? key : [])));
    print(json ? done : { rows: done.rows.filter(({ key, leftOut }) => leftOut && !known.has(key)) });
    terminal.error(
      `Changed ${formatTotals(done)}${done.incomplete ? " A response was lost, so more may have changed." : ""}`,
    );
    return findExitCode(done);
  });
}

async function send(
  policies: Policies,
  { positionals, values: { plan, at, force, reason } }: Parsed,
  dryRun: boolean,
  onUnused?: (subject: string) => void,
): Promise<RebilledRows> {
  const [policy = "", ...named] = positionals;
  if (named.length === 0) return await policies.rebillAll(policy, { plan, at, dryRun, reason });
  const rows: RebilledRow[] = [];
  for (const subject of new Set(named))
    try {
      rows.push(await policies.rebill(policy, subject, { at, force, dryRun, reason }));
    } catch (error) {
      if (!(error instanceof Refused && error.code === "COUNTER_NOT_FOUND")) throw error;
      onUnused?.(subject);
    }
  return { rows, ...(rows.some(({ incomplete }) => incomplete) && { incomplete: true }) };
}

/** Whether there are periods, and all stay as they are. A period that is left out has its own next step. */
function isSettled({ rows }: RebilledRows): boolean {
  return rows.length > 0 && rows.every(({ changed, leftOut }) => !changed && !leftOut);
}

function findExitCode({ rows }: RebilledRows): number {
  return rows.some(({ leftOut }) => leftOut) ? EXIT.failed : EXIT.done;
}

function formatJson(row: RebilledRow): string {
  const { before, after, leftOut } = row;
  return printExact({
    ...row,
    before: { ...before },
    after: { ...after },
    leftOut: leftOut && { ...leftOut },
  });
}

function formatRow(row: RebilledRow): string {
  const { before, after, leftOut, voided, beyondMaxOverage, largerLimit, held } = row;
  const subject = row.subject + (row.shortened ? "…" : "");
  if (leftOut !== undefined)
    return `! ${subject} is left out. ${leftOut.detail} ${formatRemedy(leftOut.amount)}`;
  if (!row.changed) return `= ${subject}: ${PARTS.map((part) => `${part} ${after[part]}`).join(", ")}`;
  const parts = PARTS.filter((part) => before[part] !== after[part]).map(
    (part) => `${part} ${before[part]} -> ${after[part]}`,
  );
  const notes = [
    voided && `voided grants had paid ${voided}`,
    largerLimit && `also bills the usage made under the larger limit of ${largerLimit}`,
    beyondMaxOverage && `${beyondMaxOverage} beyond maxOverage`,
    held > 0n && `run again when the ${held} held are settled`,
  ].filter(Boolean);
  return `~ ${subject}: ${[parts.join(", "), ...notes].filter(Boolean).join("; ")}`;
}

function formatTotals({ rows }: RebilledRows): string {
  const changed = rows.filter((row) => row.changed);
  const totals = (["granted", "overage"] as const).map((part) => {
    const steps = changed.map(({ before, after }) => after[part] - before[part]);
    const added = steps.reduce((sum, step) => (step > 0n ? sum + step : sum), 0n);
    const removed = steps.reduce((sum, step) => (step < 0n ? sum - step : sum), 0n);
    return `${part} +${added} -${removed}`;
  });
  const leftOut = rows.filter((row) => row.leftOut).length;
  const sums = changed.length > 0 ? `: ${totals.join(", ")}` : "";
  return `${countOf(changed.length, "customer")}${sums}.${leftOut > 0 ? ` Left out: ${leftOut}.` : ""}`;
}
