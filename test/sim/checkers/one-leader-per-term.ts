/** I1: each term has at most one leader (§5.2, election safety). */

import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";

export function oneLeaderPerTerm(): Partial<Observer> {
  const leaders = new Map<number, string>();
  return {
    acted(node, { trace }) {
      for (const event of trace) {
        if (event.kind !== "role" || event.role !== "leader") continue;
        const name = `${node.id} (start ${node.boot} of ${node.incarnation})`;
        const known = leaders.get(event.term);
        if (known !== undefined && known !== name) {
          throw new Violation("I1 one leader per term", `${known} and ${name} lead term ${event.term}`);
        }
        leaders.set(event.term, name);
      }
    },
  };
}
