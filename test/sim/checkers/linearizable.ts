/**
 * I13: a write or a linearizable read takes effect at one moment between its request and its answer. Each answer names
 * its index, so the order is known and only has to agree with real time. Everything that was shown before a request
 * began has a lower position.
 */

import type { Attempt } from "../engine/hooks.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";

export function linearizable(): Partial<Observer> {
  /** The highest index in any answer so far. */
  let shown = 0;
  const before = new WeakMap<Attempt, number>();
  return {
    asked(_node, attempt) {
      before.set(attempt, shown);
    },
    answered(node, attempt, { result }) {
      if (attempt === undefined) return;
      if (result.kind !== "applied" && result.kind !== "answer") return;
      if (attempt.event.kind === "read" && attempt.event.consistency === "stale") return;
      const { index } = result;
      const began = before.get(attempt) ?? 0;
      // A write has its own entry, which comes after everything that could be shown before it arrived.
      const tooEarly = result.kind === "applied" ? index <= began : index < began;
      if (tooEarly) {
        const what = result.kind === "applied" ? "a write took effect" : "a stale read: answered";
        throw new Violation(
          "I13 linearizable",
          `${node.id}: ${what} at ${index}, but ${began} was shown before it began`,
        );
      }
      shown = Math.max(shown, index);
    },
  };
}
