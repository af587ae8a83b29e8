import { OutcomeUnknown, RaftallyError } from "../../client/index.ts";
import { CommandFailure, EXIT } from "../shared/index.ts";

/** Replaces the usual explanation of an error, which would say that nothing has changed. */
export function explainInterruption(what: string, error: unknown): unknown {
  if (!(error instanceof RaftallyError)) return error;
  const exitCode = error instanceof OutcomeUnknown ? EXIT.unknown : EXIT.failed;
  return new CommandFailure({ what, why: error.message, try: "the same command again", exitCode });
}
