import type { PartReport } from "../base/index.ts";
import type { Member, Message, NodeId, RemovedMember, SnapshotMeta } from "../raft/index.ts";
import type { Detours } from "./address.ts";
import type { Secret } from "./secret.ts";

/** What one frame of a peer link carries after the handshake. */
export type Packet =
  | { readonly kind: "raft"; readonly message: Message }
  /** The digest of the sender's state after applying `index`, a multiple of 1,024. */
  | { readonly kind: "digest"; readonly index: number; readonly digest: number }
  /** The sender's clock, in ms since 1970. */
  | { readonly kind: "clock"; readonly clockMs: number }
  /** How much room the sender's disk has (`DiskLevel` in src/node/service). */
  | { readonly kind: "diskLevel"; readonly level: "ok" | "low" | "full" }
  /** Asks the leader for less background work. */
  | { readonly kind: "slowDown" }
  /** One report for each of `HEALTH_PARTS`. */
  | { readonly kind: "health"; readonly parts: readonly PartReport[] }
  /**
   * Asks the receiver to fetch a snapshot from the sender's peer port over HTTP, using the offer's
   * `token`.
   */
  | { readonly kind: "snapshotOffer"; readonly offer: SnapshotOffer }
  /** Tells the sender of a snapshot offer that the follower is still downloading or verifying the snapshot. */
  | { readonly kind: "snapshotProgress" }
  /**
   * The result of a snapshot offer. `ok` is true if the follower received the whole file and passed the snapshot to its
   * Raft core, and false if the follower gave up.
   */
  | { readonly kind: "snapshotResult"; readonly meta: SnapshotMeta; readonly ok: boolean }
  /**
   * Asks the cluster to record the sender's addresses in the configuration, and says whether the sender wants to vote.
   * The link guarantees that `member.id` and `member.incarnation` are those of the authenticated sender.
   */
  | { readonly kind: "announce"; readonly member: Member; readonly wantsVote: boolean };

export interface SnapshotOffer {
  readonly meta: SnapshotMeta;
  readonly bytes: number;
  readonly sha256: string;
  readonly digest: number;
  readonly token: string;
}

export interface Peer {
  readonly id: NodeId;
  /** host:port. */
  readonly address: string;
  /** Undefined before the first contact. */
  readonly incarnation: string | undefined;
  /**
   * True if `incarnation` is certain, because the peer was contacted or a committed configuration names that
   * incarnation. If false, a later configuration may replace the incarnation. Defaults to true, and applies only to the
   * peers passed to `openTransport`.
   */
  readonly met?: boolean;
}

/**
 * The reason why a handshake was refused, by either side.
 *
 * - `version`: the two sides have no protocol version in common.
 * - `cluster`: the secret matches, but the cluster id does not.
 * - `incarnation`: the dialler has a different data directory than the node known under its id.
 * - `unknownNode`: the dialler is not a member.
 * - `removed`: the dialler was permanently removed from the cluster.
 * - `wrongNode`: the acceptor has a different id or data directory than the dialler expected.
 * - `secret`: the dialler does not know the secret. It is told nothing else.
 * - `malformed`: the handshake could not be parsed.
 */
export type HandshakeRefusal =
  "version" | "cluster" | "incarnation" | "unknownNode" | "removed" | "wrongNode" | "secret" | "malformed";

export interface JoinRequest {
  readonly id: NodeId;
  /** 32 hex digits. */
  readonly incarnation: string;
  /** The host:port at which peers reach the node. */
  readonly peer: string;
  readonly api: string;
  /**
   * `learner` asks to be added as a learner. `wait` only asks whether the node has already been
   * added.
   */
  readonly ask: "wait" | "learner";
  /** The id of the cluster to join. If undefined, any cluster that knows the secret is accepted. */
  readonly clusterId: string | undefined;
  /**
   * The protocol versions that the joining node supports. `onJoin` is called only if the cluster supports one of them.
   */
  readonly versions: { readonly min: number; readonly max: number };
}

/**
 * The reason why a node can never join as it is. Retrying does not help.
 *
 * - `idUsed`: the id belongs, or belonged, to a node with another data directory.
 * - `removed`: this same node was removed from the cluster.
 * - `version`, `cluster`, `malformed`: as in {@link HandshakeRefusal}.
 * - `secret`: the cluster has no secret, and the node's peer address is not a loopback address.
 *
 * The transport produces the last four itself, without calling `onJoin`.
 */
export type JoinRefusal = "idUsed" | "removed" | "version" | "cluster" | "malformed" | "secret";

export type JoinReply =
  /**
   * The committed configuration includes the node. `members` lists all members, including the node.
   * Only a joining node of 4.0.0 reads `isUpgraded`, which tells it that the cluster has at least version 12.
   */
  | {
      readonly kind: "member";
      readonly clusterId: string;
      readonly members: readonly Member[];
      readonly isUpgraded?: true;
    }
  /**
   * Retry later: there is no known leader, a membership change is in progress, or the node has not
   * been added yet.
   */
  | { readonly kind: "later"; readonly detail: string; readonly retryMs: number }
  /** Tells the joining node to ask the leader instead. `peer` is the leader's peer address (host:port). */
  | { readonly kind: "redirect"; readonly peer: string }
  | { readonly kind: "refused"; readonly code: JoinRefusal; readonly detail: string };

