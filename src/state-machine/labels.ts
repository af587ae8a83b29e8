/** The named labels of a call or an event. */

import { LABEL_NAME, LABEL_VALUE_BYTES_MAX, TOTAL_BUDGET } from "../base/index.ts";
import { idProblem, utf8Bytes } from "./validate.ts";

/** Each label is the text `NAME=VALUE`, and the list is sorted by name. Only a request has *null labels*, whose value is empty. */
export type Labels = readonly string[];

const EQUALS_SIGN = 0x3d;

export function labelName(label: string): string {
  return label.slice(0, label.indexOf("="));
}

export function hasName(label: string, name: string): boolean {
  return label.charCodeAt(name.length) === EQUALS_SIGN && label.startsWith(name);
}

export function isNullLabel(label: string): boolean {
  return label.indexOf("=") === label.length - 1;
}

function sortLabels(labels: string[]): Labels | undefined {
  return labels.length === 0 ? undefined : labels.sort((a, b) => (labelName(a) < labelName(b) ? -1 : 1));
}

/** The names and values must be valid. Returns undefined if there are none. */
export function toLabels(values: Readonly<Record<string, string | null>>): Labels | undefined {
  return sortLabels(Object.entries(values).map(([name, value]) => `${name}=${value ?? ""}`));
}

export function fromLabels(labels: Labels): Record<string, string> {
  return Object.fromEntries(labels.map((label) => [labelName(label), label.slice(label.indexOf("=") + 1)]));
}

/** The labels under which a call counts. A settlement keeps those of its reservation, except for the names that it gives. */
export function mergeLabels(reserved: Labels | undefined, given: Labels | undefined): Labels | undefined {
  if (given === undefined) return reserved;
  const isReplaced = reserved === undefined || reserved.every((label, at) => label === given[at]);
  if (isReplaced && !given.some(isNullLabel)) return given;
  const kept = reserved?.filter((label) => !given.some((other) => hasName(other, labelName(label)))) ?? [];
  return sortLabels([...kept, ...given.filter((label) => !isNullLabel(label))]);
}

/** The first of the `reserved` labels to whose name `given` assigns another value, or null. */
export function findReplaced(reserved: Labels | undefined, given: Labels | undefined): string | undefined {
  return reserved?.find((label) =>
    given?.some((other) => other !== label && hasName(other, labelName(label))),
  );
}

/** Returns why the value is invalid, phrased to follow "The value". */
export function labelValueProblem(value: string): string | undefined {
  const bytes = utf8Bytes(value);
  return bytes > LABEL_VALUE_BYTES_MAX
    ? `must take at most ${LABEL_VALUE_BYTES_MAX} bytes of UTF-8, but takes ${bytes}`
    : idProblem(value);
}

/** Returns why the name is invalid, phrased to follow "The budget". */
export function budgetNameProblem(name: string): string | undefined {
  if (name === TOTAL_BUDGET) return undefined;
  const at = name.indexOf("=");
  if (at < 0 || !LABEL_NAME.test(name.slice(0, at)))
    return `must be ${TOTAL_BUDGET} or NAME=VALUE, with a NAME of 1 to 32 lowercase letters, digits or _ that begins with a letter`;
  const problem = labelValueProblem(name.slice(at + 1));
  return problem && `has a value that ${problem}`;
}
