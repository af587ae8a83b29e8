/** Labels, and lists of their names, are arrays of strings. Each string begins with a letter, so none needs `wireString`. */

import { LABEL_NAME, NAMED_LABELS_MAX } from "../../../base/index.ts";
import { isNullLabel, type Labels, labelName, labelValueProblem } from "../../labels.ts";
import { decodeArray, decodeString, MalformedBytes } from "./wire.ts";

export function decodeStoredLabels(value: unknown): Labels {
  return decodeArray(value).map(decodeString);
}

export function decodeRequestedLabels(value: unknown): Labels {
  const labels = decodeList(value);
  let previous = "";
  for (const label of labels) {
    const name = label.includes("=") ? labelName(label) : "";
    if (name <= previous || !LABEL_NAME.test(name))
      throw new MalformedBytes("labels must have valid names, in ascending order");
    if (!isNullLabel(label) && labelValueProblem(label.slice(name.length + 1)) !== undefined)
      throw new MalformedBytes("a label has an invalid value");
    previous = name;
  }
  return labels;
}

export function decodeLabelNames(value: unknown): readonly string[] {
  const names = decodeList(value);
  if (names.every((name, at) => LABEL_NAME.test(name) && names.indexOf(name) === at)) return names;
  throw new MalformedBytes("the names of labels must be valid and distinct");
}

function decodeList(value: unknown): readonly string[] {
  const texts = decodeStoredLabels(value);
  if (texts.length > 0 && texts.length <= NAMED_LABELS_MAX) return texts;
  throw new MalformedBytes(`there must be 1 to ${NAMED_LABELS_MAX} labels`);
}
