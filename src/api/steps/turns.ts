/** Decides when a request that writes may start. Its body is weighed as text, because parsing is much of the work. */

import { fairnessKey } from "../../node/access/index.ts";
import type { CallerTurns, TurnCaller } from "../../node/service/index.ts";
import type { Call } from "../http/call.ts";
import {
  BULK_BYTES_MIN,
  type BulkQueue,
  overloaded,
  SHARED_BULK_BYTES_MIN,
  WAIT_MS_MAX,
} from "./bulk-queue.ts";

/** About the length of a usage event. */
const BYTES_PER_WEIGHT = 128;

/** Each limit, event or operation in a list is a JSON object. */
function weighBody(text: string): number {
  let objects = 0;
  for (let at = text.indexOf("{", 1); at >= 0; at = text.indexOf("{", at + 1)) objects++;
  return Math.max(objects, weighText(text.length));
}

/** Counts the items of a call's list. A text that contains the separator only raises the weight. */
export function weighUsualCall(body: string): number {
  let items = 1;
  for (let at = body.indexOf("},{"); at >= 0; at = body.indexOf("},{", at + 1)) items++;
  return Math.max(items, weighText(body.length));
}

export function weighText(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_WEIGHT);
}

export function turnCaller({ authorization, address }: Call): TurnCaller {
  return { key: fairnessKey(authorization?.caller, address), tenant: authorization?.caller.tenant };
}

interface Turn {
  readonly call: Call;
  readonly text?: string | undefined;
  readonly mayBeBulk?: boolean;
  /** Replaces the weight of `text`. */
  weigh?(): number;
}

/** @throws {ProblemError} (rejects) OVERLOADED, without having called `work`. */
export function runInTurn<T>(
  node: { readonly bulk: BulkQueue; readonly turns: CallerTurns },
  { call, text = "", mayBeBulk, weigh }: Turn,
  work: () => T | Promise<T>,
): T | Promise<T> {
  if (mayBeBulk && text.length >= (call.bodyText === undefined ? BULK_BYTES_MIN : SHARED_BULK_BYTES_MIN))
    return node.bulk.run({ bytes: text.length, caller: turnCaller(call).key, socket: call.socket }, work);
  if (call.isAlone) return work();
  let queuedMs: number | undefined;
  const onQueued = (): number => {
    queuedMs = performance.now();
    return weigh?.() ?? weighBody(text);
  };
  return node.turns.run(turnCaller(call), onQueued, () => {
    if (queuedMs !== undefined && (call.socket?.destroyed || performance.now() - queuedMs >= WAIT_MS_MAX))
      throw overloaded("This request has waited too long behind other requests of the same client.");
    return work();
  });
}
