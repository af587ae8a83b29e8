/** The arguments and results of `client.changes`. */

import type * as wire from "../encoding/wire.ts";
import type { CallOptions } from "../types.ts";

export type ChangeRecord = wire.ChangeRecord;
export type ChangedValues = wire.ChangedValues;

export interface ChangesOptions extends CallOptions {
  /** Lists only this subject's changes, and those of policies and plans. */
  readonly subject?: string | undefined;
  /** Lists only the changes that concern this policy. */
  readonly policy?: string | undefined;
  readonly kind?: ChangeRecord["kind"] | readonly ChangeRecord["kind"][] | undefined;
  /** The page size: 1 to 1,000. The default is 100 for `page`, and 1,000 for `list`. */
  readonly limit?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

export interface ChangePage {
  /** Newest first. */
  readonly changes: readonly ChangeRecord[];
  /** Pass this as the option `cursor` to get older changes. Undefined on the last page. An earlier page can be empty. */
  readonly cursor: string | undefined;
}
