/** I9: at the same index all replicas have the same state, including idempotency records and sessions. */

import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import type { Reference } from "./reference.ts";

export function statesAgree(reference: Reference): Partial<Observer> {
  return {
    applied(node, entry, digest) {
      if (reference.digestAt(entry.index) === digest) return;
      throw new Violation(
        "I9 states agree",
        `${node.id} differs from the committed log at index ${entry.index}`,
      );
    },
    started({ id, disk }) {
      const { position, totals, rows } = disk.state;
      rows.check(totals);
      if (reference.digestAt(position.index) === totals.digest) return;
      throw new Violation("I9 states agree", `${id} started with another state at index ${position.index}`);
    },
    ended(nodes) {
      // The digests were computed incrementally, so compare them with the rows.
      for (const { disk } of nodes) disk.state.rows.check(disk.state.totals);
    },
    acted(node, { trace }) {
      for (const event of trace) {
        if (event.kind === "alarm") throw new Violation("I9 states agree", `${node.id} says: ${event.text}`);
      }
    },
  };
}
