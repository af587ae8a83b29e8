/** Gives a set, an expire or a delete the `per` option: `[tag, per, resolved?, at?, ...the change without its period]`. */

import { badKey, keyBytes } from "../../../storage/encoding/fields.ts";
import { isSet, MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import { decodePeriodChoice, encodePeriodChoice } from "../../../storage/periods/period-codec.ts";
import { keyInPeriod } from "../../../storage/periods/periods.ts";
import { type ChangeDefinition, defineChange, tupleCodec } from "../../../storage/transaction/definition.ts";
import type { OpenCounter } from "../../../storage/transaction/open-counters.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed, KeyedChange, Period } from "../../../types.ts";
import { CLOCK_SKEW, currentPeriod, hasPer, perBytes, resolvedBytes } from "../period-choice.ts";

/** The counter that a change affects, and its period if the change has `per`. */
export interface Target {
  readonly counter: OpenCounter;
  readonly period: Period | undefined;
}

/** Undefined if the period is unknown (see CLOCK_SKEW). */
export function findTarget(transaction: CounterTransaction, change: KeyedChange): Target | undefined {
  const period = currentPeriod(transaction, change);
  if (period === undefined && hasPer(change)) return undefined;
  const key = period === undefined ? change.key : keyInPeriod(change.key, period);
  return { counter: transaction.writeSet.at(key), period };
}

/** Except for `periodTag` and `effect`, these rules describe the change without a period. */
interface PeriodRules<Change>
  extends Pick<ChangeDefinition<Change>, "tags" | "addsData" | "fingerprint" | "decode"> {
  readonly periodTag: number;
  readonly encode: (change: Change) => Wire[];
  readonly effect: (
    transaction: CounterTransaction,
    target: Target,
    change: Change,
    base: number,
  ) => Changed | CommandRefusal;
}

export function definePeriodChange<Change extends KeyedChange>(
  rules: PeriodRules<Change>,
): ChangeDefinition<Change> {
  const { tags, periodTag } = rules;
  const encode = (change: Change): Wire[] => {
    const period = encodePeriodChoice(change);
    return period.some(isSet) ? [periodTag, ...period, ...rules.encode(change)] : rules.encode(change);
  };
  const decode = (fields: readonly unknown[]): Change => {
    if (fields[0] !== periodTag) return rules.decode(fields);
    if (!isSet(fields[1]) || !tags.some((tag) => tag === fields[4]))
      throw new MalformedBytes("a change in a period lacks its period or its kind");
    return { ...rules.decode(fields.slice(4)), ...decodePeriodChoice(fields.slice(1, 4)) };
  };
  return defineChange({
    tags: [...tags, periodTag],
    permission: "write",
    addsData: rules.addsData,
    bytes(change) {
      const { per, resolved = [] } = change;
      return keyBytes(change) + (per === undefined ? 0 : perBytes(per) + resolvedBytes(resolved));
    },
    textProblem: badKey,
    ...tupleCodec(encode, decode),
    fingerprint(change) {
      const { per, at = "now" } = change;
      const parts = rules.fingerprint(change);
      return per === undefined ? parts : ["for a period", per, at, ...parts];
    },
    effect(transaction, change, base) {
      const target = findTarget(transaction, change);
      return target === undefined ? CLOCK_SKEW : rules.effect(transaction, target, change, base);
    },
  });
}
