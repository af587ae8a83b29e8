import { totalmem } from "node:os";
import { MIB } from "../../base/index.ts";

/** The memory that a busy node needs beside its cache. */
const NODE_BYTES = 640 * MIB;

/** Half of the memory that the rest of a node leaves unused. The other half is headroom for recoveries. */
export function findSpareBytes(
  cacheBytes: number,
  memoryBytes: number = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
): number {
  return Math.max(0, (memoryBytes - NODE_BYTES - cacheBytes) / 2);
}
