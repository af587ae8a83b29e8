/**
 * A stale read may be old, but a process never shows an earlier state than it has shown before. A scan runs in its own
 * thread, where later reads may overtake it, so a scan is compared with what was shown before its request arrived.
 */

import { isScanQuery } from "../../../src/store/state/scan.ts";
import type { Attempt } from "../engine/hooks.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

export function staleReadsGoForward(): Partial<Observer> {
  const shown = new Map<SimNode, number>();
  const shownBeforeScan = new WeakMap<Attempt, number>();
  return {
    asked(node, attempt) {
      const { event } = attempt;
      if (event.kind === "read" && isScanQuery(event.query))
        shownBeforeScan.set(attempt, shown.get(node) ?? 0);
    },
    crashing: (node) => shown.delete(node),
    answered(node, attempt, { result }) {
      if (attempt?.event.kind !== "read" || result.kind !== "answer") return;
      const latest = shown.get(node) ?? 0;
      const before = shownBeforeScan.get(attempt) ?? latest;
      const { index, ageMs } = result;
      if (index < before) fail(`${node.id} shows the state at ${index}, and has shown that at ${before}`);
      if (ageMs !== undefined && ageMs < 0) fail(`${node.id} says that a state is ${ageMs} ms old`);
      if (attempt.event.consistency === "linearizable" && ageMs !== 0)
        fail(`${node.id} says that a linearizable read is ${ageMs} ms old`);
      shown.set(node, Math.max(latest, index));
    },
  };
}

function fail(text: string): never {
  throw new Violation("I13 stale reads go forward", text);
}
