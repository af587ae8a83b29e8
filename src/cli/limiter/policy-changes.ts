/** Prints the settings of policies, overrides, budgets and plans, and the differences that a change makes. */

import { countOf, durationMs, type FieldName, fieldNames } from "../../base/index.ts";
import {
  type Assignment,
  type Budget,
  type Json,
  type Override,
  type Policy,
  type PolicyChange,
  printExact,
  type RaftallyClient,
} from "../../client/index.ts";
import { confirmDeletion } from "../confirm.ts";
import {
  type ClientValues,
  createClient,
  EXIT,
  explainingErrors,
  type Parsed,
  printable,
  type Terminal,
} from "../shared/index.ts";

/** The rate comes first. */
const FIELDS = [...new Set<FieldName>(["max", "window", "per", ...fieldNames("policy")])];

export type Settings = Partial<Pick<Policy, FieldName | "subjectMode">>;

/** `before` is undefined for a new policy or override, and `after` for a deleted one. */
export interface Diff {
  readonly plan?: string;
  /** Absent if the change is about a whole plan. */
  readonly policy?: string;
  /** Set if the change is about an override or a budget. */
  readonly subject?: string;
  readonly budget?: string;
  readonly before: (Settings & Partial<Pick<Policy, "overrides">>) | undefined;
  readonly after: (Settings & Partial<PolicyChange>) | undefined;
  readonly startsPeriod?: boolean;
  /** Are printed after those of `after`. */
  readonly warnings?: PolicyChange["warnings"];
}

export type DiffTarget = Pick<Diff, "plan" | "policy" | "subject" | "budget">;

/** The result is not escaped for a terminal. */
export function formatTarget({ plan, policy, subject, budget }: DiffTarget): string {
  if (budget !== undefined) return `budget ${policy} "${subject}" ${budget}`;
  if (plan !== undefined) return policy === undefined ? `plan ${plan}` : `plan ${plan}, policy ${policy}`;
  return subject === undefined ? `policy ${policy}` : `override ${policy} "${subject}"`;
}

export function formatSettings(settings: Settings | Override): string {
  const entries = Object.entries(settingsJson(settings));
  return entries.map(([name, value]) => `${name} ${value}`).join(", ") || "no settings";
}

export function printChange(terminal: Terminal, change: Diff, json: boolean): void {
  const { plan, policy, subject, budget, before, after, startsPeriod } = change;
  const all = [...(after?.warnings ?? []), ...(change.warnings ?? [])];
  const warnings = all.length > 0 ? all.map((warning) => ({ ...warning })) : undefined;
  const [old, wanted] = [before, after].map((settings) => settings && settingsJson(settings));
  const fields = FIELDS.filter((name) => String(before?.[name]) !== String(after?.[name]));
  const isSame = (before === undefined) === (after === undefined) && fields.length === 0 && !startsPeriod;
  const notes = startsPeriod ? ["new period"] : [];
  const target = printable(formatTarget(change));
  if (json)
    terminal.out(
      printExact({ plan, policy, subject, budget, changed: !isSame, before: old, after: wanted, warnings }),
    );
  else if (isSame)
    terminal.out(`= ${target}: ${after === undefined ? "does not exist" : formatSettings(after)}`);
  else if (before === undefined)
    terminal.out(`+ ${target}: ${[formatSettings(after ?? {}), ...notes].join(", ")}`);
  else if (after === undefined) {
    const overrides = before.overrides ? `, overrides ${before.overrides}` : "";
    terminal.out(`- ${target}: ${formatSettings(before)}${overrides}`);
  } else {
    const parts = fields.map((name) => `${name} ${before[name] ?? "none"} -> ${after[name] ?? "none"}`);
    terminal.out(`~ ${target}: ${[...parts, ...notes].join(", ")}`);
  }
  if (!json)
    for (const { detail } of warnings ?? []) terminal.error(`Warning: ${target}: ${printable(detail)}`);
}

