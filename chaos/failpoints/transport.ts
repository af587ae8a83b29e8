/** Wraps a transport and reports sent messages to a failpoint. */

import type { Packet, Transport } from "../../src/transport/index.ts";
import type { Failpoint } from "./failpoint.ts";

export function wrapTransport(transport: Transport, failpoint: Failpoint): Transport {
  return {
    get port() {
      return transport.port;
    },
    setPeers: (...args) => transport.setPeers(...args),
    request: (...args) => transport.request(...args),
    send: (to, packet) => {
      if (isAcceptance(packet)) failpoint.reach("beforeAcknowledging");
      transport.send(to, packet);
      if (isAppend(packet)) failpoint.reach("afterSendingAppend");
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
