/**
 * Every node is also a Redis Sentinel, which names the leader as the master. Every node accepts writes, so a client may
 * stay with a former leader. Clients resend their unanswered commands when they switch, which can count twice, so a
 * switch is published only if the node that was named is unreachable, or is sick and has responded to the clients' writes.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { LEADER_WAIT_MS } from "../base/index.ts";
import type { NodeId, NodeService, NodeStatus } from "../node/service/index.ts";
import { arityError, CommandError, type CommandInput, type Plan, unknownSubcommand } from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { array, bulk, map, nilArray, type Protocol } from "./replies.ts";

const MASTER_NAME = "raftally";
/** How long a client waits for a member's address. It is shorter than the usual timeouts of clients. */
const LOCATE_MS = 500;
/** How long a member's address is reused, so that a burst of new connections sends few requests to other nodes. */
const ADDRESS_CACHE_MS = 200;
/** A former leader counts as unreachable once it has not responded for this long, which outlasts a reconnection. */
const UNREACHABLE_MS = 1_000;
/** The last replies of an evacuated node need this long to reach their clients. */
const EVACUATED_MS = 200;
const PROBE_INTERVAL_MS = 250;
const WILDCARD = /^(?:0\.0\.0\.0|[0:]+)$/;

type Service = Pick<NodeService, "id" | "cluster" | "memberReport">;

interface Address {
  readonly id: NodeId;
  readonly host: string;
  readonly port: string;
  readonly isEvacuated?: boolean | undefined;
}

/** `none`: the member responded, but has no Redis port or is too old to report. */
type Located = Address | "none" | "unreachable";

export interface Subscriber {
  publish(channel: string, text: string): void;
}

export class Sentinel {
  readonly #service: Service;
  readonly #onError: (failure: Error) => void;
  readonly #lookups = new Map<NodeId, Promise<Located>>();
  /** The master as of each client's subscription, or of the last switch that the client was sent. */
  readonly #named = new Map<Subscriber, NodeId | undefined>();
  /** The latest known address of each member. */
  readonly #addresses = new Map<NodeId, Address>();
  /** During an election, this is the former leader. */
  #latestLeader: NodeId | undefined;
  #isWatching = false;

  constructor(service: Service, onError: (failure: Error) => void) {
    this.#service = service;
    this.#onError = onError;
    this.#latestLeader = service.cluster.view.leader?.id;
    service.cluster.subscribe(({ leader }) => {
      this.#latestLeader = leader?.id ?? this.#latestLeader;
    });
  }

  plan({ args: [what = "", ...rest], protocol }: CommandInput): Plan {
    const word = what.toLowerCase();
    if (!["masters", "master", "get-master-addr-by-name", "sentinels", "replicas", "slaves"].includes(word))
      throw unknownSubcommand("SENTINEL", what);
    if (rest.length !== Number(word !== "masters")) throw arityError(`sentinel|${word}`);
    if ((rest[0] ?? MASTER_NAME) !== MASTER_NAME) {
      if (word === "get-master-addr-by-name") return nilArray(protocol);
      throw new CommandError(REDIS_ERRORS.noSuchMaster);
    }
    // Every node has the role of a master, so a client that asks for a replica would refuse it.
    if (word === "replicas" || word === "slaves") return array([]);
    return { kind: "ask", ask: () => this.#reply(word, protocol) };
  }

  async #reply(word: string, protocol: Protocol): Promise<string> {
    const others = this.#service.cluster.view.configuration.members.filter(
      ({ id }) => id !== this.#service.id,
    );
    if (word === "sentinels") {
      const found = await Promise.all(others.map(({ id }) => this.#locateSoon(id)));
      return array(
        found.flatMap((one) => (typeof one === "string" ? [] : describe(protocol, one, "sentinel"))),
      );
    }
    const master = await this.#findMaster(LEADER_WAIT_MS);
    if (master === undefined) throw new CommandError("CLUSTERDOWN No leader");
    if (word === "get-master-addr-by-name") return array([bulk(master.host), bulk(master.port)]);
    const described = describe(protocol, master, "master", others.length);
    return word === "masters" ? array([described]) : described;
  }

  /** Returns the leader once it responds, or this node if the leader has no Redis port. */
  async #findMaster(waitMs: number): Promise<Address | undefined> {
    const { id, cluster } = this.#service;
    for (const untilMs = performance.now() + waitMs; ;) {
      const leader = cluster.view.leader?.id;
      const found = leader === undefined ? "unreachable" : await this.#locateSoon(leader);
      const master = found === "none" ? await this.#locateSoon(id) : found;
      if (typeof master !== "string") return master;
      if (performance.now() >= untilMs) return undefined;
      await cluster.until((view) => view.leader?.id !== leader, PROBE_INTERVAL_MS);
    }
  }

