/**
 * Once a revocation or a new access rule is acknowledged, no write or linearizable read that starts later succeeds with
 * an older access version, at any node. A process that starts with such a change in its log serves neither counters nor
 * access rules from a state without the change.
 */

import { isAccessChanged } from "../../../src/node/service/index.ts";
import { ACCESS_SETTING, type Command, TOKEN_SETTING } from "../../../src/state-machine/index.ts";
import type { Attempt } from "../engine/hooks.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import type { Reference } from "./reference.ts";

export const REVOCATION_EVENTS = [
  "revocations acknowledged",
  "writes refused for outdated access rules",
  "reads refused for outdated access rules",
  "requests served with an access version",
] as const;

/** The counter of the writes that carry an access version. */
export const GUARDED_KEY = "guarded";

const INVARIANT = "a revocation holds";

export function revocationsHold(
  reference: Reference,
  count: (event: (typeof REVOCATION_EVENTS)[number]) => void,
): Partial<Observer> {
  const acknowledged: { readonly index: number; readonly term: number }[] = [];
  let latest = 0;
  const outdated = new WeakSet<Attempt>();
  const outdatedWrites = new Set<number | undefined>();
  /** The index of the last acknowledged change that each process found in its log. */
  const foundAtStart = new Map<SimNode, number>();

  return {
    started(node) {
      const found = acknowledged.filter(({ index, term }) => node.reducer?.entry(index)?.term === term);
      foundAtStart.set(node, Math.max(0, ...found.map(({ index }) => index)));
    },
    asked(_node, attempt) {
      const { event } = attempt;
      const isGuarded =
        event.kind === "write" || (event.kind === "read" && event.consistency === "linearizable");
      if (!isGuarded || (event.accessVersion ?? latest) >= latest) return;
      outdated.add(attempt);
      const number = event.kind === "write" ? guardedNumber(event.command) : undefined;
      if (number !== undefined) outdatedWrites.add(number);
    },
    answered(node, attempt, { result }) {
      const event = attempt?.event;
      if (attempt === undefined || (event?.kind !== "write" && event?.kind !== "read")) return;
      if (isAccessChanged(result)) count(`${event.kind}s refused for outdated access rules`);
      if (result.kind !== "applied" && result.kind !== "answer") return;
      if (outdated.has(attempt))
        throw new Violation(
          INVARIANT,
          `${node.id} served a ${event.kind} under the rules at ${event.accessVersion}`,
        );
      if (event.accessVersion !== undefined) count("requests served with an access version");
      if (event.kind === "read" && result.index < (foundAtStart.get(node) ?? 0))
        throw new Violation(INVARIANT, `${node.id} served the state at ${result.index} after its restart`);
      if (event.kind !== "write" || !isRestriction(event.command)) return;
      count("revocations acknowledged");
      acknowledged.push(result);
      latest = Math.max(latest, result.index);
    },
    ended() {
      if (outdatedWrites.size === 0) return;
      for (const { command, index } of reference.executions())
        if (outdatedWrites.has(guardedNumber(command)))
          throw new Violation(INVARIANT, `entry ${index} has a write that outdated rules authorized`);
    },
  };
}

function isRestriction({ operation }: Command): boolean {
  if (operation.kind !== "setting") return false;
  const { name, value } = operation;
  return name === ACCESS_SETTING || (name.startsWith(TOKEN_SETTING) && value === undefined);
}

/** Returns the number that identifies a write with an access version, or undefined for any other command. */
function guardedNumber({ operation }: Command): number | undefined {
  return operation.kind === "add" && operation.key === GUARDED_KEY ? Number(operation.by) : undefined;
}
