/** Builds the configuration of `raftally serve`, and checks that the options are consistent with each other. */

import { hostname } from "node:os";
import { formatAddress, isLoopback } from "../../base/index.ts";
import type { MemberAddress } from "../../node/index.ts";
import {
  type Address,
  address,
  discovery,
  isWildcard,
  type JoinAs,
  id as parseId,
  resolveNextSecret,
  resolveSecret,
  type ServeValues,
  UsageError,
} from "../shared/index.ts";
import type { CertificateFiles } from "./certificate.ts";
import { refusePublishedSecret } from "./secrets.ts";

export interface ServeConfig {
  readonly id: string;
  /** Undefined only for a joining node, which learns the cluster ID from the cluster that it joins. */
  readonly clusterId: string | undefined;
  /** The initial members, including this node. For a joining node, the list contains only this node. */
  readonly members: readonly MemberAddress[];
  /** How to find the existing cluster. It is undefined for an initial member. */
  readonly join: JoinConfig | undefined;
  /** Allows the node to begin as the only member of a new cluster. */
  readonly newCluster: boolean;
  readonly autoremoveMs: number | undefined;
  /** The minimum number of voters that automatic removal ({@link autoremoveMs}) leaves. */
  readonly wantedVoters: number;
  readonly listen: Address;
  readonly listenPeer: Address;
  /** Maps a peer address to the address that this node dials instead (--dial). */
  readonly detours: ReadonlyMap<string, string>;
  readonly data: string;
  /** The cluster secret. It may be empty only if every peer address is a loopback address. */
  readonly secret: string;
  readonly nextSecret: string | undefined;
  readonly tls: (CertificateFiles & { readonly only: boolean }) | undefined;
  /** Warnings about values that are accepted but are probably mistakes. */
  readonly warnings: readonly string[];
}

interface JoinConfig {
  readonly as: JoinAs;
  /** Returns the current peer addresses to contact. */
  readonly seeds: () => Promise<readonly string[]>;
  /** The addresses from --join and --discover as text, for the log field `told`. */
  readonly told: string;
}

/** @throws {UsageError} for the first invalid or inconsistent option. */
export function serveConfig(values: ServeValues, host: string = hostname()): ServeConfig {
  const { listen, listenPeer, data, heartbeatInterval, electionTimeout } = values;
  const joins = values.join !== undefined || values.discover !== undefined;
  const id = values.id ?? (joins ? idFromHost(host) : undefined);
  if (id === undefined) throw usageError("--id (or RAFTALLY_ID) is required: specify the ID of this node");
  if (electionTimeout < 3 * heartbeatInterval) {
    throw usageError("--election-timeout must be at least 3 times --heartbeat-interval");
  }
  if (listen.port === listenPeer.port && listen.host === listenPeer.host) {
    throw usageError(`--listen and --listen-peer must differ, but both are ${formatAddress(listen)}`);
  }
  const membership = joins
    ? joinOrBootstrap(id, values)
    : { members: initialMembers(id, values), join: undefined };
  if (membership.join === undefined && values.clusterId === undefined) {
    throw usageError(
      "--cluster-id (or RAFTALLY_CLUSTER_ID) is required: specify the same cluster name on every member",
    );
  }
  refuseNeedlessNewCluster(values, membership);
  const { secret, warnings } = resolveSecret(values);
  const nextSecret = resolveNextSecret(values);
  refusePublishedSecret(secret, nextSecret);
  if (values.nextSecretFile !== undefined && secret === "") {
    throw usageError("--next-secret-file needs a current secret to rotate: specify --secret-file too");
  }
  const detours = values.dial ?? new Map<string, string>();
  const dialled = [...membership.members.map(({ peer }) => peer), ...detours.values()];
  refuseOpenPeers(secret, [formatAddress(listenPeer), ...dialled]);
  const tls = resolveTls(values, membership.members.find((member) => member.id === id)?.api ?? "");
  const { clusterId, newCluster, autoremoveAfter: autoremoveMs, wantedVoters } = values;
  const rest = {
    autoremoveMs,
    wantedVoters,
    listen,
    listenPeer,
    detours,
    data,
    secret,
    nextSecret,
    tls,
    warnings,
  };
  return { id, clusterId, newCluster, ...membership, ...rest };
}

export function isTlsOnly({ tlsOnly, tlsCert }: Partial<Pick<ServeValues, "tlsOnly" | "tlsCert">>): boolean {
  return tlsOnly ?? tlsCert !== undefined;
}

/** @param own - the URL of this node. */
function resolveTls(values: ServeValues, own: string): ServeConfig["tls"] {
  const { tlsCert: cert, tlsKey: key } = values;
  const only = isTlsOnly(values);
  if (cert === undefined && key === undefined) {
    if (only) throw usageError("--tls-only needs --tls-cert and --tls-key");
    return undefined;
  }
  if (cert === undefined || key === undefined) {
    throw usageError("--tls-cert and --tls-key (or their variables) must be specified together");
  }
  if (only && own.startsWith("http:")) {
    throw usageError(
      `a node with a certificate accepts only TLS, but this one advertises ${own}. Specify an https URL with ` +
        "--advertise or in --members. Or, to accept unencrypted clients too, set RAFTALLY_TLS_ONLY=false",
    );
  }
  return { cert, key, only };
}