  #locateSoon(id: NodeId): Promise<Located> {
    return Promise.race([this.#locate(id), sleep(LOCATE_MS, "unreachable" as const, { ref: false })]);
  }

  #locate(id: NodeId): Promise<Located> {
    const known = this.#lookups.get(id);
    if (known !== undefined) return known;
    const lookup = this.#service
      .memberReport(id)
      .then((report): Located => {
        const address = report.kind === "report" ? findAddress(report.status) : undefined;
        if (address !== undefined) this.#addresses.set(id, address);
        if (report.kind === "report")
          return address ? { ...address, isEvacuated: report.isEvacuated } : "none";
        return report.code === "MEMBER_UNREACHABLE" || report.code === "MEMBER_NOT_FOUND"
          ? "unreachable"
          : "none";
      })
      .finally(() => setTimeout(() => this.#lookups.delete(id), ADDRESS_CACHE_MS).unref());
    this.#lookups.set(id, lookup);
    return lookup;
  }

  /** Publishes switches to a client until {@link unsubscribe}. Calling this again changes nothing. */
  subscribe(subscriber: Subscriber): void {
    if (this.#named.has(subscriber)) return;
    this.#named.set(subscriber, this.#latestLeader);
    if (this.#latestLeader !== undefined) this.#locate(this.#latestLeader).catch(this.#onError);
    if (!this.#isWatching) this.#watch().catch(this.#onError);
  }

  isSubscribed(subscriber: Subscriber): boolean {
    return this.#named.has(subscriber);
  }

  unsubscribe(subscriber: Subscriber): void {
    this.#named.delete(subscriber);
  }

  async #watch(): Promise<void> {
    /** When the first of the consecutive failed probes of each former leader began. */
    const failingSinceMs = new Map<NodeId, number>();
    this.#isWatching = true;
    try {
      for (; this.#named.size > 0; await sleep(PROBE_INTERVAL_MS, undefined, { ref: false })) {
        const leader = this.#service.cluster.view.leader?.id;
        if (leader !== undefined) failingSinceMs.delete(leader);
        if ([...this.#named.values()].every((named) => named === leader)) continue;
        const master = await this.#findMaster(0);
        if (master === undefined) continue;
        for (const [subscriber, named] of this.#named)
          if (named === undefined) this.#named.set(subscriber, master.id);
        for (const id of new Set([...this.#named.values()].flatMap((named) => named ?? []))) {
          const sinceMs = failingSinceMs.get(id) ?? performance.now();
          const waitMs = id === master.id ? undefined : findSwitchDelayMs(await this.#locate(id));
          if (waitMs === undefined) failingSinceMs.delete(id);
          else if (performance.now() - sinceMs < waitMs) failingSinceMs.set(id, sinceMs);
          else {
            failingSinceMs.delete(id);
            this.#publishSwitch(id, master);
          }
        }
      }
    } finally {
      this.#isWatching = false;
    }
  }

  #publishSwitch(from: NodeId, master: Address): void {
    // Clients use only the new address, so the old one may be unknown.
    const { host = from, port = "0" } = this.#addresses.get(from) ?? {};
    const before = `${MASTER_NAME} ${host} ${port}`;
    for (const [subscriber, named] of this.#named) {
      if (named !== from) continue;
      this.#named.set(subscriber, master.id);
      // node-redis subscribes only to the first of these channels, and ioredis and go-redis only to the second.
      subscriber.publish("+sdown", `master ${before}`);
      subscriber.publish("+switch-master", `${before} ${master.host} ${master.port}`);
    }
  }
}

/** How long a former leader must stay in this state before its clients are switched; undefined if they stay. */
function findSwitchDelayMs(located: Located): number | undefined {
  if (located === "unreachable") return UNREACHABLE_MS;
  return located !== "none" && located.isEvacuated === true ? EVACUATED_MS : undefined;
}

function findAddress({ id, advertisedRedis, redisAddress, peerAddress }: NodeStatus): Address | undefined {
  if (redisAddress === undefined) return undefined;
  const [host, port] = splitAddress(advertisedRedis ?? redisAddress);
  return { id, host: WILDCARD.test(host) ? splitAddress(peerAddress)[0] : host, port };
}

function splitAddress(address: string): readonly [host: string, port: string] {
  const colon = address.lastIndexOf(":");
  return [address.slice(0, colon).replace(/^\[|\]$/g, ""), address.slice(colon + 1)];
}

/** The fields of a master or a sentinel that clients read. */
function describe(protocol: Protocol, { id, host, port }: Address, role: string, others?: number): string {
  const fields = {
    name: role === "master" ? MASTER_NAME : id,
    ip: host,
    port,
    runid: id,
    flags: role,
    ...(others !== undefined && { "num-slaves": "0", "num-other-sentinels": `${others}` }),
  };
  return map(
    protocol,
    Object.entries(fields).map(([name, value]) => [name, bulk(value)]),
  );
}
