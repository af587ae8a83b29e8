import type { RaftSettings } from "../raft/index.ts";
import type { DataDirectory, NodeStore, StoreLimits } from "../store/index.ts";
import { openTransport, type Secret, type Transport, type TransportOptions } from "../transport/index.ts";
import type { NodeTrace } from "./decide/events.ts";
import type { NodeSettings } from "./decide/settings.ts";
import type { LocalService } from "./local-service.ts";
import type { NodeInfo } from "./node-info.ts";
import type { NodeNotice } from "./notices.ts";

/** How a new node joins a running cluster. */
export interface JoinSettings {
  /**
   * Returns the host:port of the peers to contact. Called before each round of join requests, because DNS results may
   * change.
   */
  readonly seeds: () => Promise<readonly string[]>;
  /**
   * - `wait`: wait until an operator adds this node.
   * - `learner`: ask to be added as a learner.
   * - `voter`: ask to be added as a learner, and to be promoted after catching up.
   */
  readonly as: "wait" | "learner" | "voter";
}

export interface NodeOptions extends NodeInfo {
  /**
   * Makes a node with an empty data directory join a running cluster. On later starts the option has only one effect:
   * with `as: "voter"`, a learner keeps asking to be promoted.
   */
  readonly join?: JoinSettings;
  /**
   * On the first start of a new cluster, the node listens for this many ms in case a cluster with the same ID already
   * exists. The default of 0 is safe if the cluster ID is newly generated and random.
   */
  readonly bootstrapMs?: number;
  /** As leader, this node removes members that have been silent for this many ms. By default it never does. */
  readonly autoremoveMs?: number;
  /** Automatic removal never reduces the number of voters below this. The default is 3. */
  readonly wantedVoters?: number;
  readonly directory: string;
  /** The memory for the state machine's working set; 128 MiB by default. */
  readonly cacheBytes?: number;
  /** The memory limit; that of the container or the machine by default. */
  readonly memoryBytes?: number | undefined;
  readonly listenPeer: { readonly host: string; readonly port: number };
  /** Address overrides: to reach a peer at the host:port in a key, this node dials the host:port in the value. */
  readonly detours?: ReadonlyMap<string, string>;
  /** The secret that all nodes share. It may be empty only if every peer address is a loopback address. */
  readonly secret: Secret;
  readonly settings?: { readonly raft?: Partial<RaftSettings>; readonly node?: Partial<NodeSettings> };
  /** The service that handles requests for this node, even during startup. By default `startNode` creates one. */
  readonly service?: LocalService;
  /** Replacements for the real disk and network, for tests. */
  readonly parts?: NodeParts;
  readonly onNotice: (notice: NodeNotice) => void;
  /** Receives every state transition of Raft and the reducer. */
  readonly onTrace?: (trace: NodeTrace) => void;
  /**
   * Called at most once, when the process must exit with an error. The cause is an internal or disk failure, the
   * removal of this node ({@link RemovedFromCluster}), or an attempt to bootstrap a cluster that already exists and has
   * a member with this node's ID ({@link RefusedByPeer}).
   */
  readonly onFatal: (error: Error) => void;
  /** Aborts a start that is still waiting for other members. */
  readonly signal?: AbortSignal;
}

/** The disk and the network of a node, so that tests can wrap them. */
export interface NodeParts {
  /** @param onFailure - is called if the disk fails while no store call is in progress. */
  readonly openStore: (
    directory: DataDirectory,
    onFailure: (failure: Error) => void,
    limits?: StoreLimits,
  ) => Promise<NodeStore>;
  /** Listens for peers and dials them. @throws {TransportError} (rejects) */
  readonly openTransport: (options: TransportOptions) => Promise<Transport>;
}

export const REAL_PARTS: NodeParts = {
  openStore: (directory, onFailure, limits) => directory.openStore({ onFailure, ...limits }),
  openTransport,
};
