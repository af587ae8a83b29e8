/** Memory limits, which the server, the local cluster and the doctor share. */

export const MIB = 1_048_576;

/** Below this limit, a node may be killed under load. */
export const MEMORY_BYTES_MIN: number = 384 * MIB;
