/** The options of `startNode`. */

import type { RaftSettings } from "../raft/index.ts";
import type { DataDirectory, NodeStore } from "../store/index.ts";
import { openTransport, type Secret, type Transport, type TransportOptions } from "../transport/index.ts";
import type { NodeSettings, NodeTrace } from "./decide/events.ts";
import type { NodeNotice } from "./notices.ts";
import type { LocalService } from "./service.ts";

/** A member as named on the command line. */
export interface MemberAddress {
  /** 1 to 32 of `a-z 0-9 -`. */
  readonly id: string;
  /** host:port for its peers. */
  readonly peer: string;
  /** The URL that clients are sent to, without a trailing slash. */
  readonly api: string;
}

/** How a fresh node joins a running cluster. */
export interface JoinSettings {
  /** host:port of peers to ask. Called before each round, because what a name resolves to may change. */
  readonly seeds: () => Promise<readonly string[]>;
  /**
   * `wait`: wait until somebody adds this node. `learner`: ask to be added without a vote. `voter`: the same, and ask for
   * a vote after catching up.
   */
  readonly as: "wait" | "learner" | "voter";
}

export interface NodeOptions {
  readonly id: string;
  /** May be undefined with `join`, to join any cluster with this secret. */
  readonly clusterId: string | undefined;
  /**
   * For a new cluster: all initial members, the same on every node. Later, and with `join`, this node's own row says
   * where it is now, and the others are additional addresses to try for members that cannot be reached.
   */
  readonly members: readonly MemberAddress[];
  /** For an empty data directory: join a running cluster. Later only `as: "voter"` has an effect. */
  readonly join?: JoinSettings;
  /**
   * How long the first start of a new cluster listens for members that already belong to a cluster of the same id, ms. 0
   * by default, which suits a new random id.
   */
  readonly bootstrapMs?: number;
  /** While this node leads, it removes members that were silent for this long, ms. Never by default. */
  readonly autoremoveMs?: number;
  /** Voters are not removed automatically below this number; 3 by default. */
  readonly wantedVoters?: number;
  readonly directory: string;
  readonly listenPeer: { readonly host: string; readonly port: number };
  /** Addresses to connect to in place of those of peers, host:port to host:port. */
  readonly detours?: ReadonlyMap<string, string>;
  /** Shared by all nodes; may be empty only if every peer address is loopback. */
  readonly secret: Secret;
  readonly version: string;
  readonly settings?: { readonly raft?: Partial<RaftSettings>; readonly node?: Partial<NodeSettings> };
  /** Answers for the node, even before it takes part; made by `startNode` if left out. */
  readonly service?: LocalService;
  /** Replaces the real disk and network. */
  readonly parts?: NodeParts;
  readonly onNotice: (notice: NodeNotice) => void;
  /** Hears every transition of the core and the node. */
  readonly onTrace?: (trace: NodeTrace) => void;
  /**
   * Something happened that is final: something broke, the node was removed ({@link RemovedFromCluster}), or it founds
   * a second time a cluster that knows it already ({@link RefusedByPeer}). The process has to exit with an error.
   * Called at most once.
   */
  readonly onFatal: (error: Error) => void;
  /** Stops a start that still waits for other members. */
  readonly signal?: AbortSignal;
}

/** The disk and the network of a node, so that tests can wrap them. */
export interface NodeParts {
  /** @param onFailure hears of a disk that failed while no call was under way. */
  readonly openStore: (directory: DataDirectory, onFailure: (failure: Error) => void) => Promise<NodeStore>;
  /** Listens for peers and dials them. @throws {TransportError} (rejects) */
  readonly openTransport: (options: TransportOptions) => Promise<Transport>;
}

export const REAL_PARTS: NodeParts = {
  openStore: (directory, onFailure) => directory.openStore({ onFailure }),
  openTransport,
};
