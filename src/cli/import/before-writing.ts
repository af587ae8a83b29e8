/** The steps before an import writes: reaching the cluster, and asking the user for confirmation. */

import { type RaftallyClient, Unavailable } from "../../client/index.ts";
import { type ClientValues, createClient, type Terminal } from "../shared/index.ts";

const FIRST_ANSWER_MS = 5_000;
/** A node may queue a bulk request for 5 s. An earlier retry would lose its place in the queue. */
const ATTEMPT_MS = 7_000;

/**
 * Checks with a short timeout that the cluster responds, so that a wrong URL fails quickly. Returns a client with the
 * full timeout, so that the import can wait out later outages.
 */
export async function reached(values: ClientValues): Promise<RaftallyClient> {
  const first = createClient({ ...values, timeout: Math.min(values.timeout, FIRST_ANSWER_MS) });
  try {
    await first.get("raftally-import");
  } catch (error) {
    if (error instanceof Unavailable) throw error;
  }
  return createClient({ ...values, attemptTimeoutMs: ATTEMPT_MS, shareSubjectCalls: true });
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
