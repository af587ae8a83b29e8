/** Changes a cluster setting: `[13, name, value?, ifAbsent?, ifValue?]`. */

import { digestAdd, digestRemove } from "../../../base/index.ts";
import { recordSetting } from "../../features/changes/settings.ts";
import type { Wire } from "../../storage/encoding/wire.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { type Definition, NO_KEYS, tupleCodec } from "../../storage/transaction/definition.ts";
import { done, refused, type Transaction } from "../../storage/transaction/transaction.ts";
import { settingRowHash } from "../../storage/working-set/setting-rows.ts";
import type { Outcome } from "../../types.ts";
import { hasLoneSurrogate, utf8Bytes } from "../../validate.ts";

/**
 * A setting is a named text that the state machine stores for other parts of the program. A setting has
 * no revision. `settingTooLong` limits the length of names and values.
 */
export interface SetSetting {
  readonly kind: "setting";
  readonly name: string;
  /** Undefined removes the setting. */
  readonly value: string | undefined;
  /** The change is refused with REVISION_MISMATCH if a setting with this name exists. */
  readonly ifAbsent?: true;
  /** The change is refused with REVISION_MISMATCH unless the setting exists and has this value. */
  readonly ifValue?: string;
}

export const SETTING_TAG = 13;

/* The state machine checks these limits (lengths are in characters), so they and their messages must be the same on all nodes. */
const SETTINGS_MAX = 1_000;
const SETTING_NAME_MAX = 255;
const SETTING_VALUE_MAX = 4_096;

export const SETTING: Definition<SetSetting> = {
  tags: [SETTING_TAG],
  bytes: ({ name, value = "", ifValue = "" }) => utf8Bytes(name) + utf8Bytes(value) + utf8Bytes(ifValue),
  textProblem: ({ name, value = "", ifValue = "" }) =>
    [name, value, ifValue].some(hasLoneSurrogate) ? "a setting must be valid Unicode" : undefined,
  ...tupleCodec(encodeSetting, decodeSetting),
  fingerprint({ name, value, ifAbsent, ifValue }) {
    const text = value === undefined ? ["gone"] : ["text", value];
    const condition = ifValue === undefined ? [] : ["if", ifValue];
    return ["setting", name, ...text, ...condition, ifAbsent === true ? "new" : "any"];
  },
  ...NO_KEYS,
  needs: () => [{ permission: "operate", start: undefined }],
  apply: applySetting,
};

function encodeSetting({ name, value, ifAbsent, ifValue }: SetSetting): Wire[] {
  return [
    SETTING_TAG,
    wire.wireString(name),
    value && wire.wireString(value),
    ifAbsent,
    ifValue && wire.wireString(ifValue),
  ];
}

function decodeSetting([, name, value, ifAbsent, expected]: readonly unknown[]): SetSetting {
  const setting = { name: wire.decodeString(name), value: wire.decodeOptional(value, wire.decodeString) };
  const ifValue = wire.decodeOptional(expected, wire.decodeString);
  return {
    kind: "setting",
    ...setting,
    ...(ifAbsent === true ? { ifAbsent } : {}),
    ...(ifValue !== undefined && { ifValue }),
  };
}

export function settingTooLong(name: string, value: string): string | undefined {
  if (name.length > SETTING_NAME_MAX) {
    return `The name of a setting has at most ${SETTING_NAME_MAX} characters, not ${name.length}.`;
  }
  if (value.length > SETTING_VALUE_MAX) {
    return `The value of a setting has at most ${SETTING_VALUE_MAX} characters, not ${value.length}.`;
  }
  return undefined;
}

function applySetting(transaction: Transaction, operation: SetSetting): Outcome {
  const { workingSet, totals } = transaction;
  const { name, value, ifAbsent, ifValue } = operation;
  const before = workingSet.settingRows.get(name);
  if (ifAbsent === true && before !== undefined) {
    return refused({ code: "REVISION_MISMATCH", detail: "There is a setting of this name." });
  }
  if (ifValue !== undefined && before !== ifValue) {
    return refused({ code: "REVISION_MISMATCH", detail: "The setting has changed." });
  }
  if (before === value) return done([]);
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
  workingSet.settingRows.set(name, value);
  totals.settingsChanged++;
  recordSetting(transaction, name, before, value);
  return done([]);
}