/** Makes a change, or its dry run, and prints the differences. `change` returns undefined if the user declines. */
export function runChange(
  parsed: Parsed<ClientValues & { readonly dryRun: boolean }>,
  terminal: Terminal,
  operation: string,
  change: (client: RaftallyClient) => Promise<Diff | undefined>,
): Promise<number> {
  const { json, dryRun } = parsed.values;
  return explainingErrors(parsed, terminal, operation, async () => {
    const made = await change(createClient(parsed.values));
    if (made === undefined) return EXIT.refused;
    printChange(terminal, made, json);
    if (dryRun && !json) terminal.error("(dry run: nothing was changed)");
    return EXIT.done;
  });
}

/** Asks for confirmation if the changes delete budgets, which customers may have set themselves since the file was written. */
export async function confirmLostBudgets(terminal: Terminal, changes: readonly Diff[]): Promise<boolean> {
  const losses = changes.filter(({ budget, after }) => budget !== undefined && after === undefined);
  if (losses.length === 0) return true;
  terminal.error(
    `--prune deletes ${countOf(losses.length, "budget")} that the file lacks. --dry-run lists them.`,
  );
  return confirmDeletion(terminal, "the budgets", "Nothing was changed.");
}

/** Asks for confirmation if the changes delete a policy that has overrides, which no file may be able to restore. */
export async function confirmLostOverrides(terminal: Terminal, changes: readonly Diff[]): Promise<boolean> {
  const losses = changes.filter(({ before, after }) => after === undefined && before?.overrides);
  for (const { policy, before } of losses)
    terminal.error(
      `Deleting the policy ${policy} also deletes ${countOf(before?.overrides ?? 0, "override")}.`,
    );
  return losses.length === 0 || confirmDeletion(terminal, "the overrides", "Nothing was changed.");
}

type Lateness = { readonly lateEvents?: string | undefined } | undefined;

/** Asks a user at a terminal before `lateEvents` is set or shortened. Without a terminal, the answer is yes. */
export async function confirmClosing(
  terminal: Terminal,
  changes: readonly { readonly policy?: string; readonly before: Lateness; readonly after: Lateness }[],
): Promise<boolean> {
  const lateMs = (settings: Lateness): number =>
    settings?.lateEvents === undefined ? Infinity : durationMs(settings.lateEvents);
  const lines = changes
    .filter(({ before, after }) => lateMs(after) < lateMs(before))
    .map(
      ({ policy, after }) =>
        `This permanently closes the periods of ${policy} that ended more than ${after?.lateEvents} ago.\n`,
    );
  if (lines.length === 0) return true;
  const question = `${lines.join("")}Import any past usage first. Type "yes" to close them: `;
  if (((await terminal.ask?.(question)) ?? "yes").trim() === "yes") return true;
  terminal.error("Nothing was changed.");
  return false;
}

function settingsJson(settings: Settings): Readonly<Record<string, Json>> {
  // A copy of the policy needs this setting, which is not the default of a new rate limit.
  const shown =
    settings.subjectMode === "text" && !settings.per ? { ...settings, subjects: "text" } : settings;
  return Object.fromEntries(
    FIELDS.flatMap((name) => (shown[name] === undefined ? [] : [[name, shown[name]]])),
  );
}

export function formatBudget({ name, max, held, remaining }: Budget): string {
  return printable(`${remaining} of ${max} left${held ? ` (${held} held)` : ""} in the budget ${name}`);
}

export function formatAssignment({ subject, plan, next, anchor, zone }: Assignment): string {
  const formatPlan = (name?: string): string => (name === undefined ? "no plan" : `plan ${name}`);
  const later =
    next && `${formatPlan(next.plan)} from ${next.from}${next.newPeriod ? " with a new period" : ""}`;
  const parts = [formatPlan(plan), later, anchor && `anchor ${anchor}`, zone && `zone ${zone}`];
  return printable(`subject "${subject}": ${parts.filter(Boolean).join(", ")}`);
}