/**
 * Rejects --new-cluster for a node that joins a cluster or has other initial members. If operators passed the flag
 * routinely, a node that lost its disk would start an empty cluster instead of being refused.
 */
function refuseNeedlessNewCluster({ newCluster }: ServeValues, { members, join }: Membership): void {
  if (!newCluster) return;
  if (join !== undefined) throw usageError("--new-cluster cannot be combined with --join or --discover");
  if (members.length > 1) {
    throw usageError(
      "--new-cluster forms a single-node cluster, but --members lists several nodes: omit --new-cluster",
    );
  }
}

function usageError(message: string, command = "serve"): UsageError {
  return new UsageError(message, command);
}

/** Derives the node ID from the first label of the host name, which usually identifies a container, pod or machine. */
function idFromHost(host: string): string {
  const [label = ""] = host.toLowerCase().split(".");
  if (parseId(label).ok) return label;
  throw usageError(
    `--id (or RAFTALLY_ID) is required: the host name "${host}" is not a valid node ID (1 to 32 characters ` +
      "from a-z, 0-9 and -)",
  );
}

type Membership = Pick<ServeConfig, "members" | "join">;

/**
 * Decides whether the node joins an existing cluster or bootstraps a new one. A node that is listed in --members
 * bootstraps even if --join is given, so that all nodes can share one configuration.
 */
function joinOrBootstrap(id: string, values: ServeValues): Membership {
  if (values.members?.some((member) => member.id === id) === true) {
    return { members: initialMembers(id, values), join: undefined };
  }
  const own = reachableOwnAddress(id, values);
  const { join = [], discover, listenPeer } = values;
  const peer = address(own.peer);
  const remoteSeed = join.find(({ host }) => !isLoopback(host));
  if (remoteSeed !== undefined && peer.ok && isLoopback(peer.value.host)) {
    throw usageError(
      `--listen-peer or --advertise-peer must be an address that ${formatAddress(remoteSeed)} can reach; ` +
        `${own.peer} is reachable only from this machine`,
    );
  }
  const ownAddresses = peer.ok ? [listenPeer, peer.value] : [listenPeer];
  const names = [...join.map(formatAddress), ...(discover === undefined ? [] : [`dns:${discover.name}`])];
  return {
    members: [own],
    join: {
      as: values.joinAs,
      told: names.join(", "),
      seeds: discovery({ join, discover, own: ownAddresses }),
    },
  };
}

/** Returns the members of the new cluster. --advertise and --advertise-peer override this node's entry in --members. */
function initialMembers(id: string, values: ServeValues): readonly MemberAddress[] {
  const { members, advertise, advertisePeer } = values;
  if (members === undefined) return [ownAddress(id, values)];
  if (!members.some((member) => member.id === id)) {
    const names = members.map((member) => member.id).join(", ");
    throw usageError(`--members must contain this node, ${id}; it lists ${names}`);
  }
  return members.map((member) => {
    if (member.id !== id) return member;
    return {
      id,
      peer: advertisePeer === undefined ? member.peer : formatAddress(advertisePeer),
      api: advertise ?? member.api,
    };
  });
}

/** The address options of `raftally serve` and `raftally restore`. */
type AddressValues = Pick<
  ServeValues,
  "listen" | "listenPeer" | "advertise" | "advertisePeer" | "tlsOnly" | "tlsCert"
>;

/** Derives this node's member entry from its listen and advertise addresses. */
function ownAddress(id: string, values: AddressValues, command?: string): MemberAddress {
  const { listen, listenPeer, advertise, advertisePeer } = values;
  if (advertise === undefined && isWildcard(listen.host)) {
    throw usageError(`--advertise is required: clients cannot connect to ${formatAddress(listen)}`, command);
  }
  const peer = formatAddress(advertisePeer ?? listenPeer);
  return { id, peer, api: advertise ?? `${isTlsOnly(values) ? "https" : "http"}://${formatAddress(listen)}` };
}

/**
 * Like {@link ownAddress}, for a node that other nodes must be able to reach.
 * @throws {UsageError} if the peer address is a wildcard.
 */
export function reachableOwnAddress(id: string, values: AddressValues, command?: string): MemberAddress {
  const own = ownAddress(id, values, command);
  if (values.advertisePeer === undefined && isWildcard(values.listenPeer.host)) {
    throw usageError(`--advertise-peer is required: other nodes cannot connect to ${own.peer}`, command);
  }
  return own;
}

/** Without a secret, anyone who reaches a peer port could vote and write. */
function refuseOpenPeers(secret: string, addresses: readonly string[]): void {
  if (secret !== "") return;
  const open = addresses.find((text) => {
    const read = address(text);
    return !read.ok || !isLoopback(read.value.host);
  });
  if (open === undefined) return;
  throw usageError(
    `the peer address ${open} is reachable from other machines, so the nodes need a secret: set ` +
      "RAFTALLY_SECRET or --secret-file",
  );
}
