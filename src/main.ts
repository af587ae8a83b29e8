/** The entry point of the `raftally` command. */

import { CONSOLE, keepHangupIgnored, runCommandLine } from "./cli/index.ts";

// It is not an error if the reader closes the pipe early, as in `raftally list | head`.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(0);
  throw error;
});

// Deny other users access to every file that a command creates. A umask also covers the files that SQLite creates
// itself. The inner call is there because Node.js can read the current mask safely only by setting a new one.
process.umask(process.umask(0o077) | 0o007);

keepHangupIgnored();
process.exitCode = await runCommandLine(process.argv.slice(2), process.env, CONSOLE);
