/** Applies changes to the cluster settings. */

import { digestAdd, digestRemove } from "../base/index.ts";
import { settingRowHash } from "./digest.ts";
import { refused, type Transaction } from "./transaction.ts";
import type { Outcome, SetSetting } from "./types.ts";
import { settingTooLong } from "./validate.ts";

/**
 * The maximum number of settings. All nodes must use the same maximum, or their states would diverge. The same goes for
 * the limits in `settingTooLong`.
 */
const SETTINGS_MAX = 1_000;

export function applySetting({ table, totals }: Transaction, operation: SetSetting): Outcome {
  const { name, value, ifAbsent } = operation;
  const before = table.settingRows.get(name);
  if (ifAbsent === true && before !== undefined) {
    return refused({ code: "REVISION_MISMATCH", detail: "There is a setting of this name." });
  }
  const done: Outcome = { kind: "done", results: [], replayed: false };
  if (before === value) return done;
  if (value !== undefined) {
    const isFull = before === undefined && totals.settings >= SETTINGS_MAX;
    const problem = isFull
      ? `There are ${SETTINGS_MAX} settings, the most possible.`
      : settingTooLong(name, value);
    if (problem !== undefined) return refused({ code: "SETTINGS_LIMIT", detail: problem });
  }
  if (before !== undefined) {
    totals.digest = digestRemove(totals.digest, settingRowHash({ name, value: before }));
    totals.settings--;
  }
  if (value !== undefined) {
    totals.digest = digestAdd(totals.digest, settingRowHash({ name, value }));
    totals.settings++;
  }
  table.settingRows.set(name, value);
  totals.settingsChanged++;
  return done;
}
