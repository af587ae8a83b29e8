/** The steps that the imports of counters, usage and subjects from a file share. */

import { RaftallyError } from "../../../client/index.ts";
import {
  commandFailure,
  explainingErrors,
  type IMPORT_OPTIONS,
  onStopSignal,
  type ParsedBy,
  printable,
  systemReason,
  type Terminal,
} from "../../shared/index.ts";
import { suggestEncoding } from "../file/bad-bytes.ts";
import { openSource, type Source } from "../file/source.ts";
import { ImportError } from "../report/findings.ts";
import { Progress } from "../report/progress.ts";
import type { Run } from "./context.ts";
import { withFurtherDoubts } from "./doubts.ts";

/** Opens the file, and explains the errors of `action`. Returns the exit code. */
export function withFile(
  file: string,
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
  action: (run: Run) => Promise<number>,
): Promise<number> {
  const { values } = parsed;
  const name = file === "-" ? "Standard input" : file;
  return explainingErrors(parsed, terminal, `import ${file}`, async () => {
    let source: Source | undefined;
    try {
      source = await openSource(file, values.encoding).catch((error: unknown) => {
        if (error instanceof ImportError) throw error;
        throw commandFailure(
          `${name} cannot be read.`,
          systemReason(error),
          "another file, or - for standard input",
        );
      });
      const run = { source, values, terminal, hasTimeout: parsed.source("timeout") !== "default" };
      return await action(run).catch(async (error: unknown) => {
        if (!(error instanceof ImportError)) throw error;
        throw await suggestEncoding(await withFurtherDoubts(error, run, action), run.source);
      });
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      for (const line of error.details) terminal.error(printable(line));
      throw commandFailure(`${name} was not imported.`, error.message, error.advice);
    } finally {
      source?.close();
    }
  });
}

/** Shows the progress of `write`, and says how to resume if it fails or is stopped. */
export async function withProgress<T>(
  { source, terminal }: Run,
  rows: number,
  write: (onDone: (rows: number) => void) => Promise<T>,
): Promise<T> {
  const progress = new Progress(rows);
  const ignoreSignals = onStopSignal((signal) => {
    ignoreSignals();
    progress.end();
    source.close();
    terminal.error("Stopped. Run the same command again to resume the import.");
    process.kill(process.pid, signal);
  });
  let doneRows = 0;
  try {
    return await write((done) => {
      doneRows = done;
      progress.show(done);
    });
  } catch (error) {
    if (error instanceof ImportError)
      throw commandFailure("The import is incomplete.", error.message, error.advice);
    if (!(error instanceof RaftallyError) || doneRows === 0) throw error;
    const advice = "the same command with the same file, which resumes the import and counts no row twice";
    throw commandFailure("The import is incomplete.", error.message, advice);
  } finally {
    ignoreSignals();
    progress.end();
  }
}
