/** Rewords refusals for HTTP clients. The state machine's own texts are replicated state, and so cannot change. */

import {
  type Change,
  changesOf,
  NO_COUNTER,
  NO_USAGE,
  NOT_RELEASABLE,
  NOT_RESERVABLE,
  type Operation,
  type Outcome,
} from "../../state-machine/index.ts";

const WORK_IS_DONE =
  "This ID is recorded, so its work is done. Do not repeat that work under a new ID, which would count it twice.";
const HOLD_IS_CONFIRMED = "This ID was confirmed, or was counted without a hold, so it cannot be released.";

/** Whether a result of {@link explainRefusal} refuses a hold or a release because its ID is recorded. */
export function isRecordedId(explanation: string): boolean {
  return explanation === WORK_IS_DONE || explanation === HOLD_IS_CONFIRMED;
}

export function explainRefusal(
  { code, detail, position }: Extract<Outcome, { readonly kind: "refused" }>,
  operation: Operation,
): string {
  const repeated = code === "EVENT_CONFLICT" && explainRepeatedLine(changesOf(operation), position);
  if (repeated) return repeated;
  if (detail === NO_USAGE.detail) return `${detail} To replace an estimate, send "settle":true.`;
  if (detail === NO_COUNTER.detail && operation.kind === "limit" && operation.hold !== undefined)
    return "A reservation needs an estimate, a quota or a slot, because a rate limit's cost stays counted. Write estimate instead of cost.";
  const isRecorded = detail === NOT_RESERVABLE.detail || detail === NOT_RELEASABLE.detail;
  // The refused batch has recorded the ID itself, so no work is done.
  if (isRecorded && recordsIdBefore(changesOf(operation), position))
    return "An earlier operation of the batch records this ID, so it cannot be held or released.";
  if (isRecorded) return code === "EVENT_CONFLICT" ? WORK_IS_DONE : HOLD_IS_CONFIRMED;
  if (code !== "POLICY_NOT_FOUND" || operation.kind === "erase") return detail;
  if (operation.kind === "policy") return noPolicyText(operation.name);
  const refused = operation.kind === "limit" ? operation.limits[position] : operation;
  return refused !== undefined && "policy" in refused ? noPolicyText(refused.policy) : detail;
}

export function noPolicyText(name: string): string {
  return `There is no policy ${name}.`;
}

function recordsIdBefore(changes: readonly Change[], position: number): boolean {
  const refused = changes[position];
  const findId = (change: Change | undefined): string | undefined =>
    change?.kind === "add" ? change.once : change?.kind === "resolveHold" ? change.id : undefined;
  return changes.slice(0, position).some((change) => {
    const records =
      change.kind === "resolveHold" ? change.confirms : change.kind === "add" && !change.expiry?.holds;
    return records && change.key === refused?.key && findId(change) === findId(refused);
  });
}

/** Recognizes an ID that conflicts with its own batch, as when a cart has one product on two lines. */
function explainRepeatedLine(changes: readonly Change[], position: number): string | undefined {
  const line = changes[position];
  if (line?.kind !== "add") return undefined;
  const first = changes.findIndex(
    (other) =>
      other.kind === "add" &&
      other.key === line.key &&
      other.once === line.once &&
      other.per === line.per &&
      other.resolved?.[0]?.name === line.resolved?.[0]?.name &&
      // A batch may reserve an event, and then settle it.
      (!other.expiry?.holds || line.expiry?.holds || line.event === undefined),
  );
  if (first === position) return undefined;
  const { key, once, event } = line;
  const id = event === undefined ? "once ID" : "event";
  return (
    `Operations ${first} and ${position} both have the key ${JSON.stringify(key)} and the ${id} ` +
    `${JSON.stringify(once)}, but a counter counts each ${id} only once. Add up their amounts in one operation.`
  );
}
