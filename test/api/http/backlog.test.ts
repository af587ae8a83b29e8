/** When a leader dies, all its clients connect to the next leader at once. */

import { existsSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { afterEach, it } from "vitest";
import { type ApiServer, serveApi } from "../../../src/api/index.ts";
import { expectWaiting } from "../kits/accept-queue.ts";
import { makeBench } from "../kits/kit.ts";

/** More than the default listen backlog of Node.js. */
const CLIENTS = 900;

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

it(`the listen backlog holds ${CLIENTS} connections that arrive before the first is accepted`, async (context) => {
  context.skip(roomAllowed() < CLIENTS, `needs a Linux that lets ${CLIENTS} connections wait`);
  server = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0 });
  const { port } = server;
  // All within one turn of the loop that would have to accept them.
  sockets = Array.from({ length: CLIENTS }, () => connect(port, "127.0.0.1"));
  await expectWaiting(port, CLIENTS);
});
