/** Preloaded into every thread of a node (`--import`). Stalls a thread while the folder `CHAOS_STALLS` has a file of its name. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { parentPort, threadName } from "node:worker_threads";

const APPLY_DELAY_MS = 500;
const POLL_MS = 20;

const file = join(process.env["CHAOS_STALLS"] ?? "", threadName ?? "");
const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

if (threadName === "raftally-http") {
  setInterval(() => {
    while (existsSync(file)) block(POLL_MS);
  }, POLL_MS).unref();
}

if (threadName === "raftally-state" && parentPort !== null) {
  // Adding a listener here would start the port, and the thread would miss its first calls.
  const on = parentPort.on.bind(parentPort);
  Object.assign(parentPort, {
    on: (event: string, listener: (message: unknown) => void) =>
      on(event, (message: unknown) => {
        if (Array.isArray(message) && message.includes("apply") && existsSync(file)) block(APPLY_DELAY_MS);
        listener(message);
      }),
  });
}
