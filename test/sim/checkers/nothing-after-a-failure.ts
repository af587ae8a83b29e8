/** I18: a process whose disk has failed neither sends nor answers anything, and does not flush again. */

import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

export function nothingAfterAFailure(): Partial<Observer> {
  /** The number of the start of each process whose disk has failed. */
  const failed = new Map<SimNode, number>();
  const check = (node: SimNode, what: string): void => {
    if (failed.get(node) !== node.boot) return;
    throw new Violation("I18 nothing after a failed disk", `${node.id} ${what} though its disk has failed`);
  };
  return {
    failed: (node) => failed.set(node, node.boot),
    acted: (node) => check(node, "goes on"),
    idled: (node) => check(node, "goes on"),
    sent: (node) => check(node, "sends"),
    synced: (node) => check(node, "flushes"),
    answered: (node) => check(node, "answers"),
  };
}
