/** The default durations that a node runs with, and that the doctor compares its measurements with. */

/** The shortest election timeout. Each node picks a random timeout between this value and twice this value. */
export const ELECTION_TIMEOUT_MS = 300;
export const HEARTBEAT_INTERVAL_MS = 50;
/** How long an idempotency key is kept, unless the table of keys is full. */
export const IDEMPOTENCY_WINDOW_MS = 600_000;
/** How long a request waits for a leader. This is enough for several elections. */
export const LEADER_WAIT_MS = 3_000;
