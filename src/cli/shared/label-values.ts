/** Parsers for the options that name labels. The cluster validates the labels' values. */

import { LABEL_NAME, NAMED_LABELS_MAX } from "../../base/index.ts";
import { choice, invalid, type ValueResult, valid } from "./values.ts";

const NAME_RULE = `up to ${NAMED_LABELS_MAX} different names of a-z, 0-9 and _ that start with a letter`;

function toRecord<T>(
  entries: readonly (readonly [string, T])[],
  form: string,
): ValueResult<Readonly<Record<string, T>>> {
  const names = new Set(entries.map(([name]) => name).filter((name) => LABEL_NAME.test(name)));
  const isValid = names.size === entries.length && names.size <= NAMED_LABELS_MAX;
  return isValid ? valid(Object.fromEntries(entries)) : invalid(`a list such as ${form}, with ${NAME_RULE}`);
}

/** Reads `project=web,key=`. An empty value is null, and a value may contain commas. */
export function labelValues(given: string): ValueResult<Readonly<Record<string, string | null>>> {
  const entries = given.split(/,(?=[^,]*=)/).map((pair) => {
    const [, name = "", value] = /^([^=]*)=(.*)$/s.exec(pair) ?? [];
    return [name.trim(), value || null] as const;
  });
  return toRecord(entries, "project=web,key=k1");
}

/** The inverse of `labelValues`. The result is not escaped for a terminal. */
export function formatLabels(labels: Readonly<Record<string, string>> = {}): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(",");
}

/** Reads `project,key=api_key_id` as the column of each label. */
export function labelColumns(given: string): ValueResult<Readonly<Record<string, string>>> {
  const entries = given.split(",").map((pair) => {
    const [name = "", column = name] = pair.split(/=(.*)/s).map((part) => part.trim());
    return [column === "" ? "" : name, column] as const;
  });
  return toRecord(entries, "project,key=api_key_id");
}

/** Returns a parser for one of `words`, or `labels.NAME`. */
export function grouping<Word extends string>(
  ...words: readonly Word[]
): (given: string) => ValueResult<Word | `labels.${string}`> {
  return (given) => {
    const word = choice(...words)(given);
    if (word.ok) return word;
    const name = given.replace(/^labels?[.:=]/, "");
    const named = LABEL_NAME.test(name) ? (`labels.${name}` as const) : undefined;
    if (named === given) return valid(named);
    return invalid(`${words.join(", ")} or labels.NAME`, word.suggestion ?? named);
  };
}
