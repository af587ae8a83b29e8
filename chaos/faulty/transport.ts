/** Wraps a transport and reports sent messages to a fuse. */

import type { Packet, Transport } from "../../src/transport/index.ts";
import type { Fuse } from "./fuse.ts";

export function faultyTransport(transport: Transport, fuse: Fuse): Transport {
  return {
    get port() {
      return transport.port;
    },
    setPeers: (...args) => transport.setPeers(...args),
    request: (...args) => transport.request(...args),
    send: (to, packet) => {
      if (isAcceptance(packet)) fuse.reach("beforeAcknowledging");
      transport.send(to, packet);
      if (isAppend(packet)) fuse.reach("afterSendingAppend");
    },
    offer: (path, bytes) => transport.offer(path, bytes),
    withdraw: (token) => transport.withdraw(token),
    sentBytes: (token) => transport.sentBytes(token),
    fetchSnapshot: (from, offer, sink, signal) => transport.fetchSnapshot(from, offer, sink, signal),
    roundTrips: () => transport.roundTrips(),
    duplicateAt: (peer) => transport.duplicateAt(peer),
    sentToPeers: () => transport.sentToPeers(),
    close: () => transport.close(),
  };
}

function isAcceptance(packet: Packet): boolean {
  return packet.kind === "raft" && packet.message.kind === "appendResponse" && packet.message.ok;
}

/** An append without entries only keeps the connection alive. */
function isAppend(packet: Packet): boolean {
  return packet.kind === "raft" && packet.message.kind === "append" && packet.message.entries.length > 0;
}
