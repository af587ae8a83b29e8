import type { WorkingSet } from "../../counter/index.ts";
import type { Query, QueryAnswer } from "../types.ts";

/** Reads several counters from one state. */
export function readMany(workingSet: WorkingSet, { keys, since }: Query & { kind: "getMany" }): QueryAnswer {
  const rows = keys.map((key) => workingSet.read(key));
  const ends = rows.map((row) => row?.expiresAt);
  const held = rows.map((row) => row?.held);
  const hasChanged = since !== undefined && workingSet.mayHaveChanged(since.keys, since.revision);
  return {
    kind: "getMany",
    values: rows.map((row) => row?.value),
    revisions: rows.map((row) => row?.revision ?? 0),
    revision: workingSet.totals().revision,
    ...(ends.some((end) => end !== undefined) ? { ends } : {}),
    ...(held.some((amount) => amount !== undefined) ? { held } : {}),
    ...(hasChanged ? { hasChanged } : {}),
  };
}
