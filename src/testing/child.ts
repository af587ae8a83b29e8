/** The entry point of a test node's process: the node of `raftally dev`, with clocks that its parent can move. */

import { CONSOLE, parseCommandLine } from "../cli/index.ts";
import { type DevNode, type DevValues, runDevNode } from "../cli/serve/index.ts";
import { type Reply, type Request, TIME_MS_MAX } from "../cli/serve/supervisor/index.ts";
import type { LocalService } from "../node/index.ts";
import { type Command, LIMITS, type Totals } from "../state-machine/index.ts";
import { createSharedClock } from "../threads/index.ts";

/** The number of session IDs that one log entry uses up. */
const SESSIONS_PER_ENTRY = 1_000;

const moveClock = createSharedClock();
let node: DevNode | undefined;

process.on("message", (request: Request) => {
  handle(request).then(reply, (error: Error) =>
    reply({ kind: error instanceof RangeError ? "invalid" : "refused", sentence: error.message }),
  );
});

function reply(message: Reply): void {
  if (!process.connected) process.exit();
  process.send?.(message);
}

async function handle(request: Request): Promise<Reply> {
  if (request.kind === "start") node = await start(request);
  if (node === undefined) throw new Error("the node has not started");
  const { service, ...details } = node;
  if (request.kind === "advance") {
    const nowMs = Date.now();
    const byMs = "byMs" in request ? request.byMs : request.toMs - nowMs;
    if (byMs < 0) throw new RangeError(`the clock cannot go back from ${new Date(nowMs).toISOString()}`);
    if (nowMs + byMs > TIME_MS_MAX) throw new RangeError("the clock cannot pass the year 9000");
    moveClock(byMs);
    service.skipTime(byMs);
  }
  const { time, sessionsOpened } = await finishBackgroundWork(service);
  return { kind: "state", ...details, timeMs: time, sessionsOpened };
}

async function start(request: Extract<Request, { readonly kind: "start" }>): Promise<DevNode> {
  const values = "args" in request.settings ? parseArguments(request.settings.args) : request.settings;
  if (request.timeMs !== undefined) moveClock(request.timeMs - Date.now());
  const started = await new Promise<DevNode>((resolve, reject) => {
    runDevNode(values, CONSOLE, resolve).catch(reject);
  });
  // Clients keep their sessions across a reset. If a new session got the same ID, one client's write could be answered
  // with the result of another's. So open as many sessions as before, and let them expire.
  for (let left = request.sessionsOpened; left > 0; left -= SESSIONS_PER_ENTRY) {
    const count = Math.min(left, SESSIONS_PER_ENTRY);
    await write(started.service, new Array<Command>(count).fill({ operation: { kind: "openSession" } }));
    started.service.skipTime(LIMITS.windowMs + 1);
  }
  return started;
}

function parseArguments(args: readonly string[]): DevValues {
  const line = parseCommandLine(["dev", ...args], {});
  if (line.kind !== "run") throw new Error(`--${line.kind} does not start a node`);
  return line.parsed.values;
}

/** The state machine learns the time from log entries, and each entry does a limited amount of the work that is due. */
async function finishBackgroundWork(service: LocalService): Promise<Totals> {
  for (;;) {
    await write(service, [{ operation: { kind: "read", key: "clock" } }]);
    if ((await service.telemetry.measures()).backlog.length === 0) return service.totals;
  }
}

async function write(service: LocalService, commands: readonly Command[]): Promise<void> {
  const result = await service.writeNow(commands);
  if (result.kind === "failed") throw new Error(result.detail);
}
