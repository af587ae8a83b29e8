/**
 * Flags for a cluster whose test uses a client that does not retry, such as a Redis client. With the defaults, a busy machine
 * can cause an election or a write timeout, and the client then gets an unknown outcome.
 */
export const LONG_TIMEOUTS: readonly string[] = ["--election-timeout", "3s", "--write-timeout", "30s"];
