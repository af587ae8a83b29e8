/** The credit that a period would have spent if its allowances had arrived on time, in the naive model. */

import { least, most } from "./naive-account.ts";

type Steps = readonly { readonly since: number; readonly max: bigint }[];

export interface Spent
  extends Readonly<
    Record<"used" | "offset" | "carried" | "resetCarried" | "ownGranted" | "resetGranted", bigint>
  > {
  readonly until: number;
  /** The allowances of the period's own usage, and of its spilled usage. */
  readonly sides: readonly [Steps, Steps];
  readonly events: readonly { readonly at: number; readonly time: number; readonly by: bigint }[];
  readonly draws: readonly { readonly grant: { readonly since: number }; readonly amount: bigint }[];
}

interface Part extends Readonly<Record<"needed" | "spare" | "old" | "recent", bigint>> {
  readonly isSpilled: boolean;
  readonly isReset: boolean;
}

const END = Number.POSITIVE_INFINITY;

export function listParts(spent: Spent, asOf: number): Part[] {
  const { events, draws, until, used, offset } = spent;
  const usedSince = (since: number, isSpilled: boolean): bigint =>
    events
      .filter(({ at, time }) => time >= since && (at >= until && time >= until) === isSpilled)
      .reduce((sum, { by }) => sum + by, 0n);
  const drawn = (time: number): bigint =>
    draws.reduce((sum, { grant, amount }) => sum + (grant.since < time ? amount : 0n), 0n);
  const [own, parts] = [used - usedSince(0, true), [] as Part[]];
  let [below, assigned] = [0n, 0n];
  for (const [side, steps] of spent.sides.entries())
    for (const isReset of steps.length > 0 ? [true, false] : []) {
      const isSpilled = side === 1;
      const [start, end] = isSpilled ? [own, used] : [0n, own];
      const usedBy = (time: number): bigint => {
        const value = end - usedSince(time, isSpilled);
        return most(0n, isReset ? least(value, least(end, offset)) - start : value - most(start, offset));
      };
      const within = (credit: bigint): bigint => (isReset ? least(credit, spent.resetGranted) : credit);
      const shared = isSpilled ? 0n : spent.carried + (isReset ? spent.resetCarried : 0n);
      let [included, needed] = [0n, 0n];
      for (const [at, { max }] of steps.entries()) {
        const time = steps[at + 1]?.since ?? END;
        included += most(0n, least(max - shared - included, usedBy(time) - included - needed));
        included = least(included, usedBy(time));
        needed = most(0n, least(usedBy(time) - included, within(drawn(time)) - below));
      }
      const [top, old] = [within(isSpilled ? drawn(END) : spent.ownGranted), usedBy(asOf)];
      parts.push({
        isSpilled,
        isReset,
        needed,
        spare: top - most(assigned, below) - needed,
        old,
        recent: usedBy(END) - old,
      });
      below += needed;
      assigned = most(assigned, top);
    }
  return parts;
}
