/** No simulated network: all nodes listen on 127.0.0.1 and connect to each other directly. */

import type { Launch } from "../cluster/node-process.ts";
import { freePorts } from "../cluster/ports.ts";
import type { Network, NodeAddresses } from "./types.ts";

export class DirectNetwork implements Network {
  async allocate(): Promise<NodeAddresses> {
    const [port, peerPort] = await freePorts(2);
    const peer = `127.0.0.1:${peerPort}`;
    return { listen: `127.0.0.1:${port}`, listenPeer: peer, peer };
  }

  launch(): Launch {
    return {};
  }

  started(): void {}

  async close(): Promise<void> {}
}
