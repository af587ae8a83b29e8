/**
 * I12, R6: a leader that is not a voter in the committed configuration steps down. It does so, with or without a
 * successor, in the turn in which it learns of the commit (§6; T39).
 */

import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";
import { Violation } from "../engine/violation.ts";

export function leaversStepDown(views: Views): Partial<Observer> {
  const leading = new Set<SimNode>();

  function check(node: SimNode): void {
    if (!leading.has(node)) return;
    const { committed, effective } = views.of(node);
    if (committed !== effective || effective.outgoing.length > 0) return;
    // A new leader may know of the commit before its own first entry is committed. It may lead until then.
    if (effective.voters.includes(node.id) || node.reducer?.status().opened !== true) return;
    throw new Violation("R6 who leaves steps down", `${node.id} leads and is no voter any more`);
  }

  return {
    crashing: (node) => leading.delete(node),
    acted(node, { trace }) {
      for (const event of trace) {
        if (event.kind !== "role") continue;
        if (event.role === "leader") leading.add(node);
        else leading.delete(node);
      }
      check(node);
    },
    idled: check,
  };
}
