import {
  decodePayload,
  encodePayload,
  type ItemOutcome,
  type Limits,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { checkingChanges, withAuthors } from "./change-invariants.ts";
import { checkingCredits } from "./credit-invariants.ts";
import { applyTraced } from "./expiry-trace.ts";
import type { Bare, NaiveModel } from "./naive-model.ts";

/** Applies an entry to the real state machine, through the codec, and to the model. */
export function applyBoth(
  table: WorkingSet,
  model: NaiveModel,
  payload: Payload,
  limits: Limits,
): { readonly outcomes: ItemOutcome[]; readonly expected: Bare[] } {
  // Without a trace the model goes first, because `storedOrder` reads the table as it is before the entry.
  const expected = payload.workLimit === undefined ? model.applyPayload(payload) : undefined;
  const decoded = decodePayload(encodePayload(withAuthors(payload)));
  const { outcomes, trace } = checkingCredits(
    table,
    () => checkingChanges(table, decoded, () => applyTraced(table, decoded, limits), model),
    model,
  );
  for (const [at, item] of payload.items.entries()) {
    const made = outcomes[at];
    if (item.kind === "command" && made?.kind === "command")
      model.limiter.observe(item.command.operation, made.outcome);
  }
  return { outcomes, expected: expected ?? model.applyPayload({ ...payload, trace }) };
}
