/** The options that identify a node and its cluster. The service reports them before the node has started. */

/** A member as given on the command line. */
export interface MemberAddress {
  /** Between 1 and 32 characters from `a-z 0-9 -`. */
  readonly id: string;
  /** The host:port at which peers reach the member. */
  readonly peer: string;
  /** The URL that clients are sent to, without a trailing slash. */
  readonly api: string;
}

export interface NodeInfo {
  readonly id: string;
  /** With `join` this may be undefined, in which case the node joins any cluster that has the same secret. */
  readonly clusterId: string | undefined;
  /**
   * For a new cluster, this lists all initial members and must be the same on every node. On later starts, and with
   * `join`, this node's own element gives its current addresses, and the others are fallback addresses for unreachable
   * members.
   */
  readonly members: readonly MemberAddress[];
  readonly version: string;
}
