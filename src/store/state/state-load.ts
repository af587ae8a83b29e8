/** Tells the front-end threads when bulk requests must yield. Every node applies every check, wherever it arrived. */

import type { DecodedPayload } from "../../counter/index.ts";
import type { StateLoad } from "../types.ts";

/** A Redis rate limiter sends a few commands together. A longer list is a pipeline or an import. */
const CHECK_OPERATIONS_MAX = 16;

export function createStateLoad(): StateLoad {
  return {
    checkedAtMs: new Float64Array(new SharedArrayBuffer(8)),
    isFlushBehind: new Int32Array(new SharedArrayBuffer(4)),
  };
}

/** Single increments count as checks, because limiters are also built from them. */
export function isCheck(item: DecodedPayload["items"][number]): boolean {
  if (item.kind !== "command") return item.kind === "run";
  const { operation } = item.command;
  if (operation.kind === "limit") return operation.isUsage !== true;
  if (operation.kind === "list") return operation.operations.length <= CHECK_OPERATIONS_MAX;
  return operation.kind === "add";
}
