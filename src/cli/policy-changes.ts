/** Prints the settings of policies and overrides, and the differences that a change makes. */

import { type Json, type Override, type Policy, printExact } from "../client/index.ts";
import { printable, type Terminal } from "../command/index.ts";

const FIELDS = [
  "max",
  "window",
  "per",
  "algorithm",
  "burst",
  "zone",
  "anchor",
  "expires",
  "enforce",
] as const;

export type Settings = Partial<Pick<Policy, (typeof FIELDS)[number]>>;

/** `before` is undefined for a new policy or override, and `after` for a deleted one. */
export interface Change {
  readonly policy: string;
  /** Set if the change is about an override. */
  readonly subject?: string;
  readonly before: (Settings & Partial<Pick<Policy, "overrides">>) | undefined;
  readonly after: Settings | undefined;
}

export function formatTarget({ policy, subject }: Pick<Change, "policy" | "subject">): string {
  return printable(subject === undefined ? `policy ${policy}` : `override ${policy} "${subject}"`);
}

export function formatSettings(settings: Settings | Override): string {
  const entries = Object.entries(settingsJson(settings));
  return entries.map(([name, value]) => `${name} ${value}`).join(", ") || "no settings";
}

export function printChange(terminal: Terminal, change: Change, json: boolean): void {
  const { policy, subject, before, after } = change;
  const [old, wanted] = [before, after].map((settings) => settings && settingsJson(settings));
  const fields = FIELDS.filter((name) => before?.[name] !== after?.[name]);
  const isSame = (before === undefined) === (after === undefined) && fields.length === 0;
  const target = formatTarget(change);
  if (json) terminal.out(printExact({ policy, subject, changed: !isSame, before: old, after: wanted }));
  else if (isSame)
    terminal.out(`= ${target}: ${after === undefined ? "does not exist" : formatSettings(after)}`);
  else if (before === undefined) terminal.out(`+ ${target}: ${formatSettings(after ?? {})}`);
  else if (after === undefined) {
    const overrides = before.overrides ? `, overrides ${before.overrides}` : "";
    terminal.out(`- ${target}: ${formatSettings(before)}${overrides}`);
  } else {
    const parts = fields.map((name) => `${name} ${before[name] ?? "none"} -> ${after[name] ?? "none"}`);
    terminal.out(`~ ${target}: ${parts.join(", ")}`);
  }
}

function settingsJson(settings: Settings): Readonly<Record<string, Json>> {
  return Object.fromEntries(
    FIELDS.flatMap((name) => (settings[name] === undefined ? [] : [[name, settings[name]]])),
  );
}
