/**
 * Both sides of joining a cluster: a new node sends requests (`joinCluster`), and a member handles them
 * (`JoinHandler`).
 */

import { setTimeout as sleep } from "node:timers/promises";
import { SECRET_STRANGERS_VERSION } from "../base/index.ts";
import { type Configuration, type Member, memberOf, type NodeId } from "../raft/index.ts";
import type { DataDirectory, JoiningDirectory } from "../store/index.ts";
import {
  askToJoin,
  type JoinOutcome,
  type JoinReply,
  type JoinRequest,
  type Secret,
} from "../transport/index.ts";
import { RefusedByPeer, RemovedFromCluster, removedMessage } from "./errors.ts";
import type { MemberAddress } from "./node-info.ts";
import { type NodeNotice, transportNotice } from "./notices.ts";
import type { JoinSettings } from "./options.ts";
import type { MembershipRequest, MembershipResult } from "./service/index.ts";

interface JoinParts {
  readonly directory: JoiningDirectory;
  readonly self: NodeId;
  readonly own: MemberAddress;
  /** If undefined, the node joins any cluster that has the same secret. */
  readonly clusterId: string | undefined;
  readonly secret: Secret;
  readonly detours: ReadonlyMap<string, string> | undefined;
  readonly join: JoinSettings;
  readonly signal: AbortSignal;
  readonly onNotice: (notice: NodeNotice) => void;
}

/**
 * The pause after the first round of join requests in which no member responded, in ms. The pause doubles with each
 * further such round.
 */
const PAUSE_MS_MIN = 200;
const PAUSE_MS_MAX = 5_000;

/**
 * Sends join requests until a cluster's committed configuration includes this node, then records the membership in the
 * data directory.
 * @throws {RefusedByPeer | RemovedFromCluster} (rejects) if a member refuses permanently.
 * @throws {TransportError} (rejects) if an address is invalid or the secret is missing.
 * @throws {Error} (rejects) if `signal` is aborted.
 */
export async function joinCluster(parts: JoinParts): Promise<DataDirectory> {
  let loggedDetail = "";
  let pauseMs = PAUSE_MS_MIN;
  for (;;) {
    const outcome = await requestRound(parts);
    if (parts.signal.aborted) throw new Error("stopped before it had joined");
    if (outcome.kind === "member") {
      const directory = await parts.directory.joined(outcome.clusterId, outcome.members);
      // The node may replay entries of older versions first. A restart at that point must not count as an upgrade.
      await directory.recordClusterVersion(SECRET_STRANGERS_VERSION);
      return directory;
    }
    if (outcome.kind === "refused") throw refusal(parts.self, outcome);
    if (outcome.detail !== loggedDetail) {
      loggedDetail = outcome.detail;
      parts.onNotice({ level: "info", event: "joining", detail: loggedDetail });
    }
    const answered = outcome.kind === "later";
    await pause(answered ? Math.max(PAUSE_MS_MIN, outcome.retryMs) : pauseMs, parts.signal);
    pauseMs = answered ? PAUSE_MS_MIN : Math.min(PAUSE_MS_MAX, 2 * pauseMs);
  }
}

/** Sends a join request to each known member address once. */
async function requestRound({ directory, self, own, ...parts }: JoinParts): Promise<JoinOutcome> {
  const { join, secret, detours, clusterId, signal } = parts;
  const unreachable = (detail: string): JoinOutcome => ({ kind: "unreachable", detail });
  let addresses: readonly string[];
  try {
    // Discovery may return this node's own address, at which nothing is listening yet.
    addresses = (await join.seeds()).filter((address) => address !== own.peer);
  } catch (error) {
    return unreachable(
      `No member could be found: ${error instanceof Error ? error.message : String(error)}.`,
    );
  }
  if (addresses.length === 0) return unreachable("No address of any member is known yet.");
  return await askToJoin({
    addresses,
    secret,
    detours,
    signal,
    onNotice: (notice) => parts.onNotice(transportNotice(notice)),
    request: {
      id: self,
      incarnation: directory.identity.incarnation,
      peer: own.peer,
      api: own.api,
      ask: join.as === "wait" ? "wait" : "learner",
      clusterId,
    },
  });
}

