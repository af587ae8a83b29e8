/** Takes the labels of a limit check from the headers that a gateway's URL names. */

import { z } from "zod";
import { LABEL_NAME, NAMED_LABELS_MAX } from "../../base/index.ts";
import { type Labels, labelValueProblem, toLabels } from "../../state-machine/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { quote } from "../http/target.ts";
import { HEADER_NAME, hashHeader, isSecretHeader, parseHeaderValue } from "./subject-header.ts";

interface LabelHeader {
  /** In lower case. */
  readonly header: string;
  /** Undefined if the URL has neither `:hash` nor `:plain`. */
  readonly isHashed: boolean | undefined;
}

/** By the label's name. */
type LabelHeaders = ReadonlyMap<string, LabelHeader>;

function parsePairs(text: string): LabelHeaders | undefined {
  const headers = new Map<string, LabelHeader>();
  for (const pair of text.split(",")) {
    const [name = "", header = "", form, rest] = pair.split(":");
    if (!LABEL_NAME.test(name) || !HEADER_NAME.test(header) || rest !== undefined || headers.has(name))
      return undefined;
    if (form !== undefined && form !== "hash" && form !== "plain") return undefined;
    headers.set(name, { header: header.toLowerCase(), isHashed: form && form === "hash" });
  }
  return headers.size > NAMED_LABELS_MAX ? undefined : headers;
}

export const labelHeaders: z.ZodType<LabelHeaders> = z.string().transform((text, context) => {
  const headers = parsePairs(text);
  if (headers !== undefined) return headers;
  context.addIssue(
    `must name the headers of 1 to ${NAMED_LABELS_MAX} labels, as in project:X-Project,key:X-Key-Id:plain; got ${quote(text)}`,
  );
  return z.NEVER;
});

/**
 * A missing or empty header gives no label, so a policy that lists the name refuses the check. Null or a shared value
 * would let an end user escape a budget.
 * @param secret - a header to hash even if its name does not suggest a credential.
 * @throws {ProblemError} INVALID_QUERY if a header may be a secret. A hashed ID would match no budget, and a plain secret would leak.
 */
export function parseLabelHeaders(
  call: Call,
  headers: LabelHeaders,
  secret: string | undefined,
): Labels | undefined {
  const values: Record<string, string> = {};
  for (const [name, { header, isHashed }] of headers) {
    const isSecret = isHashed ?? (header === secret || isSecretHeader(header));
    if (isSecret === undefined) {
      const forms = `write ${name}:${header}:hash, or ${name}:${header}:plain to store and show its value`;
      throw new ProblemError("INVALID_QUERY", `labels must say whether ${header} is a secret: ${forms}`);
    }
    const value = parseHeaderValue(call, header, isSecret);
    if (value !== undefined)
      values[name] = labelValueProblem(value) === undefined ? value : hashHeader(value);
  }
  return toLabels(values);
}
