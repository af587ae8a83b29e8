/** The list of all commands, in the order in which the help shows them. */

import { defined } from "../base/index.ts";
import { ACCESS_GROUP, TOKEN_COMMANDS, TOKEN_GROUP } from "./access/tokens.ts";
import { METERING_COMMANDS } from "./billing/commands.ts";
import { BUDGET_COMMANDS, BUDGET_GROUP } from "./budgets/commands.ts";
import { changesCommand } from "./changes/command.ts";
import { CLOCK_COMMANDS, CLOCK_GROUP } from "./cluster/clock.ts";
import { DIAGNOSTIC_COMMANDS } from "./cluster/diagnostics.ts";
import { LOCAL_COMMANDS, LOCAL_GROUP } from "./cluster/local-faults.ts";
import { MEMBER_COMMANDS, MEMBER_GROUP } from "./cluster/members.ts";
import { NODE_COMMANDS } from "./cluster/nodes.ts";
import { COUNTER_COMMANDS } from "./counters/commands.ts";
import { DATABASES_COMMANDS, DATABASES_GROUP } from "./counters/databases.ts";
import { REPORT_COMMANDS } from "./counters/reports.ts";
import { GRANT_COMMANDS, GRANT_GROUP } from "./credits/grants.ts";
import { noticesCommand } from "./credits/notices.ts";
import { applyExpiryCommand, eraseCommand } from "./erasure/commands.ts";
import { limitCommand } from "./limiter/limit.ts";
import { POLICY_COMMANDS, POLICY_GROUP } from "./limiter/policies.ts";
import { PLAN_COMMANDS, PLAN_GROUP } from "./plans/commands.ts";
import { type Command, type CommandGroup, type Option, SHARED } from "./shared/index.ts";
import { DATA_COMMANDS } from "./storage/commands.ts";
import { WEBHOOK_COMMANDS, WEBHOOK_GROUP } from "./webhooks/commands.ts";

/** By their headings in the help. */
export const SECTIONS: Readonly<Record<string, readonly Command[]>> = {
  "Run nodes": [...NODE_COMMANDS, ...LOCAL_COMMANDS],
  "Count and reserve": [...COUNTER_COMMANDS, ...REPORT_COMMANDS],
  "Limit and bill": [
    limitCommand,
    ...POLICY_COMMANDS,
    applyExpiryCommand,
    ...PLAN_COMMANDS,
    eraseCommand,
    ...GRANT_COMMANDS,
    ...BUDGET_COMMANDS,
    ...METERING_COMMANDS,
    noticesCommand,
    changesCommand,
    ...WEBHOOK_COMMANDS,
  ],
  "Operate a cluster": [
    ...DIAGNOSTIC_COMMANDS,
    ...TOKEN_COMMANDS,
    ...MEMBER_COMMANDS,
    ...CLOCK_COMMANDS,
    ...DATABASES_COMMANDS,
  ],
  "Move and repair data": DATA_COMMANDS,
};

export const COMMANDS: readonly Command[] = Object.values(SECTIONS).flat();

export const GROUPS: readonly CommandGroup[] = [
  POLICY_GROUP,
  PLAN_GROUP,
  GRANT_GROUP,
  BUDGET_GROUP,
  WEBHOOK_GROUP,
  TOKEN_GROUP,
  ACCESS_GROUP,
  LOCAL_GROUP,
  MEMBER_GROUP,
  CLOCK_GROUP,
  DATABASES_GROUP,
];

export const OPTIONS: readonly Option<unknown>[] = [
  ...new Set([SHARED.help, SHARED.version, ...COMMANDS.flatMap(({ options }) => Object.values(options))]),
];

/** Finds a command by its name or an alias. As in redis-cli, the match is case-insensitive. */
export function findByName(words: string): Command | undefined {
  const called = normalizeWord(words);
  return COMMANDS.find(({ name, aliases = [] }) => name === called || aliases.includes(called));
}

export function normalizeWord(text: string): string {
  return withoutReturn(text).toLowerCase();
}

/** Removes the carriage return that a script with Windows line endings leaves on the last word of each line. */
export function withoutReturn(word: string): string {
  return word.replace(/\r$/, "");
}

export function getOption({ options }: Command, name: string): Option<unknown> {
  return defined(options[name], "an unflagged option is one of the options of its command");
}
