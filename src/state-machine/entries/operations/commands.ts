/** Commands, and the log entries that hold them. */

import type { Author, PayloadHead } from "../../types.ts";
import type { Operation } from "./all.ts";

/** Makes retries safe: the outcome of the command is remembered for `Limits.windowMs`, and a retry gets that outcome again. */
export type IdempotencyToken = RequestIdentity & {
  /**
   * Marks a retry whose earlier attempts may still arrive. Its refusal is final: later attempts get that refusal, even if
   * they would fit.
   */
  readonly isRetry?: true;
};

type RequestIdentity =
  /** An idempotency key, chosen by the client: 1 to 255 characters. */
  | { readonly kind: "key"; readonly key: string }
  /**
   * A request number in a client session. The client never repeats numbers below `firstUnanswered`, so their outcomes
   * are forgotten.
   */
  | {
      readonly kind: "session";
      readonly session: number;
      readonly seq: number;
      readonly firstUnanswered: number;
    };

export interface Command {
  readonly operation: Operation;
  readonly idempotency?: IdempotencyToken;
  /**
   * The tenant that owns the command's idempotency key or session, including a session that the command opens. Only
   * commands of the same tenant can use them.
   */
  readonly tenant?: string;
  /** For the history of changes. It is not part of the fingerprint, so a retry under another token is still recognized. */
  readonly author?: Author | undefined;
}

export interface Payload extends PayloadHead {
  readonly items: readonly Item[];
}

export interface DecodedPayload extends PayloadHead {
  readonly items: readonly (Item | InvalidItem)[];
}

/** A known operation with an out-of-range field, which an earlier release let into the log. Every node refuses it. */
export interface InvalidItem {
  readonly kind: "invalid";
  readonly reason: string;
}

export type Item = Run | { readonly kind: "command"; readonly command: Command };

/** Adds without options that add the same amount to the same key. The results are the same as for separate adds. */
interface Run {
  readonly kind: "run";
  readonly key: string;
  readonly by: bigint;
  readonly count: number;
}
