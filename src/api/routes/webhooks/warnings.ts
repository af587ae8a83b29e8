/** Finds the reasons why a new webhook may miss invoices. */

import type { ResponseBody } from "../../../node/schemas/index.ts";
import { type NodeService, readOpenStart } from "../../../node/service/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { LINEARIZABLE, readState } from "../../steps/read.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";
import { runReads } from "../../steps/run-steps.ts";

/**
 * An open period that has ended may be the first invoice, or imported history. Only the caller knows.
 * @throws {ProblemError} INVALID_BODY.
 */
export async function requireNoOpenPeriod(
  call: Call,
  service: NodeService,
  now: number,
  appliedTime: number,
): Promise<void> {
  const start = await runReads(call, service, readOpenStart(now, appliedTime));
  if (start === undefined) return;
  throw new ProblemError(
    "INVALID_BODY",
    `Some periods have ended but are still open. Set from to ${formatTimestamp(start)} to get them, or to ` +
      `${formatTimestamp(now)} to skip them, for example if another system has billed them.`,
  );
}

export async function findWarnings(service: NodeService): Promise<ResponseBody<"Warning">[]> {
  const { policies } = (await readState(service, { kind: "policies" }, LINEARIZABLE)).answer;
  return policies
    .filter(({ settings }) => settings.unit !== undefined && settings.lateMs === undefined)
    .map(({ name }) => ({
      code: "PERIODS_NEVER_CLOSE",
      detail: `The policy ${name} has no lateEvents, so its periods never close, and are not sent.`,
    }));
}
