import type * as wire from "../encoding/wire.ts";
import type { ChangeOptions } from "../types.ts";

/** `timeoutMs` applies to each request, so a call that makes progress has no deadline. */
export interface StepOptions extends ChangeOptions {
  /** Reports what would change, and changes nothing. */
  readonly dryRun?: boolean | undefined;
}

export interface EraseOptions extends StepOptions {
  /** Also discards a plan, live credit, and open or unbilled periods. */
  readonly force?: boolean | undefined;
  /** The earliest checkpoint of all invoice jobs, or now if a webhook writes the invoices. Ended periods need it. */
  readonly invoicedTo?: string | Date | undefined;
  /** Is called about every 2 s while data is left, with the data that the latest request has found. */
  readonly onProgress?: ((found: Erasure) => void) | undefined;
}

export interface Figures {
  /** Set if a response was lost. The figures then lack whatever that request has changed. */
  readonly incomplete?: true;
}

/** The data that the first answered request has found. */
export interface Erasure extends Omit<wire.Erasure, "done">, Figures {}

export interface ApplyExpiryOptions extends StepOptions {
  /** Is called about every 2 s while periods are left, with the totals so far. */
  readonly onProgress?: ((totals: AppliedExpiry) => void) | undefined;
}

export interface AppliedExpiry extends Omit<wire.AppliedExpiry, "next">, Figures {}
