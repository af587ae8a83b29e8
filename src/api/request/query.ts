import { z } from "zod";
import { ProblemError } from "../http/problem.ts";
import { parseQuery, queryOf, quote } from "../http/target.ts";
import type { Input, Parameter } from "../route.ts";

/**
 * Declares the query parameters of a route. The zod `meta` of each field supplies the `description` and `example` for
 * the API reference. The parameter's name is prepended to a field's error message. A field that is an array may be repeated.
 */
export function query<Shape extends Record<string, z.ZodType>>(
  shape: Shape,
): Input<z.output<z.ZodObject<Shape>>> {
  const schema = z.object(shape);
  const names = Object.keys(shape);
  const repeatable = names.filter((name) => isList(shape[name]));
  return {
    // This is a getter, so that the descriptions are built only when the API reference is requested.
    get parameters() {
      return Object.entries(shape).map(([name, field]) => describeField(name, field));
    },
    errors: ["INVALID_QUERY"],
    parse(call) {
      const lists = repeatable.length === 0 ? undefined : new Map(repeatable.map((name) => [name, []]));
      const given = parseQuery(queryOf(call.target), names, lists);
      const result = schema.safeParse(lists ? { ...given, ...Object.fromEntries(lists) } : given);
      if (result.success) return result.data;
      const [issue] = result.error.issues;
      throw new ProblemError("INVALID_QUERY", `${String(issue?.path[0])} ${issue?.message}`);
    },
  };
}

function isList(field: z.ZodType | undefined): boolean {
  return field instanceof z.ZodOptional && field.unwrap() instanceof z.ZodArray;
}

function describeField(name: string, schema: z.ZodType): Parameter {
  const { description = "", example, allowEmptyValue } = schema.meta() ?? {};
  return {
    name,
    in: "query",
    schema,
    ...(schema.safeParse(undefined).success ? {} : { required: true }),
    ...(typeof example === "string" || typeof example === "number" ? { example } : {}),
    ...(allowEmptyValue === true ? { allowEmptyValue } : {}),
    description,
  };
}

/**
 * Skips the validation of the query string. For routes that accept any query, or that validate the query in their
 * handler.
 */
export const ANY_QUERY: Input<undefined> = { parse: () => undefined };

/**
 * A query parameter that must be one of `words`.
 * @param expected - the list of valid words as the error message shows it.
 */
export function choice<const Word extends string>(words: readonly Word[], expected = words.join(" or ")) {
  return z.enum(words, { error: ({ input }) => `must be ${expected}; got ${quote(String(input))}` });
}

/** A parameter that is a whole number in decimal digits. @param message - replaces the error message. */
export function wholeNumber(min: number, max: number, message?: string) {
  const range = z.int().min(min).max(max);
  return z
    .string()
    .transform((text, context) => {
      const number = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN;
      if (number >= min && number <= max) return number;
      context.addIssue(message ?? `must be a whole number from ${min} to ${max}; got ${quote(text)}`);
      return z.NEVER;
    })
    .pipe(range);
}

/** A text parameter of at most `bytesMax` bytes of UTF-8. */
export function limitedText(bytesMax: number) {
  return z
    .string()
    .refine((text) => Buffer.byteLength(text) <= bytesMax, `must be at most ${bytesMax} bytes of UTF-8`);
}

/** A parameter that needs no value, such as `?verbose`. It is undefined if it is absent. */
export function flag(description: string) {
  return z.string().optional().meta({ description, allowEmptyValue: true });
}
