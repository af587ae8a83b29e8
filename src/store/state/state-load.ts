/** Tells the front-end threads when a caller must yield. Every node applies every check, wherever it arrived. */

import { createActivity, recordActivity } from "../../base/index.ts";
import type { DecodedPayload } from "../../state-machine/index.ts";
import type { StateLoad } from "../types.ts";

/** A Redis rate limiter sends a few commands together. A longer list is a pipeline or an import. */
const CHECK_OPERATIONS_MAX = 16;

export function createStateLoad(): StateLoad {
  return {
    checkedAtMs: new Float64Array(new SharedArrayBuffer(8)),
    isFlushBehind: new Int32Array(new SharedArrayBuffer(4)),
    task: new Int32Array(new SharedArrayBuffer(8)),
    flushTask: new Int32Array(new SharedArrayBuffer(8)),
    tenants: createActivity(),
    callers: createActivity(),
  };
}

export function recordChecks(load: StateLoad, items: DecodedPayload["items"]): void {
  if (!items.some(isCheck)) return;
  const nowMs = Date.now();
  load.checkedAtMs.fill(nowMs);
  let previous: string | undefined;
  for (const item of items) {
    // Only a command with an idempotency token names its tenant.
    if (item.kind !== "command" || item.command.idempotency === undefined || !isCheck(item)) continue;
    const { tenant = "" } = item.command;
    if (tenant !== previous) recordActivity(load.tenants, tenant, nowMs);
    previous = tenant;
  }
}

/** Single increments count as checks, because limiters are also built from them. */
function isCheck(item: DecodedPayload["items"][number]): boolean {
  if (item.kind !== "command") return item.kind === "run";
  const { operation } = item.command;
  if (operation.kind === "limit") return operation.isUsage !== true;
  if (operation.kind === "list") return operation.operations.length <= CHECK_OPERATIONS_MAX;
  return operation.kind === "add";
}
