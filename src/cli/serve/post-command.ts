import { spawn } from "node:child_process";
import { commandFailure, type Terminal } from "../shared/index.ts";

/** How long a command may continue after this process has received a stop signal. */
const POST_COMMAND_GRACE_MS = 8_000;

/** Runs the command of `option`. The file name is passed as an argument, so the shell never interprets it as code. */
export function runPostCommand(
  file: string,
  { option, command }: { readonly option: "--then" | "--then-log"; readonly command: string },
  terminal: Terminal,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((done, reject) => {
    // SIGPIPE would kill a command that prints to a pipe without a reader.
    const output = terminal.isClosed?.() ? "ignore" : "inherit";
    const child = spawn("sh", ["-c", command, "sh", file], { stdio: ["ignore", output, output] });
    const killLater = (): void => void setTimeout(() => child.kill(), POST_COMMAND_GRACE_MS).unref();
    if (signal.aborted) killLater();
    else signal.addEventListener("abort", killLater);
    child.on("close", () => signal.removeEventListener("abort", killLater));
    const fail = (why: string): void =>
      reject(
        commandFailure(
          `The ${option} command failed for ${file}.`,
          why,
          `run the ${option} command manually`,
        ),
      );
    child.on("error", (error) => fail(error.message));
    child.on("close", (code, signal) =>
      code === 0 ? done() : fail(`the command ended with ${signal ?? `exit code ${code}`}`),
    );
  });
}
