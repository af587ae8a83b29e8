/** The named labels of a check or a usage event, in a request's body. */

import { z } from "zod";
import { LABEL_NAME, LABEL_VALUE_BYTES_MAX, NAMED_LABELS_MAX } from "../../base/index.ts";
import { type Labels, labelValueProblem, toLabels } from "../../state-machine/index.ts";
import { checkedString, integerText } from "./fields.ts";
import { describeJson, NumberToken } from "./json.ts";

const LABEL_NAME_FORM = "must have 1 to 32 lowercase letters, digits or underscores, and begin with a letter";

export const labelName: z.ZodType<string> = checkedString(
  (name) => (LABEL_NAME.test(name) ? undefined : LABEL_NAME_FORM),
  "INVALID_BODY",
).meta({ pattern: LABEL_NAME.source });

/** Returns the labels, or the problem with them. `name` is set if the problem is in that label's value. */
function readLabels(
  given: unknown,
): Labels | undefined | { readonly message: string; readonly name?: string } {
  if (typeof given !== "object" || given === null || Array.isArray(given) || given instanceof NumberToken)
    return { message: `must be an object such as {"project":"web"}; got ${describeJson(given)}` };
  const values: Record<string, string | null> = {};
  let names = 0;
  for (const name in given) {
    if (++names > NAMED_LABELS_MAX) return { message: `must have at most ${NAMED_LABELS_MAX} names` };
    if (!LABEL_NAME.test(name))
      return { message: `has ${describeJson(name)} as a name, but a name ${LABEL_NAME_FORM}` };
    const value: unknown = given[name as keyof object];
    const text = typeof value === "string" || value === null ? value : integerText(value);
    if (text === undefined)
      return { name, message: `must be a string, an integer or null; got ${describeJson(value)}` };
    const message = text === null ? undefined : labelValueProblem(text);
    if (message !== undefined) return { name, message };
    values[name] = text;
  }
  return toLabels(values);
}

/** Not a `z.record`, which is slower, and would drop a name such as `__proto__` silently. */
export const namedLabels: z.ZodType<Labels | undefined> = z
  .unknown()
  .transform((given, context): Labels | undefined => {
    const labels = readLabels(given);
    if (labels === undefined || !("message" in labels)) return labels;
    const { name, message } = labels;
    context.issues.push({ code: "custom", input: given, message, path: name === undefined ? [] : [name] });
    return z.NEVER;
  })
  .meta({
    type: "object",
    maxProperties: NAMED_LABELS_MAX,
    additionalProperties: { anyOf: [{ type: "string" }, { type: "integer" }, { type: "null" }] },
    description:
      `Up to ${NAMED_LABELS_MAX} named labels, such as \`{"project":"web","key":"k1"}\`, for budgets and for dividing usage. A name ` +
      `${LABEL_NAME_FORM}. A value has 1 to ${LABEL_VALUE_BYTES_MAX} bytes of UTF-8, or is null for none`,
  });

/** The source of a pattern for a JSON object of valid labels in printable ASCII, without escapes. It captures nothing. */
export const COMMON_LABELS: string = String.raw`\{(?:"${LABEL_NAME.source.slice(1, -1)}": ?(?:"[ !#-[\]-~]{1,${LABEL_VALUE_BYTES_MAX}}"|null)(?:, ?(?=")|(?=\}))){1,${NAMED_LABELS_MAX}}\}`;

/**
 * Like `toLabels`, but without an intermediate object. Returns undefined if a name is repeated.
 * @param json - matches {@link COMMON_LABELS}.
 */
export function parseCommonLabels(json: string): Labels | undefined {
  const names: string[] = [];
  const labels: string[] = [];
  for (let start = json.indexOf('"'); start >= 0;) {
    const end = json.indexOf('"', start + 1);
    const name = json.slice(start + 1, end);
    if (names.includes(name)) return undefined;
    const valueStart = json[end + 2] === " " ? end + 3 : end + 2;
    const valueEnd = json[valueStart] === '"' ? json.indexOf('"', valueStart + 1) : valueStart;
    let at = names.length;
    for (; at > 0 && (names[at - 1] as string) > name; at--) {
      names[at] = names[at - 1] as string;
      labels[at] = labels[at - 1] as string;
    }
    names[at] = name;
    labels[at] = `${name}=${json.slice(valueStart + 1, valueEnd)}`;
    start = json.indexOf('"', valueEnd + 1);
  }
  return labels;
}
