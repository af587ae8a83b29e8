/** Checks the labels that the application has taken from a request. */

import { LABEL_NAME, LABEL_VALUE_BYTES_MAX, NAMED_LABELS_MAX } from "../../base/index.ts";
import { isLabelValue, isPlainObject, type Labels } from "../budgets/labels.ts";
import { describeType } from "../encoding/checks.ts";

export type RequestLabels = Readonly<Record<string, string | number | bigint | null | undefined>>;

/**
 * Returns the labels in the order of their names, or undefined if there are none. The cluster checks them too, but a request
 * with an invalid label must not be served during an outage either.
 * @throws {RangeError}
 */
export function parseLabels(given: RequestLabels | null | undefined): Labels | undefined {
  if (given === undefined || given === null) return undefined;
  if (!isPlainObject(given)) throw new RangeError(`labels must be an object, not ${describeType(given)}`);
  const names = Object.keys(given).filter((name) => given[name] !== undefined);
  if (names.length === 0) return undefined;
  if (names.length > NAMED_LABELS_MAX || !names.every((name) => LABEL_NAME.test(name)))
    throw new RangeError(`labels can have up to ${NAMED_LABELS_MAX} names that match ${LABEL_NAME}`);
  const labels: Record<string, string | null> = {};
  for (const name of names.sort()) labels[name] = formatValue(name, given[name]);
  return labels;
}

/** The messages omit the value, which may be an API key. */
function formatValue(name: string, value: unknown): string | null {
  if (value === null) return null;
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return formatValue(name, `${value}`);
  if (typeof value !== "string")
    throw new RangeError(
      `the label ${name} must be a string, an integer or null, not ${describeType(value)}`,
    );
  if (isLabelValue(value)) return value;
  throw new RangeError(`the label ${name} must be 1 to ${LABEL_VALUE_BYTES_MAX} bytes of printable text`);
}
