/** A prefix is literal text, so `stock:*` would silently select nothing. */

import type { NodeService } from "../../node/service/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { type Freshness, readAsCaller } from "./read.ts";

/** @throws {ProblemError} INVALID_QUERY if the prefix ends in `*`, and no key starts with it. */
export async function refuseStarPrefix(
  call: Call,
  service: NodeService,
  { prefix, consistency, minIndex }: Freshness & { readonly prefix?: string | undefined },
): Promise<void> {
  if (!prefix?.endsWith("*")) return;
  const first = { kind: "list", prefix, after: undefined, limit: 1, withSmall: true } as const;
  const { answer } = await readAsCaller(call, service, first, { consistency, minIndex });
  if (answer.rows.length > 0) return;
  const detail = `No key starts with ${JSON.stringify(prefix)}. A prefix is literal text and not a pattern, so leave out the final *.`;
  throw new ProblemError("INVALID_QUERY", detail);
}
