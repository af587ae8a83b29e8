/** The definitions of the history of changes that the server, the clients and the dashboard share. */

/** A stored record has the position of its kind, so only append to this list. */
export const CHANGE_KINDS = [
  "policy",
  "plan",
  "override",
  "assignment",
  "grant",
  "void",
  "reset",
  "erasure",
  "appliedExpiry",
  "token",
  "access",
  "webhook",
  "databases",
  "resume",
  "rebill",
  "budget",
] as const;

export type ChangeKind = (typeof CHANGE_KINDS)[number];

/** Has the percent-encoded reason for a change. */
export const REASON_HEADER = "Raftally-Reason";

export const REASON_CHARACTERS_MAX = 200;

/** Why a text cannot be the reason for a change, or undefined. */
export function reasonProblem(reason: string): string | undefined {
  if (/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}]/u.test(reason)) return "must be one line without control characters";
  const { length } = [...reason];
  return length > REASON_CHARACTERS_MAX
    ? `must have at most ${REASON_CHARACTERS_MAX} characters, not ${length}`
    : undefined;
}
