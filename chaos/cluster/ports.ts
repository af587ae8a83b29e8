/**
 * Finds free ports. They lie below the range that systems use for outgoing connections, so they stay free. They are reserved against
 * other test processes, even while their node is down.
 */

import { createSocket } from "node:dgram";
import { createServer } from "node:net";

/** `fetch` and browsers refuse to connect to some ports, of which 10080 is the highest ("bad port" in the Fetch standard). */
const FROM = 10_081;
const TO = 30_000;

/** In a local cluster, the peer port of a node is its client port plus this. */
export const PEER_PORT_OFFSET = 100;
/** The offset of its Redis port. */
export const REDIS_PORT_OFFSET = 300;

/** Ports that this process has given out. Their users may not listen yet. */
const taken: Set<number> = new Set();

/** Processes reserve ports in blocks of this size. */
const BLOCK = 10;
/** Blocks that this process has reserved, or is reserving. */
const blocks: Map<number, Promise<boolean>> = new Map();

/** Finds a port P such that P to P + count - 1 are free on 127.0.0.1, and also the other ports of these nodes. */
export async function freePortRange(count: number): Promise<number> {
  for (;;) {
    const base = FROM + Math.floor(Math.random() * (TO - FROM));
    const offsets = [0, PEER_PORT_OFFSET, REDIS_PORT_OFFSET];
    const ports = offsets.flatMap((offset) => Array.from({ length: count }, (_, at) => base + offset + at));
    if (await take(ports)) return base;
  }
}

/** Finds this many different free ports on 127.0.0.1. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = FROM + Math.floor(Math.random() * (TO - FROM));
    if (await take([port])) ports.push(port);
  }
  return ports;
}

/**
 * Reserves all of the ports or none. It marks them as taken before it tests them, so that concurrent calls cannot both
 * get one.
 */
async function take(ports: readonly number[]): Promise<boolean> {
  if (ports.some((port) => taken.has(port))) return false;
  for (const port of ports) taken.add(port);
  const reserved = await Promise.all(ports.map((port) => reserve(Math.floor(port / BLOCK))));
  const free = reserved.every(Boolean) && (await Promise.all(ports.map(isFree))).every(Boolean);
  if (free) return true;
  for (const port of ports) taken.delete(port);
  return false;
}

/**
 * Reserves a block by binding its first port for UDP. The bind works as a lock between processes, which the system releases
 * when this process exits.
 */
function reserve(block: number): Promise<boolean> {
  const known = blocks.get(block);
  if (known !== undefined) return known;
  const reserved = new Promise<boolean>((resolve) => {
    const socket = createSocket("udp4");
    socket.once("error", () => {
      socket.close();
      blocks.delete(block);
      resolve(false);
    });
    socket.bind({ address: "127.0.0.1", port: block * BLOCK, exclusive: true }, () => {
      socket.unref();
      resolve(true);
    });
  });
  blocks.set(block, reserved);
  return reserved;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}
