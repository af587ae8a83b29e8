/**
 * Guesses whether a policy with the measure `distinct` knows a check's ID. A read can answer for a known ID, but a new ID needs a
 * write, and a read before it is wasted. A wrong guess costs one request, and changes no result.
 */

import { hash52 } from "../../../base/index.ts";
import type { Limit } from "../../../state-machine/index.ts";

/** After this many new IDs in a row, as at the start of a period, an ID that this thread has not seen is probably new too. */
export const NEW_IDS_IN_A_ROW = 32;
/** A Bloom filter with one hash function takes 4 MiB. */
const FILTER_BITS = 2 ** 25;
/** The filter is cleared when it would take 1 in 16 new IDs for seen. */
const SEEN_MAX = FILTER_BITS / 16;

type PolicyLimit = Extract<Limit, { readonly policy: string }>;

function findBit({ policy, subject, proposal, event = "" }: PolicyLimit): number {
  return hash52([policy, subject, proposal?.name ?? "", event]) & (FILTER_BITS - 1);
}

export class KnownIds {
  readonly #filter = new Uint8Array(FILTER_BITS / 8);
  #seen = 0;
  /** By policy. IDs in the filter do not interrupt the row. */
  readonly #newInARow = new Map<string, number>();

  isLikely(limit: PolicyLimit): boolean {
    return (this.#newInARow.get(limit.policy) ?? 0) < NEW_IDS_IN_A_ROW || this.#has(findBit(limit));
  }

  /** Takes the result of an allowed check. */
  remember(limit: PolicyLimit, wasKnown: boolean): void {
    const bit = findBit(limit);
    if (this.#has(bit)) return;
    this.#newInARow.set(limit.policy, wasKnown ? 0 : (this.#newInARow.get(limit.policy) ?? 0) + 1);
    if (++this.#seen % SEEN_MAX === 0) this.#filter.fill(0);
    this.#filter[bit >>> 3] = (this.#filter[bit >>> 3] ?? 0) | (1 << (bit & 7));
  }

  #has(bit: number): boolean {
    return ((this.#filter[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}
