/** The list of all commands, in the order in which the help shows them. They are declared in commands/. */

import type { Command, CommandGroup } from "./command.ts";
import { CLOCK_COMMANDS, CLOCK_GROUP } from "./commands/clock.ts";
import { COUNTER_COMMANDS } from "./commands/counters.ts";
import { DATA_COMMANDS } from "./commands/data.ts";
import { DATABASES_COMMANDS, DATABASES_GROUP } from "./commands/databases.ts";
import { DIAGNOSTIC_COMMANDS } from "./commands/diagnostics.ts";
import { LOCAL_COMMANDS, LOCAL_GROUP } from "./commands/local.ts";
import { MEMBER_COMMANDS, MEMBER_GROUP } from "./commands/members.ts";
import { NODE_COMMANDS } from "./commands/nodes.ts";
import { REPORT_COMMANDS } from "./commands/reports.ts";
import { ACCESS_GROUP, TOKEN_COMMANDS, TOKEN_GROUP } from "./commands/tokens.ts";
import { type Option, SHARED } from "./options.ts";

export const COMMANDS: readonly Command[] = [
  ...NODE_COMMANDS,
  ...COUNTER_COMMANDS,
  ...REPORT_COMMANDS,
  ...DIAGNOSTIC_COMMANDS,
  ...TOKEN_COMMANDS,
  ...MEMBER_COMMANDS,
  ...DATA_COMMANDS,
  ...CLOCK_COMMANDS,
  ...DATABASES_COMMANDS,
  ...LOCAL_COMMANDS,
];

export const GROUPS: readonly CommandGroup[] = [
  TOKEN_GROUP,
  ACCESS_GROUP,
  LOCAL_GROUP,
  MEMBER_GROUP,
  CLOCK_GROUP,
  DATABASES_GROUP,
];

/** The options of all commands, without duplicates. */
export const OPTIONS: readonly Option<unknown>[] = [
  ...new Set([SHARED.help, SHARED.version, ...COMMANDS.flatMap(({ options }) => Object.values(options))]),
];
