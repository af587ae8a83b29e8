/** Takes the labels of a limit check from the headers that a gateway's URL names. */

import { z } from "zod";
import { LABEL_NAME, NAMED_LABELS_MAX } from "../../base/index.ts";
import { type Labels, labelValueProblem, toLabels } from "../../state-machine/index.ts";
import type { Call } from "../http/call.ts";
import { quote } from "../http/target.ts";
import { HEADER_NAME, hashHeader, parseHeaderValue } from "./subject-header.ts";

/** The header of each label, in lower case, by the label's name. */
type LabelHeaders = ReadonlyMap<string, string>;

function parsePairs(text: string): LabelHeaders | undefined {
  const headers = new Map<string, string>();
  for (const pair of text.split(",")) {
    const [name = "", header = "", rest] = pair.split(":");
    if (!LABEL_NAME.test(name) || !HEADER_NAME.test(header) || rest !== undefined || headers.has(name))
      return undefined;
    headers.set(name, header.toLowerCase());
  }
  return headers.size > NAMED_LABELS_MAX ? undefined : headers;
}

export const labelHeaders: z.ZodType<LabelHeaders> = z.string().transform((text, context) => {
  const headers = parsePairs(text);
  if (headers !== undefined) return headers;
  context.addIssue(
    `must name the headers of 1 to ${NAMED_LABELS_MAX} labels, as in project:X-Project,key:X-Api-Key; got ${quote(text)}`,
  );
  return z.NEVER;
});

/**
 * A missing, empty or repeated header gives no label, so a policy that lists the name refuses the check. Null or a shared value
 * would let an end user escape a budget.
 * @param secret - a header to hash even if its name does not suggest a credential.
 */
export function parseLabelHeaders(
  call: Call,
  headers: LabelHeaders,
  secret: string | undefined,
): Labels | undefined {
  const values: Record<string, string> = {};
  for (const [name, header] of headers) {
    const value = parseHeaderValue(call, header, header === secret);
    if (value !== undefined)
      values[name] = labelValueProblem(value) === undefined ? value : hashHeader(value);
  }
  return toLabels(values);
}
