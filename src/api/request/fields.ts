/**
 * The field schemas that request bodies share. Integers are checked as they were written (see json.ts), so that nothing
 * is rounded before it is validated. Error messages here have no subject, because the field's name is prepended to
 * them.
 */

import { z } from "zod";
import { INT64_MAX, INT64_MIN, isAmbiguousDuration } from "../../base/index.ts";
import { type Expiry, idProblem, keyProblem, LABEL_BYTES_MAX, utf8Bytes } from "../../state-machine/index.ts";
import { EXPIRY_FORM, parseExpiry, timestampHint, UNAMBIGUOUS_FORM } from "./expiry.ts";
import { describeJson, NumberToken } from "./json.ts";

const WHOLE = /^-?[0-9]+$/;

/** An integer from `low` to `high`, inclusive. */
export function integer(low: bigint, high: bigint): z.ZodType<bigint> {
  return z.unknown().transform((value, context): bigint => {
    const exact = exactInteger(value);
    if (exact !== undefined && exact >= low && exact <= high) return exact;
    const whole = integerText(value) !== undefined;
    const got = describeJson(value);
    const message = whole
      ? `must be between ${low} and ${high}; got ${got}`
      : `must be an integer; got ${got}`;
    context.issues.push({
      code: "custom",
      input: value,
      message: value === undefined ? "is missing" : message,
    });
    return z.NEVER;
  });
}

export function exactInteger(value: unknown): bigint | undefined {
  if (typeof value === "bigint") return value;
  return typeof value === "number" ? BigInt(value) : undefined;
}

export const int64 = integer(INT64_MIN, INT64_MAX).meta({ type: "integer", format: "int64" });

export const unsignedInt64 = integer(0n, INT64_MAX).meta({ type: "integer", format: "int64", minimum: 0 });

/**
 * A string that is valid if `problemOf` returns undefined.
 * @param code - the error code for an invalid string.
 */
export function checkedString(
  problemOf: (text: string) => string | undefined,
  code: string,
): z.ZodType<string> {
  return z.string().superRefine((text, context) => {
    const message = problemOf(text);
    if (message !== undefined) context.addIssue({ code: "custom", message, params: { code } });
  });
}

/** A string, or an integer of any size, which is the same as the string of its digits. */
export function identifier(problemOf?: (text: string) => string | undefined): z.ZodType<string> {
  return z
    .unknown()
    .transform((value, context): string => {
      const text = typeof value === "string" ? value : integerText(value);
      const message =
        text === undefined ? `must be a string or an integer; got ${describeJson(value)}` : problemOf?.(text);
      if (message !== undefined)
        context.issues.push({
          code: "custom",
          input: value,
          message: value === undefined ? "is missing" : message,
        });
      return text ?? z.NEVER;
    })
    .meta({ oneOf: [{ type: "string" }, { type: "integer" }] });
}

export function integerText(value: unknown): string | undefined {
  return value instanceof NumberToken && WHOLE.test(value.source)
    ? value.source
    : exactInteger(value)?.toString();
}

/** A string that must be one of `words`. */
export function oneOf<const Word extends string>(words: readonly Word[]): z.ZodType<Word> {
  const wanted = words.map((word) => JSON.stringify(word)).join(" or ");
  return z
    .unknown()
    .transform((value, context): Word => {
      const found = words.find((word) => word === value);
      if (found !== undefined) return found;
      const message = `must be ${wanted}; got ${describeJson(value)}`;
      context.issues.push({ code: "custom", input: value, message });
      return z.NEVER;
    })
    .meta({ type: "string", enum: [...words] });
}

export const counterKey = checkedString(keyProblem, "INVALID_KEY").meta({
  description: "The counter's key: 1 to 512 bytes of UTF-8",
});
export const onceId = identifier(idProblem).meta({
  description:
    "An ID of 1 to 512 bytes of UTF-8. The counter counts each ID only once. If the increment is a hold, " +
    "the ID also identifies the hold",
});

export const eventId = identifier(idProblem).meta({
  description:
    "The ID of an event, 1 to 512 bytes of UTF-8. Like a `once` ID, it counts only once. It also remembers its " +
    "amount, its time and its result",
});

export const eventLabel = checkedString(
  (text) =>
    utf8Bytes(text) > LABEL_BYTES_MAX ? `must have at most ${LABEL_BYTES_MAX} bytes` : idProblem(text),
  "INVALID_BODY",
).meta({
  description:
    `The event's label, such as a model's name: 1 to ${LABEL_BYTES_MAX} bytes of UTF-8. Usage can be grouped by it. ` +
    "A settlement without a label keeps that of its reservation",
});

/**
 * An expiry, given as a duration or a timestamp.
 * @param word - a keyword that is also accepted, such as "never".
 */
export function expiry<const Word extends string = never>(
  word?: Word,
  what = "When the counter expires",
): z.ZodType<Expiry | Word> {
  const wanted = word === undefined ? EXPIRY_FORM : `${EXPIRY_FORM}, or ${JSON.stringify(word)}`;
  const read = (text: string): Expiry | Word | undefined => (text === word ? word : parseExpiry(text));
  const describe = (text: string): string => (isAmbiguousDuration(text) ? UNAMBIGUOUS_FORM : wanted);
  const keyword = word === undefined ? "" : `. "${word}" is also accepted`;
  const description = `${what}, as a duration or a timestamp${keyword}`;
  return parsedTime(read, describe).meta({ description });
}

/**
 * A schema for a string that `read` converts to a value. The string is invalid if `read` returns undefined.
 * @param wanted - describes a valid value in the error message, after "must be". It may depend on the invalid text.
 */
export function parsedString<T>(read: (text: string) => T | undefined, wanted: Form): z.ZodType<T> {
  return z.string().transform((text, context): T => {
    const found = read(text);
    if (found !== undefined) return found;
    context.issues.push({ code: "custom", input: text, message: formProblem(text, wanted) });
    return z.NEVER;
  });
}

/** Like {@link parsedString}, for a field that takes timestamps. Its error corrects common mistakes, such as a Unix time. */
export function parsedTime<T>(read: (text: string) => T | undefined, wanted: Form): z.ZodType<T> {
  return z
    .unknown()
    .transform((value, context): T => {
      const found = typeof value === "string" ? read(value) : undefined;
      if (found !== undefined) return found;
      const hint = timestampHint(typeof value === "string" ? value : describeJson(value));
      context.issues.push({ code: "custom", input: value, message: formProblem(value, wanted) + hint });
      return z.NEVER;
    })
    .meta({ type: "string" });
}

type Form = string | ((text: string) => string);

function formProblem(value: unknown, wanted: Form): string {
  if (value === undefined) return "is missing";
  const text = typeof value === "string" ? value : "";
  // The error message does not quote text that may be a URL with credentials, because clients log error messages.
  const got = /@|password=/.test(text) ? "" : `; got ${describeJson(value)}`;
  return `must be ${typeof wanted === "string" ? wanted : wanted(text)}${got}`;
}
