import type * as wire from "../encoding/wire.ts";
import type { CallOptions } from "../types.ts";

/** `timeoutMs` applies to each request, so a call that makes progress has no deadline. */
export interface StepOptions extends CallOptions {
  /** Reports what would change, and changes nothing. */
  readonly dryRun?: boolean | undefined;
}

export interface EraseOptions extends StepOptions {
  /** Also discards a plan, live credit, and open or unbilled periods. */
  readonly force?: boolean | undefined;
  /** The invoice job's checkpoint: the `closedTo` of its last complete run. */
  readonly invoicedTo?: string | Date | undefined;
  /** Is called about every 2 s while data is left, with the data that the latest request has found. */
  readonly onProgress?: ((found: Erasure) => void) | undefined;
}

/** The data that the first answered request has found. It lacks the data that an unanswered request removed before. */
export type Erasure = Omit<wire.Erasure, "done">;

export interface ApplyExpiryOptions extends StepOptions {
  /** Is called about every 2 s while periods are left, with the totals so far. */
  readonly onProgress?: ((totals: AppliedExpiry) => void) | undefined;
}

/** The totals lack the changes of a request whose response was lost. */
export type AppliedExpiry = Omit<wire.AppliedExpiry, "next">;
