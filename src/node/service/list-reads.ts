/** Moves a list to a scan thread if the apply thread would have to skip too many rows. The page is full, and from one state. */

import { assert } from "../../base/index.ts";
import type { Query } from "../../store/index.ts";
import type { ReadResult } from "./types.ts";

export async function readList(
  query: Extract<Query, { readonly kind: "list" }>,
  read: (query: Query) => Promise<ReadResult>,
): Promise<ReadResult> {
  const listed = await read(query);
  if (listed.kind === "failed" || listed.answer.kind === "list") return listed;
  const after = query.after === undefined ? undefined : { key: query.after, value: 0n };
  const scanned = await read({
    ...query,
    kind: "scan",
    match: undefined,
    order: "key",
    after,
    limitsExamined: true,
  });
  if (scanned.kind === "failed") return scanned;
  const { answer } = scanned;
  if (answer.kind === "tooMuch")
    return { kind: "failed", code: "OVERLOADED", detail: answer.detail, retryAfterMs: 1_000 };
  assert(answer.kind === "scan", "list: a scan has the result of a scan");
  return { ...scanned, answer: { kind: "list", rows: answer.rows, more: answer.more } };
}
