import type { AnonymousFrom } from "../base/index.ts";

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
  /** May be undefined if the `join` option is set. The node then joins any cluster that has the same secret. */
  readonly clusterId: string | undefined;
  /**
   * For a new cluster, this list names all initial members and must be the same on every node. On later starts, and
   * with the `join` option, the element for this node gives its current addresses. The other elements give fallback
   * addresses, which are tried when a member is unreachable.
   */
  readonly members: readonly MemberAddress[];
  readonly version: string;
  /** How the HTTP API handles writes at a follower. The node only reports this in its status. */
  readonly writes?: "redirect" | "forward" | undefined;
  /** Also only reported in the status. */
  readonly anonymousFrom?: AnonymousFrom | undefined;
}
