/** Random calls that quotas with notices refuse, for the policies of plan-commands.ts. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type Item,
  type Operation,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { item, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { check } from "./limiter-commands.ts";
import type { MixedEntry } from "./mixed-commands.ts";
import { planHistory, putGrant, startPeriod } from "./plan-commands.ts";

export class RefusalDrawer {
  readonly #prng: Prng;
  #serial = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Nothing, or a few calls in a row, some with holds, and at times a grant between them. */
  draw(): Operation[] {
    const prng = this.#prng;
    if (prng.chance(0.5)) return [];
    const limit = { policy: prng.pick(["tokens", "tokens", "brief"]), subject: prng.pick(["x", "x", ""]) };
    return Array.from({ length: prng.between(1, 5) }, (): Operation => {
      const id = `r${this.#serial++}`;
      const dice = prng.real();
      if (dice < 0.1) return putGrant(limit.policy, limit.subject, id, 1n);
      const call = { ...limit, cost: prng.pick([1n, 2n, 3n, 4n, 12n]) };
      return dice < 0.3 ? { ...check({ ...call, event: id }), hold: { afterMs: 200 } } : check(call);
    });
  }

  /** A late sign-up carries an event into a period without a counter, and a call follows. */
  drawLateSignUp(time: number): Operation[] {
    const start = Math.floor(time / 1_000) * 1_000 - 2_000;
    const limit = { policy: "tokens", subject: "x" };
    const event = { ...limit, event: `r${this.#serial++}`, at: start + 1_000, cost: 8n };
    const signUp = { ...startPeriod("x", this.#prng.pick(["free", "pro"]), start), asOf: start, anchors: [] };
    return [{ ...check(event), isUsage: true }, signUp, check({ ...limit, cost: 4n })];
  }
}

/** For these seeds, `mixedHistory` has the quotas of plan-commands.ts. */
export const REFUSING_SEEDS: readonly number[] = [1, 6, 10, 15, 19];

/** Adds refused calls to a history of mixed-commands.ts. */
export function* withRefusals(
  history: Iterable<MixedEntry>,
  seed: number,
  table: WorkingSet,
): Generator<MixedEntry> {
  const drawer = new RefusalDrawer(new Prng(seed + 13_000_000));
  for (const entry of history) {
    yield entry;
    const head = { ...entry, time: table.totals().time, elapsed: 0, script: undefined, resetTo: undefined };
    for (const operation of drawer.draw()) yield { ...head, items: [item(operation)] };
  }
}

/** A log of cluster version 12 that continues in version 13. */
export function refusalHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const prng = new Prng(seed + 13_000_000);
  const table = new MemoryTable();
  const drawer = new RefusalDrawer(prng);
  const upgradeAt = prng.pick([1, 10, 25]);
  return withWorkLimits(planHistory(seed, entries, 0, 11), seed).map((entry, at) => {
    const drawn = prng.chance(0.06) ? drawer.drawLateSignUp(entry.time ?? 0) : drawer.draw();
    const items = [...entry.items, ...drawn.map((one) => item(one))].map((one) => {
      if (one.kind === "run") return one;
      const operation = resolveOperation(table, one.command.operation, entry.time ?? 0, () =>
        table.subjectKeys(),
      );
      return { ...one, command: { ...one.command, operation } };
    });
    const payload = { ...entry, format: at < upgradeAt ? 11 : 12, items } as const;
    applyPayload(table, payload, WIDE);
    return payload;
  });
}
