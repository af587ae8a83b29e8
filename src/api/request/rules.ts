/** The fields of rules in request bodies, and the policy and the subject in a path. */

import { z } from "zod";
import { INT64_MAX, isAmbiguousDuration } from "../../base/index.ts";
import { ALGORITHMS, type Calendar, POLICY_NAME, type Rule } from "../../counter/index.ts";
import { ProblemError } from "../http/problem.ts";
import { decodeStrictly, pathOf } from "../http/target.ts";
import type { Parameter, PathInput } from "../route.ts";
import { parseExpiry, UNAMBIGUOUS_FORM } from "./expiry.ts";
import { checkedString, integer, oneOf, parsedString } from "./fields.ts";
import { type PeriodOptions, periodOptions } from "./period.ts";

const NAME_FORM =
  "must have 1 to 64 characters (letters, digits, dot, _ and -), and begin with a letter or digit";

export const policyName: z.ZodType<string> = checkedString(
  (name) => (POLICY_NAME.test(name) ? undefined : NAME_FORM),
  "INVALID_BODY",
).meta({ description: "The name of a policy" });

function amount(least: bigint, description: string): z.ZodType<bigint> {
  return integer(least, INT64_MAX).meta({
    type: "integer",
    format: "int64",
    minimum: Number(least),
    description,
  });
}

export function duration(description: string): z.ZodType<number> {
  const read = (text: string): number | undefined => {
    const expiry = parseExpiry(text);
    return expiry !== undefined && "afterMs" in expiry ? expiry.afterMs : undefined;
  };
  const describe = (text: string): string =>
    isAmbiguousDuration(text) ? UNAMBIGUOUS_FORM : 'a duration such as "10s" or "1h30m", at most 100 years';
  return parsedString(read, describe).meta({ type: "string", description });
}

export const ruleFields = {
  max: amount(0n, "The total cost that is allowed in one window or period"),
  window: duration('The length of the window, such as "1m"').optional(),
  algorithm: oneOf(ALGORITHMS)
    .describe(
      "`fixed` (the default) counts in a window that starts with its first call. `sliding` adds a falling share " +
        "of the previous window. `bucket` allows `burst` at once, and then `max` per window at an even rate",
    )
    .optional(),
  burst: amount(1n, "The most that a bucket allows at once; `max` by default").optional(),
  per: periodOptions.per,
  zone: periodOptions.zone,
  anchor: periodOptions.anchor,
  expires: duration(
    "With `per`: how long a period's counter is kept after the period; forever by default",
  ).optional(),
};

type RuleBody = z.output<z.ZodObject<typeof ruleFields>>;

export function toRule({ max, algorithm = "fixed", window, burst, expires }: RuleBody): Rule {
  return { max, algorithm, windowMs: window, burst, keepMs: expires };
}

export function toCalendar({ zone, anchor }: PeriodOptions): Calendar {
  if (anchor === undefined) return { zone };
  const text = new Date("time" in anchor ? anchor.time : anchor.local).toISOString();
  return { zone, anchor: "time" in anchor ? text : text.slice(0, text.indexOf("T")) };
}

const POLICY_PARAMETER: Parameter = {
  name: "policy",
  in: "path",
  required: true,
  schema: z.string().meta({ minLength: 1 }),
  example: "api",
  description: `The name of the policy. It ${NAME_FORM}.`,
};

const SUBJECT_PARAMETER: Parameter = {
  name: "subject",
  in: "path",
  required: true,
  schema: z.string().meta({ minLength: 1 }),
  example: "acme",
  description: "The subject as `POST /v1/limit` takes it, percent-encoded as one path segment.",
};

/* The positions of the parameters in `/v1/policies/{policy}/subjects/{subject}`, split at slashes. */
const POLICY_SEGMENT = 3;
const SUBJECT_SEGMENT = 5;

function parsePolicy(target: string): string {
  const name = pathOf(target).split("/")[POLICY_SEGMENT] ?? "";
  if (!POLICY_NAME.test(name)) throw new ProblemError("INVALID_KEY", `the name of a policy ${NAME_FORM}`);
  return name;
}

export const POLICY: PathInput<string> = {
  parameters: [POLICY_PARAMETER],
  errors: ["INVALID_KEY"],
  parse: ({ target }) => parsePolicy(target),
};

export interface SubjectPath {
  readonly policy: string;
  /** Not escaped. */
  readonly subject: string;
}

export const SUBJECT: PathInput<SubjectPath> = {
  parameters: [POLICY_PARAMETER, SUBJECT_PARAMETER],
  errors: ["INVALID_KEY"],
  parse({ target }) {
    const policy = parsePolicy(target);
    const subject = decodeStrictly(pathOf(target).split("/")[SUBJECT_SEGMENT] ?? "");
    if (typeof subject === "object")
      throw new ProblemError("INVALID_KEY", `the subject in the path ${subject.problem}`);
    return { policy, subject };
  },
};
