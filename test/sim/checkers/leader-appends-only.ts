/** I4: a leader never drops or replaces an entry of its log (§5.3, leader append-only). */

import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";

export function leaderAppendsOnly(): Partial<Observer> {
  return {
    acted(node, { write, trace }) {
      if (write?.truncateFrom === undefined && write?.install === undefined) return;
      // Check only nodes that led all the time. The truncation of a follower may be written after its election.
      const becameLeader = trace.some((event) => event.kind === "role");
      if (node.reducer?.status().role === "leader" && !becameLeader) {
        throw new Violation(
          "I4 a leader only appends",
          `${node.id} dropped entries from ${write.truncateFrom}`,
        );
      }
    },
  };
}
