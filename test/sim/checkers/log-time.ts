/**
 * Log time: the entries of a term carry the milliseconds that have passed on the leader's clock since the first of
 * them. The sum never exceeds the real time, so nothing expires early. It is not less either, unless proposals were
 * rejected.
 */

import { decodePayload } from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

interface Reign {
  readonly term: number;
  readonly firstMs: number;
  sum: number;
  /** Entries that were made, and those that were appended. The others were rejected, and their time is lost. */
  made: number;
  appended: number;
}

export function logTime(now: (node: SimNode) => number): Partial<Observer> {
  const reigns = new Map<SimNode, Reign>();

  function reignOf(node: SimNode, term: number): Reign {
    const known = reigns.get(node);
    if (known?.term === term) return known;
    const fresh = { term, firstMs: now(node), sum: 0, made: 0, appended: 0 };
    reigns.set(node, fresh);
    return fresh;
  }

  return {
    crashing: (node) => reigns.delete(node),
    acted(node, { trace, write }) {
      const made = trace.filter((event) => event.kind === "entry").length;
      if (made === 0) return;
      const entry = write?.append.at(-1);
      const reign = reignOf(node, entry?.term ?? reigns.get(node)?.term ?? 0);
      reign.made += made;
      if (entry?.kind !== "command") return;
      const first = reign.appended === 0 && reign.made === 1;
      reign.appended++;
      const { elapsed } = decodePayload(entry.data);
      if (first && elapsed !== 0) fail(`the first entry of term ${entry.term} carries ${elapsed} ms`);
      reign.sum += elapsed;
      const passed = now(node) - reign.firstMs;
      if (reign.sum > passed) fail(`term ${entry.term} accounts for ${reign.sum} ms of ${passed}`);
      if (reign.made === reign.appended && reign.sum < passed - 1) {
        fail(`term ${entry.term} accounts for only ${reign.sum} ms of ${passed}`);
      }
    },
  };
}

function fail(text: string): never {
  throw new Violation("log time is time that passed", text);
}
