/** Finds the reasons why a new webhook may miss invoices. */

import type { ResponseBody } from "../../../node/schemas/index.ts";
import { type NodeService, usagePage } from "../../../node/service/index.ts";
import { closingTime, type Policy } from "../../../state-machine/index.ts";
import { toProblemError } from "../../steps/access.ts";
import { LINEARIZABLE, readState } from "../../steps/read.ts";

/** Whether a period that ended by `from` is still open. Examines only the first page's counters. */
async function hasOpenPeriod(
  service: NodeService,
  policy: Policy,
  from: number,
  appliedTime: number,
): Promise<boolean> {
  const [{ unit }, to] = [policy.settings, closingTime(policy.closings, from) + 1];
  if (unit === undefined || to <= appliedTime) return false;
  const selection = { kind: "closed", from: appliedTime + 1, to } as const;
  const steps = usagePage({ policy, unit, appliedTime, selection, after: undefined, limit: 1 });
  let step = steps.next();
  while (step.done !== true) step = steps.next(await service.read(step.value.query, step.value.consistency));
  if ("kind" in step.value) throw toProblemError(step.value);
  return step.value.rows.some(({ until }) => until <= from);
}

/** @param from - the webhook's start time. */
export async function findWarnings(
  service: NodeService,
  from: number,
  appliedTime: number,
): Promise<ResponseBody<"Warning">[]> {
  const { policies } = (await readState(service, { kind: "policies" }, LINEARIZABLE)).answer;
  const warnings: ResponseBody<"Warning">[] = [];
  for (const policy of policies.filter(({ settings }) => settings.unit !== undefined)) {
    if (policy.settings.lateMs === undefined) {
      const detail = `The policy ${policy.name} has no lateEvents, so its periods never close, and are not sent.`;
      warnings.push({ code: "PERIODS_NEVER_CLOSE", detail });
    } else if (await hasOpenPeriod(service, policy, from, appliedTime)) {
      const detail = `Periods of ${policy.name} have ended but are still open. They are sent only if the webhook starts before their end.`;
      warnings.push({ code: "PERIODS_STILL_OPEN", detail });
    }
  }
  return warnings;
}
