/**
 * Ends an import after `--timeout`. An import can be resumed from any point, so it is stopped as by Ctrl-C. The default and
 * RAFTALLY_TIMEOUT limit only single requests, because they were not chosen for the size of this file.
 */

import {
  type ClientValues,
  commandFailure,
  explainingErrors,
  formatDuration,
  type Parsed,
  type Terminal,
} from "../../shared/index.ts";
import { clearProgress } from "../report/progress.ts";

/** Returns the exit code. The time that the user takes to answer a prompt does not count. */
export async function withDeadline(
  parsed: Parsed<ClientValues>,
  terminal: Terminal,
  action: (terminal: Terminal) => Promise<number>,
): Promise<number> {
  if (parsed.source("timeout") !== "flag") return await action(terminal);
  const { timeout } = parsed.values;
  const expired = Promise.withResolvers<undefined>();
  let dueMs = performance.now() + timeout;
  let timer = setTimeout(() => expired.resolve(undefined), timeout);
  const ask = async (question: string): Promise<string | undefined> => {
    clearTimeout(timer);
    const leftMs = Math.max(0, dueMs - performance.now());
    const answer = await terminal.ask?.(question);
    dueMs = performance.now() + leftMs;
    timer = setTimeout(() => expired.resolve(undefined), leftMs);
    return answer;
  };
  const ownCode = await Promise.race([action({ ...terminal, ask }), expired.promise]).finally(() =>
    clearTimeout(timer),
  );
  if (ownCode !== undefined) return ownCode;
  clearProgress();
  const failure = commandFailure(
    "The import was stopped, and may be incomplete.",
    `It did not finish within ${formatDuration(timeout)} (--timeout).`,
    "the same input with a longer --timeout, which resumes the import. With --add, a changed input would count rows twice",
  );
  const exitCode = await explainingErrors(parsed, terminal, "import", () => Promise.reject(failure));
  terminal.exit?.(exitCode);
  return exitCode;
}
