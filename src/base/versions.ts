/**
 * The versions of a cluster: what its log, its snapshots and its links may contain. The leader raises the version once all
 * members speak the next one (`src/node/decide/versions.ts`), so nodes are replaced one after the other.
 *
 * | version | since | adds |
 * |---|---|---|
 * | 2 | 0.1.0 | |
 * | 3 | 0.2.0 | a limit refuses only adds that move away from it; entries have a time; TTLs and holds; settings; encrypted links |
 * | 4 | unreleased | a limit on the bytes of the responses that a session remembers |
 */

/** The version of a configuration that names none. */
export const FIRST_VERSION = 2;
/** The first version whose entries carry the cluster's time. */
export const TIMED_VERSION = 3;
/** The newest version that this program speaks. */
export const NEWEST_VERSION = 4;
