/** The options that describe a rate limit or a quota, for `raftally limit` and `raftally policy`. */

import { type FieldName, type FieldScope, fieldNames, mapFields, POLICY_FIELDS } from "../../base/index.ts";
import type { PolicySettings } from "../../client/index.ts";
import { PERIOD_OPTIONS } from "../counters/period-options.ts";
import {
  choice,
  int64,
  type Option,
  omitUndefined,
  optional,
  text,
  toggle,
  type ValueResult,
} from "../shared/index.ts";

export const toFlag = (name: string): string => name.replace(/[A-Z]/g, "-$&").toLowerCase();

export function readPercentages(given: string): ValueResult<readonly number[]> {
  const words = given.split(",").map((word) => word.trim());
  return (
    words.map((word) => int64(word)).find((result) => !result.ok) ?? { ok: true, value: words.map(Number) }
  );
}

export function fieldOptions<Scope extends FieldScope>(scope: Scope) {
  return mapFields(scope, (name, { kind, choices = [], help: markdown }): Option<unknown> => {
    const help = `${markdown}.`.replace(/`(.+?)`/g, (_, word) =>
      word in POLICY_FIELDS ? `--${toFlag(word)}` : word,
    );
    const { placeholder, read } = {
      ...PERIOD_OPTIONS,
      amount: { placeholder: "N", read: int64 },
      duration: { placeholder: "TIME", read: text },
      boolean: { placeholder: "true|false", read: toggle(name, help).read },
      percentages: { placeholder: "N,N", read: readPercentages },
      names: {
        placeholder: "NAMES",
        read: (given: string) => ({ ok: true as const, value: given.split(",") }),
      },
      choice: { placeholder: "NAME", read: choice(...choices) },
    }[kind];
    return optional<unknown>(toFlag(name), {
      placeholder,
      help,
      read,
      ...(kind === "percentages" && { isList: true }),
    });
  });
}

export const UNSET_OPTION: Option<readonly FieldName[] | undefined> = optional<readonly FieldName[]>(
  "unset",
  {
    placeholder: "NAMES",
    help: "Remove these settings, such as anchor,zone.",
    isList: true,
    read(given) {
      const names = fieldNames("policy");
      const flags = given.split(",").map((word) => toFlag(word.trim()));
      const unknown = flags.map(choice(...names.map(toFlag))).find((result) => !result.ok);
      return unknown ?? { ok: true, value: names.filter((name) => flags.includes(toFlag(name))) };
    },
  },
);

/** The values of those `fieldOptions` that were given. */
export function givenFields<Scope extends FieldScope>(
  scope: Scope,
  values: Record<FieldName<Scope>, unknown>,
) {
  return omitUndefined(mapFields(scope, (name) => values[name])) as Partial<
    Pick<PolicySettings, FieldName<Scope>>
  >;
}

export const NEW_PERIOD: Option<boolean> = toggle(
  "new-period",
  "End the subject's running period, and start the next with the whole quota. Needs an --anchor that is not in " +
    "the future. Nothing changes unless it is later than the anchor of the previous --new-period.",
);
