/** Turns the texts of the budget form into a request. */

import { LABEL_NAME, LABEL_VALUE_BYTES_MAX, TOTAL_BUDGET } from "../../base/index.ts";

export const BUDGET_NAME_PROBLEM: string = `The budget must be total, or a label such as project=web, whose value has at most ${LABEL_VALUE_BYTES_MAX} bytes.`;

/** Returns `total` or `NAME=VALUE`, without the spaces around the equals sign. Returns undefined for any other text. */
export function parseBudgetName(text: string): string | undefined {
  if (text.trim() === TOTAL_BUDGET) return TOTAL_BUDGET;
  const [, name = "", value = ""] = /^\s*(\w+)\s*=\s*(\S.*?)\s*$/.exec(text) ?? [];
  const fits = new TextEncoder().encode(value).length <= LABEL_VALUE_BYTES_MAX;
  return LABEL_NAME.test(name) && fits ? `${name}=${value}` : undefined;
}

/**
 * Reads a list such as "80, 100", or "80% and 100%" as the page shows it. Returns undefined for an empty text.
 * @throws {Error} with a message for the user.
 */
export function parsePercentages(text: string): readonly number[] | undefined {
  const words = text.split(/[\s,%]+|and/).filter((word) => word !== "");
  if (!words.every((word) => /^\d+$/.test(word)))
    throw new Error("Notify at needs whole percentages, such as 80, 100.");
  return words.length === 0 ? undefined : [...new Set(words.map(Number))].sort((a, b) => a - b);
}
