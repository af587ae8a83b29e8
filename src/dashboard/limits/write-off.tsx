import type { VNode } from "preact";
import { greater, lesser } from "../../base/index.ts";
import { Figures } from "../counters/figures.tsx";
import { formatInteger } from "../format.ts";
import { type LimitUsage, sumOverage } from "./read-usage.ts";

interface WriteOffProps {
  readonly policy: string;
  readonly usage: LimitUsage;
  /** The limit after the change. Undefined if the page may not see it. */
  readonly max: bigint | undefined;
}

/** Previews that a higher limit pays the running period's overage, except that from before a reset. */
export function WriteOff({ policy, usage, max }: WriteOffProps): VNode | null {
  const { used, granted = 0n, overage = 0n } = usage;
  if (overage === 0n) return null;
  const due = sumOverage(usage);
  const included = used - granted - overage;
  const paid = max === undefined ? overage : lesser(overage, greater(0n, max - included));
  return (
    <div role="status">
      {max !== undefined && (
        <Figures
          figures={{ [`Overage in ${policy}`]: due, "No longer billed": paid, "Still due": due - paid }}
        />
      )}
      {paid > 0n && (
        <p class="change-caution">
          A higher limit writes off {max === undefined && "up to "}
          {formatInteger(paid)} of overage in {policy}. Lowering the limit again does not bring it back.
        </p>
      )}
    </div>
  );
}
