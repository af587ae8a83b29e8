/**
 * The command line. `runCommandLine` parses the arguments, runs one command and returns its exit code.
 *
 * Every start loads the declarations in commands/. So a command with a large implementation, or one that needs the
 * modules of a node, loads its implementation with `import()` when it runs.
 */

export { COMMANDS, GROUPS, OPTIONS } from "./commands.ts";
export { parseCommandLine } from "./parse.ts";
export { runCommandLine } from "./run.ts";
export {
  type Adapt,
  CONSOLE,
  EXIT,
  exitProcess,
  keepHangupIgnored,
  restrictUmask,
  UsageError,
} from "./shared/index.ts";
