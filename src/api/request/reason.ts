/** The header that gives the reason for a change. */

import { z } from "zod";
import { REASON_CHARACTERS_MAX, REASON_HEADER, reasonProblem } from "../../base/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import type { Input, Parameter } from "../route.ts";

const REASON: Parameter = {
  name: REASON_HEADER,
  in: "header",
  schema: z.string(),
  example: "ticket 7",
  description: `The reason that \`GET /v1/changes\` shows: one percent-encoded line of at most ${REASON_CHARACTERS_MAX} characters.`,
};

/** The headers of a route whose changes are recorded. An invalid reason then fails a dry run too. */
export function withReason<T>(headers: Input<T>): Input<T> {
  return {
    ...headers,
    parameters: [...(headers.parameters ?? []), REASON],
    parse(call) {
      parseReason(call);
      return headers.parse(call);
    },
  };
}

/** A blank reason counts as none. @throws {ProblemError} INVALID_HEADER. */
export function parseReason(call: Pick<Call, "header">): string | undefined {
  // `trim` also removes a leading byte order mark, which the decoder of the log would drop.
  const reason = decodePercents(call.header(REASON_HEADER.toLowerCase()) ?? "")?.trim();
  const problem =
    reason === undefined
      ? "must be percent-encoded UTF-8, with %25 for a percent sign"
      : reasonProblem(reason);
  if (problem !== undefined) throw new ProblemError("INVALID_HEADER", `${REASON_HEADER} ${problem}`);
  return reason || undefined;
}

function decodePercents(text: string): string | undefined {
  try {
    return /^[ -~]*$/.test(text) ? decodeURIComponent(text) : undefined;
  } catch {
    return undefined;
  }
}
