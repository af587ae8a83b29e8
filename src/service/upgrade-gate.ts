/** Holds back commands that some member of the cluster could not read. */

import { setTimeout as sleep } from "node:timers/promises";
import { FIRST_VERSION } from "../base/index.ts";
import { type Command, requiredVersion } from "../counter/index.ts";
import type { NodeService, NodeStatus, WriteResult } from "./types.ts";

const RETRY_MS = 250;
/** The same as `holdMs` of a node (src/node/decide/events.ts), ms. */
const ELECTION_MS = 3_000;
/** How long a command waits for an upgrade that is under way, ms. */
const UPGRADE_MS = 1_000;
const POLL_MS = 20;

/**
 * Passes commands on to the node. A command is refused until the cluster has the version that the command needs, because an older
 * node would stop at its entry.
 */
export class UpgradeGate implements Pick<NodeService, "write" | "status"> {
  readonly #service: Pick<NodeService, "write" | "status">;
  readonly #electionMs: number;
  /** The highest cluster version seen so far. A cluster's version is never lowered. */
  #version: number = FIRST_VERSION;
  #poll: Promise<NodeStatus> | undefined;

  /** @param electionMs how long a command waits for a leader, as others do in the node; 0 for callers that wait themselves. */
  constructor(service: Pick<NodeService, "write" | "status">, electionMs: number = ELECTION_MS) {
    this.#service = service;
    this.#electionMs = electionMs;
  }

  status(): ReturnType<NodeService["status"]> {
    return this.#service.status();
  }

  write(command: Command): Promise<WriteResult> {
    const required = requiredVersion(command.operation);
    // Not async: another promise for each increment is measurable.
    return required <= this.#version ? this.#service.write(command) : this.#writeAt(required, command);
  }

  async #writeAt(required: number, command: Command): Promise<WriteResult> {
    return (await this.#refusalOrRedirect(required)) ?? this.#service.write(command);
  }

  /** The status after one polling interval. All waiting commands share the request. */
  #nextStatus(): Promise<NodeStatus> {
    this.#poll ??= sleep(POLL_MS).then(() => {
      this.#poll = undefined;
      return this.#service.status();
    });
    return this.#poll;
  }

  /** Only the leader decides, because a follower may not have the latest configuration. */
  async #refusalOrRedirect(required: number): Promise<WriteResult | undefined> {
    let status = await this.#service.status();
    for (let waited = 0; waited < this.#electionMs && isLeaderless(status); waited += POLL_MS)
      status = await this.#nextStatus();
    for (let waited = 0; waited < UPGRADE_MS && isUpgrading(status, required); waited += POLL_MS)
      status = await this.#nextStatus();
    const { role, leader, clusterVersion, upgradeAwaits = [] } = status;
    if (role !== "leader") {
      if (leader !== undefined) return { kind: "redirect", leader: leader.id, url: leader.url };
      const detail = "no leader is known; an election may be under way";
      return { kind: "failed", code: "NO_LEADER", detail, retryAfterMs: RETRY_MS };
    }
    this.#version = Math.max(this.#version, clusterVersion);
    if (required <= this.#version) return undefined;
    const missing = upgradeAwaits.length === 0 ? "the leader" : upgradeAwaits.join(", ");
    const detail = `this can be used once every member runs this version; the cluster waits for ${missing}`;
    return { kind: "failed", code: "UPGRADE_PENDING", detail, retryAfterMs: RETRY_MS };
  }
}

/** Returns `service` with its `write` behind an {@link UpgradeGate}. */
export function withUpgradeGate(service: NodeService): NodeService {
  const gate = new UpgradeGate(service);
  return {
    id: service.id,
    version: service.version,
    telemetry: service.telemetry,
    write: (command) => gate.write(command),
    writeNow: (bundle) => service.writeNow(bundle),
    read: (...args) => service.read(...args),
    changeMembership: (request) => service.changeMembership(request),
    planMembership: (request) => service.planMembership(request),
    transferLeadership: (...args) => service.transferLeadership(...args),
    backup: () => service.backup(),
    status: () => service.status(),
    members: () => service.members(),
    checks: () => service.checks(),
  };
}

function isLeaderless({ state, leader }: NodeStatus): boolean {
  return state === "running" && leader === undefined;
}

/** Whether the leader has proposed the required version, or is about to because no member is missing. */
function isUpgrading(status: NodeStatus, required: number): boolean {
  const { role, clusterVersion, configuration, upgradeAwaits } = status;
  if (role !== "leader" || clusterVersion >= required) return false;
  return upgradeAwaits?.length === 0 || (configuration.version ?? FIRST_VERSION) >= required;
}
