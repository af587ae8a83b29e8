import { type FailureCode, OutcomeUnknown, RaftallyError } from "../../client/index.ts";
import { CommandFailure, EXIT } from "../shared/index.ts";

/** The code of the error that has stopped a call, before or after its first change. */
export function findStopCode(error: unknown): FailureCode | undefined {
  if (error instanceof OutcomeUnknown) return error.stoppedBy;
  return error instanceof RaftallyError ? error.code : undefined;
}

/** Replaces the usual explanation of an error, which would say that nothing has changed. */
export function explainInterruption(
  what: string,
  error: unknown,
  isPartial: boolean = error instanceof OutcomeUnknown,
): unknown {
  if (!(error instanceof RaftallyError)) return error;
  const exitCode = isPartial ? EXIT.unknown : EXIT.failed;
  return new CommandFailure({ what, why: error.message, try: "the same command again", exitCode });
}
