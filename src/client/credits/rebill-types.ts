import type * as wire from "../encoding/wire.ts";
import type { Figures, StepOptions } from "../erasure/types.ts";
import type { CallOptions } from "../types.ts";

interface PeriodOptions extends StepOptions {
  /** A timestamp in the period. The default is now. */
  readonly at?: string | Date | undefined;
}

export interface RebillOptions extends PeriodOptions {
  /** Declares that the subject's changes of plan or override in the period, and its voided grants, were mistakes. */
  readonly force?: boolean | undefined;
}

export interface RebillAllOptions extends PeriodOptions {
  /** Selects the subjects that have had this plan in the period. */
  readonly plan?: string | undefined;
}

export interface RebilledRow extends wire.RebilledRow, Figures {}

export interface RebilledRows extends Figures {
  /** The periods that change or are left out. */
  readonly rows: readonly wire.RebilledRow[];
}

/** `timeoutMs` applies to each request. */
export interface WriteOffOptions extends CallOptions {
  /** The new `max` of the policy, the plan or the subject's override. Omit it for a plan or an override that loses its own. */
  readonly max?: bigint | number | undefined;
  readonly plan?: string | undefined;
  readonly subject?: string | undefined;
  /** Is called about every 2 s while subjects are left, with the totals so far. */
  readonly onProgress?: ((totals: WriteOff) => void) | undefined;
}

export type WriteOff = Omit<wire.WriteOff, "next">;