/** The result of `askToJoin`, after following redirects. */
export type JoinOutcome =
  | Exclude<JoinReply, { readonly kind: "redirect" }>
  /** No address gave an authenticated reply. `detail` has one sentence per address. */
  | { readonly kind: "unreachable"; readonly detail: string };

export interface AskToJoinOptions {
  /**
   * The peer addresses (host:port) of some members. They are tried in order until a member admits or refuses the node,
   * or the leader replies.
   */
  readonly addresses: readonly string[];
  /** The cluster secret. It may be empty only if every address is a loopback address. */
  readonly secret: Secret;
  readonly request: Omit<JoinRequest, "versions">;
  readonly detours?: Detours | undefined;
  readonly settings?: Partial<TransportSettings>;
  readonly onNotice?: TransportHandlers["onNotice"];
  /** Cancels the attempt. The outcome is then `unreachable`. */
  readonly signal?: AbortSignal;
}

/** Receives a response to a request. `isLast` is false if the response is part of a stream that continues. */
export type OnResponse = (body: unknown, isLast: boolean) => void;

/** Responds to one request of a peer. `send` and `end` do nothing once the request has ended or been cancelled. */
export interface Responder {
  /** Sends one response of a stream. Cancels the request instead if the peer does not read fast enough. */
  readonly send: (body: unknown) => void;
  /** Sends the last or only response. */
  readonly end: (body: unknown) => void;
  /**
   * Sets the listener that is called if the request is cancelled before `end`: by the peer, by the loss of the
   * connection, or by `send`. The listener is called at once if the request is no longer open.
   */
  onCancel(listener: () => void): void;
}

export interface TransportHandlers {
  onPacket(from: NodeId, packet: Packet): void;
  /** Called for each request of a peer, in the order of sending. `from` is authenticated, but `body` is not validated. */
  onRequest?(from: NodeId, body: unknown, responder: Responder): void;
  /**
   * Called when this node's request connection to a peer comes up or goes down. When it goes down, this handler is called
   * before the `onLost` of the pending requests. Without this handler, the transport dials no request connections.
   */
  onRequestConnection?(peer: NodeId, isUp: boolean): void;
  /** Called when this node's link to a peer goes down. It is not called again for each failed attempt to reconnect. */
  onUnreachable(peer: NodeId): void;
  /**
   * This node's link to a peer is up, so packets can be sent. Links that the peer dials are not
   * reported.
   * @param version - the protocol version of this link.
   */
  onReachable(peer: NodeId, version: number): void;
  /**
   * Called at the first contact with a peer, to persist the peer's incarnation. The handshake waits for the returned
   * promise. The promise must reject if another incarnation was recorded in the meantime.
   */
  onFirstContact(peer: NodeId, incarnation: string): Promise<void>;
  /**
   * Called when an authenticated peer refuses a link from this node. It is not called again until the reason changes or
   * the link comes up. Refusals that are not authenticated, such as `secret`, go to `onNotice` instead.
   */
  onRefused(peer: NodeId, refusal: HandshakeRefusal, detail: string): void;
  /**
   * Called when a peer's link is refused because the peer expects this node to have another incarnation. The peer is
   * authenticated and belongs to this cluster. Called on every attempt.
   */
  onDisowned?(peer: NodeId, incarnation: string): void;
  /**
   * Called when an authenticated node asks to join. A repeated request must get the same reply. If the handler is
   * missing, rejects, or takes longer than `joinMsMax`, the node is told to retry later.
   */
  onJoin?(request: JoinRequest): Promise<JoinReply>;
  /** An event for the log, such as malformed input or a failed authentication. */
  onNotice(notice: { readonly event: string; readonly remote: string; readonly detail: string }): void;
}

export interface TransportOptions {
  readonly clusterId: string;
  readonly self: {
    readonly id: NodeId;
    readonly incarnation: string;
    /**
     * The host:port at which peers reach this node. Each handshake advertises this address, for peers that know no
     * address or an old one. If it is omitted, only peers with an up-to-date configuration can dial this node.
     */
    readonly address?: string | undefined;
  };
  readonly listen: { readonly host: string; readonly port: number };
  readonly peers: readonly Peer[];
  /**
   * Set this if `peers` may be out of date, because the cluster already exists and may have changed without this node.
   * Authenticated nodes that are not in `peers` are then admitted from the start, not only after the first {@link
   * Transport.setPeers}. Defaults to false, which suits a cluster that is bootstrapping from a complete member list.
   */
  readonly unknownPeers?: boolean;
  /**
   * The cluster secret, which authenticates both sides of each link. It may be empty only if every address is a
   * loopback address.
   */
  readonly secret: Secret;
  readonly handlers: TransportHandlers;
  /** Addresses to dial in place of the peers' own, for both links and snapshots. */
  readonly detours?: Detours | undefined;
  readonly settings?: Partial<TransportSettings>;
}

