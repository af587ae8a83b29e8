/**
 * The cluster secret, or "" if there is none. To rotate secrets while nodes run, pass a function that returns the
 * currently valid secrets (at least one). A node accepts any of them, and tries them in order when it dials.
 */
export type Secret = string | (() => readonly string[]);

export function isNeeded(secret: Secret): boolean {
  return !secretsIn(secret).includes("");
}

export function secretsIn(secret: Secret): readonly string[] {
  return typeof secret === "string" ? [secret] : secret();
}
