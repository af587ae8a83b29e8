/** Rewords refusals for HTTP clients. The state machine's own texts are replicated state, and so cannot change. */

import {
  type Change,
  changesOf,
  NOT_RELEASABLE,
  type Operation,
  type Outcome,
} from "../../state-machine/index.ts";

export function explainRefusal(
  { code, detail, position }: Extract<Outcome, { readonly kind: "refused" }>,
  operation: Operation,
): string {
  if (code === "EVENT_CONFLICT") return explainRepeatedLine(changesOf(operation), position) ?? detail;
  if (detail === NOT_RELEASABLE.detail)
    return "This ID was confirmed, or was counted without a hold, so it cannot be released.";
  if (code !== "POLICY_NOT_FOUND" || operation.kind === "erase") return detail;
  if (operation.kind === "policy") return noPolicyText(operation.name);
  const refused = operation.kind === "limit" ? operation.limits[position] : operation;
  return refused !== undefined && "policy" in refused ? noPolicyText(refused.policy) : detail;
}

export function noPolicyText(name: string): string {
  return `There is no policy ${name}.`;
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
