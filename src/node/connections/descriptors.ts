/** Counts the file descriptors that clients occupy, over all ports and front-end threads. */

export type ClientPort = "http" | "redis";

/** A thread that gets a copy of this object shares `used` with the other threads. */
export interface DescriptorPools {
  /** The size of the pool that both ports use first. */
  readonly common: number;
  /** The size of each port's own pool, which a leak on the other port cannot take. */
  readonly own: number;
  /** How many connections beyond the budget each port of each thread may keep open, in order to refuse them. */
  readonly excess: number;
  readonly used: Int32Array;
}

const POOL_INDEX = { common: 0, http: 1, redis: 2 } as const;

export function createPools(sizes: Omit<DescriptorPools, "used">): DescriptorPools {
  return { ...sizes, used: new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT)) };
}

export class DescriptorBudget {
  readonly pools: DescriptorPools;

  constructor(pools: DescriptorPools) {
    this.pools = pools;
  }

  /** Returns false if the port has no descriptor left. Otherwise the caller must call `release` exactly once. */
  take(port: ClientPort): boolean {
    const { common, own } = this.pools;
    return this.#add(POOL_INDEX.common, 1, common) || this.#add(POOL_INDEX[port], 1, own);
  }

  /** Refills the port's own pool first, so that it is ready for the next leak. */
  release(port: ClientPort): void {
    const { common, own } = this.pools;
    if (!this.#add(POOL_INDEX[port], -1, own)) this.#add(POOL_INDEX.common, -1, common);
  }

  available(port: ClientPort): number {
    const { common, own, used } = this.pools;
    return common + own - Atomics.load(used, POOL_INDEX.common) - Atomics.load(used, POOL_INDEX[port]);
  }

  #add(pool: number, change: 1 | -1, size: number): boolean {
    for (;;) {
      const count = Atomics.load(this.pools.used, pool);
      if (count + change < 0 || count + change > size) return false;
      if (Atomics.compareExchange(this.pools.used, pool, count, count + change) === count) return true;
    }
  }
}
