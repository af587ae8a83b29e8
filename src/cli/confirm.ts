/** Asks the user before a command does something that cannot be undone. */

import type { Terminal } from "./shared/index.ts";

export function confirmDeletion(
  terminal: Terminal,
  what: string,
  outcome = "Nothing was deleted.",
): Promise<boolean> {
  return confirm(terminal, `delete ${what}`, outcome);
}

/**
 * @param action - starts with a verb.
 * @param outcome - the sentence to print if the user does not confirm.
 */
export async function confirm(terminal: Terminal, action: string, outcome: string): Promise<boolean> {
  const answer = await terminal.ask?.(`Type "yes" to ${action}: `);
  if (answer?.trim() === "yes") return true;
  const [verb] = action.split(" ");
  terminal.error(
    answer === undefined ? `${outcome} Specify --yes to ${verb} without confirmation.` : outcome,
  );
  return false;
}
