/**
 * The command line. `runCommandLine` parses the arguments, runs one command and returns its exit code.
 *
 *     commands/     one declaration for each command: name, options, help and `run` (see command.ts)
 *     options.ts    the options that several commands share; values.ts parses their values
 *     parse.ts      parses the arguments and the environment, and suggests corrections (aliases.ts)
 *     help.ts       builds the help texts from the declarations
 *
 * To add a command or an option, edit the file of its group in commands/. Those files are loaded at every start. So a
 * command with a large implementation, or one that needs the modules of a node, loads its implementation with
 * `import()` when it runs, and keeps its options in commands/lazy-options.ts.
 */
export { type Adapt, EXIT, UsageError } from "./command.ts";
export { COMMANDS, GROUPS, OPTIONS } from "./commands.ts";
export { CONSOLE } from "./output.ts";
export { parseCommandLine } from "./parse.ts";
export { runCommandLine } from "./run.ts";
export { keepHangupIgnored } from "./signals.ts";
