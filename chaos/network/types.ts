/** The network between the nodes, and the faults that it can have. */

import type { Launch } from "../cluster/node-process.ts";

/** The addresses of one node. */
export interface NodeAddresses {
  /** host:port for clients. */
  readonly listen: string;
  /** host:port on which the node listens for other nodes. */
  readonly listenPeer: string;
  /** host:port at which the other nodes reach it, as in the configuration of the cluster. */
  readonly peer: string;
}

/** The network that a cluster runs on. */
export interface Network {
  /** Reserves addresses for a new node. */
  allocate(id: string): Promise<NodeAddresses>;
  /** The launch options that the node's process needs. */
  launch(id: string): Launch;
  /** Reports the process id of a node that was started. */
  started(id: string, pid: number): void;
  close(): Promise<void>;
}

/** The faults of the link from one node to another. Anything left out works normally. */
export interface LinkFault {
  /** Nothing arrives. As with TCP, sent data waits until the link is restored. */
  readonly cut?: boolean;
  /** Added latency, ms. */
  readonly delayMs?: number;
  /** Additional random latency up to this value, ms. The order is kept. */
  readonly jitterMs?: number;
  readonly bytesPerSecond?: number;
  /** The share of messages that are lost, 0 to 1. */
  readonly loss?: number;
  /** The share of messages that arrive twice, 0 to 1. */
  readonly duplication?: number;
  /** The share of messages that arrive with one flipped bit, 0 to 1. */
  readonly damage?: number;
  /** Namespaces only: connections that the sender dials lose every packet, even if they are already open. */
  readonly blocksDials?: boolean;
  /** Namespaces only: larger IP packets vanish without an ICMP error. */
  readonly packetMaxBytes?: number;
}

/** The traffic from one node to another since the network was created. */
export interface LinkTraffic {
  /** Bytes that arrived. */
  readonly bytes: number;
  /** Whole messages that arrived. 0 if the network does not look into the traffic. */
  readonly messages: number;
  /** Data that was held back by a cut, in bytes or packets. */
  readonly held: number;
  /** Messages or packets that were lost, duplicated and damaged on purpose. */
  readonly lost: number;
  readonly doubled: number;
  readonly damaged: number;
}

/** The links between the nodes, one for each ordered pair. */
export interface Links {
  /** Sets the faults of the link from `from` to `to`; `{}` repairs it. They are in force when it resolves. */
  setFault(from: string, to: string, linkFault: LinkFault): Promise<void>;
  traffic(from: string, to: string): Promise<LinkTraffic>;
  /** Resets every connection between the two nodes, and returns their number. */
  reset(a: string, b: string): Promise<number>;
}

/** A network with links that can be disturbed. */
export interface FaultableNetwork extends Network {
  readonly links: Links;
  /** Reasons why its counts are unreliable. Empty if there are none. */
  readonly inconclusiveReasons: readonly string[];
}
