/** Warns of the included usage that a change of plan has left above the limit. */

import { formatAboveLimit } from "../../../base/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { type NodeService, usagePage } from "../../../node/service/index.ts";
import type { Assign } from "../../../state-machine/index.ts";

const PERIODS_MAX = 100;

/**
 * The change is already committed, so a read that fails only omits its warnings. They name no amount, because the permission to
 * change a plan does not include usage.
 * @param index - the log index of the change.
 */
export async function warnAboveLimit(
  service: NodeService,
  { subject, policies, asOf }: Assign,
  index: number,
): Promise<ResponseBody<"Warning">[]> {
  const read = await service.read(
    { kind: "rules", subjects: policies.map((policy) => ({ policy })) },
    "stale",
    index,
  );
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
    let step = steps.next();
    while (step.done !== true) step = steps.next(await service.read(step.value.query, "stale"));
    return "kind" in step.value ? [] : step.value.rows;
  });
  return (await Promise.all(found))
    .flat()
    .filter(({ aboveLimit, isClosed }) => aboveLimit > 0n && !isClosed)
    .map(({ key }) => ({ code: "INCLUDED_ABOVE_LIMIT", detail: formatAboveLimit(key) }));
}
