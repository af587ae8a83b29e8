/** When a leader dies, all its clients connect to the next leader at once. */

import { existsSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { afterEach, expect, it } from "vitest";
import { type ApiServer, serveApi } from "../../../src/api/index.ts";
import { makeBench } from "../kits/kit.ts";

/** More than the default listen backlog of Node.js. */
const CLIENTS = 900;
const HANG_MS = 20_000;

let server: ApiServer | undefined;
let sockets: readonly Socket[] = [];
afterEach(async () => {
  for (const socket of sockets) socket.destroy();
  await server?.close(0);
});

function roomAllowed(): number {
  const file = "/proc/sys/net/core/somaxconn";
  return existsSync(file) ? Number(readFileSync(file, "utf8")) : 0;
}

/** The length of the port's accept queue, which Linux reports as the `rx_queue` of a socket in the state LISTEN (0A). */
function countWaiting(port: number): number {
  const local = `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const row = new RegExp(`${local} 00000000:0000 0A \\w+:(\\w+)`).exec(readFileSync("/proc/net/tcp", "utf8"));
  return Number.parseInt(row?.[1] ?? "", 16);
}

it(`the listen backlog holds ${CLIENTS} connections that arrive before the first is accepted`, async (context) => {
  context.skip(roomAllowed() < CLIENTS, `needs a Linux that lets ${CLIENTS} connections wait`);
  server = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0 });
  const { port } = server;
  // All within one turn of the loop that would have to accept them.
  sockets = Array.from({ length: CLIENTS }, () => connect(port, "127.0.0.1"));
  await new Promise((resolve) => process.nextTick(resolve));
  // A busy kernel may finish the handshakes later. This loop blocks, so that the server accepts nothing meanwhile.
  const deadlineMs = performance.now() + HANG_MS;
  while (countWaiting(port) < CLIENTS && performance.now() < deadlineMs);
  expect(countWaiting(port)).toBe(CLIENTS);
});
