/** Warns that an edit which restores an earlier `max` does not restore the bills. */

import type { ResponseBody } from "../../node/schemas/index.ts";
import type { NodeService } from "../../node/service/index.ts";
import type { MaxEdit } from "../../state-machine/index.ts";
import { readState } from "./read.ts";

export type PolicyEdit = MaxEdit & { readonly policy: string };

/** Returns the edits whose `max` has applied recently. Follows a linearizable read. A retry finds the same edits. */
export async function findRestoringEdits(
  service: NodeService,
  all: readonly PolicyEdit[],
): Promise<PolicyEdit[]> {
  const edits = all.filter(({ max }) => max !== undefined);
  if (edits.length === 0) return [];
  const { answer } = await readState(service, { kind: "earlierMax", edits }, { consistency: "stale" });
  return edits.filter((_, at) => answer.restores[at]);
}

export function warnOfRestoredMax({ policy, plan, subject, max }: PolicyEdit): ResponseBody<"Warning"> {
  const [words, path] =
    subject === undefined
      ? [plan === undefined ? "" : ` --plan ${plan}`, plan === undefined ? "rebill" : `rebill?plan=${plan}`]
      : [" SUBJECT --force", "subjects/SUBJECT/rebill?force=true"];
  const detail =
    `This restores an earlier max of ${max}, but not the overage that the other max has written off, or the credit that it has spent. ` +
    `If the other max was a mistake, run "raftally rebill ${policy}${words}", or POST /v1/policies/${policy}/${path}.`;
  return { code: "MAX_RESTORED", detail };
}
