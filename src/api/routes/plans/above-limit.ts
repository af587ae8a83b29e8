/** Warns of the included usage that a change of plan has left above the limit. */

import type { ResponseBody } from "../../../node/schemas/index.ts";
import { type NodeService, usagePage } from "../../../node/service/index.ts";
import type { Assign } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { runReads } from "../../steps/run-steps.ts";

const PERIODS_MAX = 100;
const ALL_NAMES = { after: undefined, low: "", high: "\u007f" } as const;

/**
 * The change is already committed, so a read that fails only omits its warnings. They name no amount, because the permission to
 * change a plan does not include usage.
 * @param index - the log index of the change.
 */
export async function warnAboveLimit(
  call: Call,
  service: NodeService,
  { subject, policies, asOf }: Assign,
  index: number,
): Promise<ResponseBody<"Warning">[]> {
  // A new customer has no counters, which one read for each policy shows. Its usage rows would take five.
  const scans = policies.map(async (policy) => {
    const query = {
      kind: "periodCounters",
      prefix: `${policy}:${subject}:`,
      ...ALL_NAMES,
      limit: 1,
    } as const;
    const scan = await service.read(query, "stale", index);
    const isEmpty =
      scan.kind === "answer" &&
      scan.answer.kind === "periodCounters" &&
      scan.answer.rows.length === 0 &&
      scan.answer.next === undefined;
    return isEmpty ? [] : [{ policy }];
  });
  const subjects = (await Promise.all(scans)).flat();
  if (subjects.length === 0) return [];
  const read = await service.read({ kind: "rules", subjects }, "stale", index);
  if (read.kind === "failed" || read.answer.kind !== "rules") return [];
  const { rules, time, appliedTime } = read.answer;
  const selection = { kind: "containing", time, since: Math.min(asOf ?? time, time) } as const;
  const found = rules.map(async ({ policy }) => {
    const unit = policy?.settings.unit;
    if (policy === undefined || unit === undefined) return [];
    const prefix = `${policy.name}:${subject}:`;
    const steps = usagePage({
      policy,
      unit,
      appliedTime,
      selection,
      prefix,
      after: undefined,
      limit: PERIODS_MAX,
    });
    try {
      return (await runReads(call, service, steps)).rows;
    } catch (error) {
      if (error instanceof ProblemError) return [];
      throw error;
    }
  });
  return (await Promise.all(found))
    .flat()
    .filter(({ aboveLimit, isClosed }) => aboveLimit > 0n && !isClosed)
    .map(({ key }) => ({ code: "INCLUDED_ABOVE_LIMIT", detail: formatWarning(key) }));
}

function formatWarning(key: string): string {
  const [policy] = key.split(":");
  return (
    `After this change of plan, the included usage of ${key} is above its limit. If the larger plan was a mistake, ` +
    `run "raftally rebill ${policy} SUBJECT --force": see /docs/how-to/support#undo-a-mistaken-plan on any node.`
  );
}
