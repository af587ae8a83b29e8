/** The command line: parse, choose a subcommand, run it. */

import { CONSOLE, keepHangupIgnored, runCommandLine } from "./cli/index.ts";

// A reader that stops early (`raftally list | head`) is no error.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(0);
  throw error;
});

// Other users get no access to any file that a command creates. A umask also covers the files that SQLite creates
// itself. Node can read the current mask safely only by setting another one.
process.umask(process.umask(0o077) | 0o007);

keepHangupIgnored();
process.exitCode = await runCommandLine(process.argv.slice(2), process.env, CONSOLE);
