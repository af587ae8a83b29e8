/** Rewrites an error of the API, which speaks of JSON fields, for the user of a form. */

import { INT64_MAX } from "../../base/index.ts";
import { Refused } from "../../client/index.ts";
import { describeError } from "../counters/use-read.ts";
import { formatTimestamp } from "../format.ts";

/** The detail of INVALID_BODY begins with the path of a field, and can end with the value, which the form shows anyway. */
const FIELD_PROBLEM = /^([\w.[\]]+) (.+?)(?:; got .*)?$/s;

/** Finds the field by its `name`, and calls it by its `data-title` or its label. */
export function describeFormError(error: unknown, form: HTMLFormElement): string {
  const isInvalid = error instanceof Refused && error.code === "INVALID_BODY";
  const [, path = "", problem = ""] = (isInvalid && FIELD_PROBLEM.exec(error.message)) || [];
  const names: readonly string[] = path.match(/\w+/g) ?? [];
  const field = [...form.querySelectorAll("input")].find(({ name }) => names.includes(name));
  const title = field?.dataset["title"] ?? field?.labels?.[0]?.textContent;
  return describeError(title ? `The field “${title}” ${simplify(problem)}` : error);
}

function simplify(problem: string): string {
  return problem
    .replace("must fit a signed 64-bit integer", "is too large")
    .replace(new RegExp(`between (\\d+) and ${INT64_MAX}`), "at least $1")
    .replace(/"(\d{4}-[\d-]+T[\d:]+Z)"/g, (_, time: string) => formatTimestamp(time))
    .replaceAll('"', "");
}
