/** The words for the usage of each measure. The dashboard calls distinct IDs users, which most are. */

import type { Policy } from "../../client/index.ts";
import { formatInteger } from "../format.ts";

type Measure = NonNullable<Policy["measure"]>;

interface Words {
  /** The title of a column with each period's usage. */
  readonly used: string;
  readonly byDay: string;
  /** The calls that a full limit refuses. */
  readonly call: string;
  readonly format: (amount: bigint) => string;
}

const WORDS: Readonly<Record<Measure, Words>> = {
  sum: { used: "Used", byDay: "By day", call: "call", format: formatInteger },
  distinct: {
    used: "Users",
    byDay: "New users by day",
    call: "new user",
    format: (amount) => `${formatInteger(amount)} ${amount === 1n ? "user" : "users"}`,
  },
  peak: {
    used: "Peak",
    byDay: "Rises of the peak by day",
    call: "new peak",
    format: (amount) => `peak ${formatInteger(amount)}`,
  },
};

export function measureWords(measure: Measure = "sum"): Words {
  return WORDS[measure];
}