export interface TransportSettings {
  /** The maximum payload size of a frame. A larger frame closes the connection. */
  readonly frameBytesMax: number;
  /** While this many bytes are queued for a peer, a link drops further packets and a request connection closes. */
  readonly queueBytesMax: number;
  readonly reconnectMsMin: number;
  readonly reconnectMsMax: number;
  /** The time limit for the whole handshake. It starts after the lookup of the host name. */
  readonly handshakeMsMax: number;
  /** The time limit for replying to a join request. The joining node waits a little longer. */
  readonly joinMsMax: number;
  readonly chunkBytes: number;
  /**
   * The interval between pings. A link is considered dead after three intervals without any sign of
   * life.
   */
  readonly keepaliveMs: number;
  /** A snapshot transfer is aborted after making no progress for this long. */
  readonly snapshotIdleMsMax: number;
}

/**
 * The destination of a snapshot download. This is the subset of the store's `IncomingSnapshot` that the transport
 * needs.
 */
export interface SnapshotSink {
  readonly offset: number;
  write(chunk: Uint8Array): Promise<void>;
}

export interface Transport {
  /** The listening port. If port 0 was requested, this is the one that the system assigned. */
  readonly port: number;
  /**
   * Replaces the peers and the removed nodes. New peers are dialled, links to former peers are
   * closed, and a peer whose address changed is redialled. This node itself, removed nodes and
   * duplicate ids are ignored. No handler is called synchronously.
   *
   * An incarnation from a configuration may change with the next call, because an uncommitted
   * configuration can be rolled back. If the peer was already contacted under another incarnation,
   * its id has been reused: a notice is emitted and the known incarnation is kept.
   *
   * After the first call, the peers come from the log, which may be out of date. A node that is
   * neither listed nor removed is then admitted as an unknown peer, if it knows the secret and the
   * cluster id and advertises its address. It is linked in both directions while its own link is
   * up, so that a leader that this node does not know can send it the newer configuration.
   * Handlers treat unknown peers like other peers.
   *
   * @param version - the cluster version; defaults to the first version. Links with an older version
   *   are closed, and refused from now on.
   */
  setPeers(peers: readonly Peer[], removed: readonly RemovedMember[], version?: number): void;
  /** Queues a packet for a peer. Drops it silently if the link is down or its queue is full. */
  send(to: NodeId, packet: Packet): void;
  /**
   * Sends a request over the request connection to a peer. Requests arrive in order, at most once, and without gaps
   * within one connection. No callback is called synchronously, and there is no timeout.
   *
   * @param body - plain objects, arrays, scalars, `undefined` and bytes. Bytes arrive as a Uint8Array with an ArrayBuffer
   *   of its own. A body over `frameBytesMax` closes the connection, as does a full queue.
   * @param onLost - called if the connection closes, or the peer drops a stream, before the last response. The peer may
   *   or may not have handled the request.
   * @returns a function that cancels the request, after which no callback is called. Returns undefined if the connection
   *   is down, in which case nothing was sent.
   */
  request(to: NodeId, body: unknown, onResponse: OnResponse, onLost: () => void): (() => void) | undefined;
  /**
   * Offers a snapshot file for download, and returns the token that a peer needs to fetch it. The token is valid until
   * `withdraw` is called.
   */
  offer(path: string, bytes: number): string;
  withdraw(token: string): void;
  /**
   * How many bytes of an offered file have been sent, counted from the start of the file; 0 before
   * the transfer begins.
   */
  sentBytes(token: string): number;
  /**
   * Downloads an offered snapshot from a peer into `sink`, starting at `sink.offset`. Resolves to true if all bytes
   * arrived.
   */
  fetchSnapshot(
    from: NodeId,
    offer: SnapshotOffer,
    sink: SnapshotSink,
    signal: AbortSignal,
  ): Promise<boolean>;
  /** The round-trip time of the last ping to each peer, in ms. Peers whose link is down are omitted. */
  roundTrips(): ReadonlyMap<NodeId, number>;
  /** The addresses of two processes that both connect as `peer`. Undefined if there is only one. */
  duplicateAt(peer: NodeId): readonly string[] | undefined;
  /**
   * The bytes sent to each peer since its link was first dialled. Snapshots are not included,
   * because they do not use links.
   */
  sentToPeers(): ReadonlyMap<NodeId, number>;
  /** Closes every link and the listener; resolves when all are closed. */
  close(): Promise<void>;
}

export interface ObservableTransport extends Transport {
  /** The number of packets that `send` has dropped so far, by peer. */
  dropped(): ReadonlyMap<NodeId, number>;
}

type TransportErrorCode = "invalidOptions" | "secretRequired" | "addressInUse" | "cannotListen";

/**
 * An error in the transport's setup. The message is written for the operator who started the node.
 */
export class TransportError extends Error {
  override readonly name: string = "TransportError";
  readonly code: TransportErrorCode;

  constructor(code: TransportErrorCode, message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
  }
}
