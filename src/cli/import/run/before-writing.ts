/** The steps before an import writes: reaching the cluster, and asking the user for confirmation. */

import { type RaftallyClient, Unavailable } from "../../../client/index.ts";
import { type ClientValues, createClient, printable, type Terminal } from "../../shared/index.ts";
import type { Run } from "./context.ts";

const FIRST_ANSWER_MS = 5_000;
/** A node may queue a bulk request for 5 s. An earlier retry would lose its place in the queue. */
const ATTEMPT_MS = 7_000;

/**
 * Checks that the cluster responds. Unless the user has set a timeout, a wrong URL fails quickly. Returns a client with the
 * full timeout, so that the import can wait out later outages.
 */
export async function reached({
  values,
  terminal,
  hasTimeout,
}: Omit<Run, "source">): Promise<RaftallyClient> {
  // The first request gets at most half of the time, so that its error is printed before the deadline.
  const firstMs = Math.min(Math.ceil(values.timeout / 2), FIRST_ANSWER_MS);
  let failure = await contact(values, firstMs);
  if (failure !== undefined && hasTimeout) {
    terminal.error(`waiting: ${printable(failure.message)}`);
    failure = await contact(values, values.timeout - firstMs);
  }
  if (failure !== undefined) throw failure;
  return createClient({ ...values, attemptTimeoutMs: ATTEMPT_MS, shareSubjectCalls: true });
}

async function contact(values: ClientValues, timeout: number): Promise<Unavailable | undefined> {
  try {
    await createClient({ ...values, timeout }).get("raftally-import");
  } catch (error) {
    if (error instanceof Unavailable) return error;
  }
  return undefined;
}

export async function agreed(terminal: Terminal, file: string): Promise<boolean> {
  // If the file is "-", standard input was used for the data and cannot be used for a prompt.
  const answer = file === "-" ? undefined : await terminal.ask?.('Type "yes" to import: ');
  if (answer?.trim() === "yes") return true;
  terminal.error(
    answer === undefined
      ? "Nothing was written. Add --yes to import without a prompt."
      : "Nothing was written.",
  );
  return false;
}
