/** The shared secret with which the nodes of a cluster authenticate each other. */

/**
 * The cluster secret, or "" if there is none. To rotate secrets while nodes run, pass a function
 * that returns the currently valid ones (at least one). All of them are accepted, and they are
 * tried in order when dialling.
 */
export type Secret = string | (() => readonly string[]);

/** Whether peers must authenticate with a secret. */
export function isNeeded(secret: Secret): boolean {
  return !secretsIn(secret).includes("");
}

export function secretsIn(secret: Secret): readonly string[] {
  return typeof secret === "string" ? [secret] : secret();
}
