/**
 * The command line. Every subcommand is a function from a parsed command line to an exit code; `runCommandLine` picks one.
 *
 *     commands.ts   the table of subcommands, from which help is made
 *     options.ts    the table of options; its comment says how to add one
 *     values.ts     how the text of an option becomes a value
 *     parse.ts      argv and environment to values, with suggestions (aliases.ts) for what is refused
 *     run.ts        starts the function of a subcommand
 *
 * The functions:
 *
 *     ask.ts        incr, get, list, set, expire, confirm, release, delete, allocate, sum, health; also watch.ts, top.ts, status.ts, backup.ts
 *     member.ts     changes of the membership
 *     access.ts     tokens of clients; credentials.ts finds the one that a command sends
 *     doctor.ts     what is wrong with a cluster or a data directory
 *     serve.ts      one node; its configuration (serve-config.ts) and its log (log.ts)
 *     restore.ts    restore and recover: data directories on which no node runs
 *     skip-entry.ts gets a stopped node past a log entry that it cannot apply
 *     local/        a cluster on this machine: cluster, rolling-restart, local
 *
 * A command loads only the modules that it needs, so that a quick question gets a quick answer.
 */
export type { Command, CommandGroup } from "./commands.ts";
export { COMMANDS, EXIT, GROUPS } from "./commands.ts";

export { OPTIONS, type OptionName, type OptionTable } from "./options.ts";
export { CONSOLE, type Terminal } from "./output.ts";
export { parseCommandLine, UsageError } from "./parse.ts";
export { type Adapt, runCommandLine } from "./run.ts";
export { keepHangupIgnored } from "./signals.ts";