function refusal(self: NodeId, { code, detail }: JoinOutcome & { readonly kind: "refused" }): Error {
  if (code === "removed") return new RemovedFromCluster(detail);
  return new RefusedByPeer(`${self} cannot join: ${detail}`);
}

/** Sleeps for about `ms`, or until `signal` is aborted. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  // Add jitter, so that nodes that were started together do not send their requests at the same time.
  await sleep(ms * (0.75 + Math.random() / 2), undefined, { signal }).catch(() => undefined);
}

interface JoinHandlerOptions {
  readonly clusterId: string;
  readonly self: NodeId;
  readonly known: () => {
    readonly committedConfiguration: Configuration;
    readonly configuration: Configuration;
    readonly leader: NodeId | undefined;
  };
  readonly change: (request: MembershipRequest) => Promise<MembershipResult>;
}

/** How long a joining node should wait before it retries, in ms. */
const RETRY_MS = 1_000;

/** Handles the requests of nodes that want to join. A retried request gets the same reply as the original request. */
export class JoinHandler {
  readonly #options: JoinHandlerOptions;

  constructor(options: JoinHandlerOptions) {
    this.#options = options;
  }

  async handle(request: JoinRequest): Promise<JoinReply> {
    const committedReply = this.#replyFromCommitted(request);
    if (committedReply !== undefined) return committedReply;
    const { self, known } = this.#options;
    const { leader, configuration } = known();
    if (leader === undefined) return later("no leader is known in the cluster now");
    if (leader !== self) return redirect(configuration, leader);
    if (request.ask === "wait") {
      const { id, api } = request;
      return later(`${id} waits until somebody adds it: raftally member add ${api}`);
    }
    return await this.#add(request);
  }

  /**
   * Returns the reply to a join request if the committed configuration alone determines that reply, for example because
   * the node is already a member. Even a follower may send such a reply, because a committed configuration cannot be
   * rolled back.
   */
  #replyFromCommitted({ id, incarnation, clusterId }: JoinRequest): JoinReply | undefined {
    const { clusterId: own } = this.#options;
    if (clusterId !== undefined && clusterId !== own) {
      const detail = `This is cluster ${own}, and ${id} wants to join ${clusterId}.`;
      return { kind: "refused", code: "cluster", detail };
    }
    const { members, removed } = this.#options.known().committedConfiguration;
    const member = members.find((one) => one.id === id);
    if (member?.incarnation === incarnation) return this.#admit(members);
    const gone = removed.find((one) => one.id === id);
    if (gone?.incarnation === incarnation) {
      return { kind: "refused", code: "removed", detail: removedMessage(id) };
    }
    if (member === undefined && gone === undefined) return undefined;
    const detail =
      member === undefined
        ? `${id} was removed from this cluster, and an id cannot be reused: join under a new id.`
        : `${id} is already a member with a different data directory, and an id cannot be reused: join under a new id, and then run "raftally member replace ${id} NEW".`;
    return { kind: "refused", code: "idUsed", detail };
  }

  #admit(members: readonly Member[]): JoinReply {
    return { kind: "member", clusterId: this.#options.clusterId, members, isUpgraded: true };
  }

  async #add({ id, incarnation, peer, api }: JoinRequest): Promise<JoinReply> {
    const member: Member = { id, incarnation, peer, api };
    const result = await this.#options.change({ kind: "add", member });
    switch (result.kind) {
      case "changed":
        return this.#admit(result.configuration.members);
      case "redirect":
        return redirect(this.#options.known().configuration, result.leader);
      case "failed":
        if (result.code === "ID_USED") return { kind: "refused", code: "idUsed", detail: result.detail };
        return later(result.detail, result.retryAfterMs);
    }
  }
}

function redirect(configuration: Configuration, leader: NodeId): JoinReply {
  const peer = memberOf(configuration, leader)?.peer;
  return peer === undefined
    ? later(`${leader} is the leader, but this member does not know its address yet`)
    : { kind: "redirect", peer };
}

function later(detail: string, retryMs: number = RETRY_MS): JoinReply {
  return { kind: "later", detail, retryMs };
}
