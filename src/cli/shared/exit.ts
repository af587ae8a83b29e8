/** Ends the process even if a thread is stuck in a system call. `process.exit` would wait for that thread. */

import { existsSync } from "node:fs";

/** The exit code that shells and container runtimes report after a SIGKILL. */
const KILLED = 137;

export function exitProcess(how: number | "SIGKILL"): never {
  const code = how === "SIGKILL" ? KILLED : how;
  // A listener writes the buffered lines of the log.
  process.emit("exit", code);
  process.removeAllListeners("exit");
  // Linux ignores this signal if the process is PID 1 of a container.
  if (how === "SIGKILL") process.kill(process.pid, how);
  const { execPath, env, platform } = process;
  if (platform !== "win32" && existsSync(execPath)) {
    // execve kills the other threads, and the new program only sets the exit code.
    const libraries = Object.entries(env).filter(([name]) => name.endsWith("LIBRARY_PATH"));
    process.execve?.(execPath, [execPath, "-e", `process.exit(${code})`], Object.fromEntries(libraries));
  }
  process.exit(code);
}
