/** Memory limits, which the server, the local cluster and the doctor share. */

export const MIB = 1_048_576;

/** Below this limit, a node may be killed under load. */
export const MEMORY_BYTES_MIN: number = 384 * MIB;

/** From this limit on, every cache, queue and heap has its full size. */
export const AMPLE_MEMORY_BYTES: number = 1_024 * MIB;

/** A thread's `resourceLimits`. Most threads create few objects that live long. V8 counts three semi-spaces as the young generation. */
export function heapLimits(semiSpaceMb: number = 4): { maxYoungGenerationSizeMb: number } {
  return { maxYoungGenerationSizeMb: 3 * semiSpaceMb };
}
