/**
 * Decides whether a follower has lost its request connection to the leader.
 *
 * The leader's heartbeats are small, and arrive on a connection that the leader has dialed. So they still arrive if a firewall blocks the
 * follower's own connections, or if large packets vanish. Such a follower knows its leader, but cannot forward a write.
 */

/** Longer than the reconnection after a restart, a lost packet or a new secret. */
const LOST_AFTER_MS = 5_000;

/** `ok` also stands for a node that needs no connection, and `leaderless` for any node that knows no leader. */
export type ConnectionState = "ok" | "missing" | "leaderless";

export class LeaderConnection {
  #missingMs = 0;
  /** The time of the latest update, if the connection was missing then. */
  #missedAtMs: number | undefined;

  get isLost(): boolean {
    return this.#missingMs >= LOST_AFTER_MS;
  }

  /** An election neither shows nor repairs a fault of the connection, so the time without a leader does not count. */
  update(state: ConnectionState, nowMs: number): void {
    if (state === "ok") this.#missingMs = 0;
    if (state === "missing") this.#missingMs += nowMs - (this.#missedAtMs ?? nowMs);
    this.#missedAtMs = state === "missing" ? nowMs : undefined;
  }
}
