/**
 * A preload for a node. It moves the wall clock by `TEST_CLOCK_OFFSET` ms. It also adds the ms in the file `TEST_WAITED_FILE` to the
 * monotonic clock from which a leader derives the log time, as if the test had waited that long. `TEST_EXECUTABLE` is the node's executable.
 */

import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { isMainThread } from "node:worker_threads";
import type * as logTime from "../../src/node/decide/log-time.ts";
import type * as threads from "../../src/threads/index.ts";

// The node may run a release, which has its own copy of these modules.
const sources = new URL("../src/", pathToFileURL(process.env["TEST_EXECUTABLE"] ?? ""));
const { LogTime }: typeof logTime = await import(`${sources}node/decide/log-time.ts`);
const { createSharedClock }: typeof threads = await import(`${sources}threads/index.ts`);

if (isMainThread) createSharedClock()(Number(process.env["TEST_CLOCK_OFFSET"]));

const { elapsed } = LogTime.prototype;
LogTime.prototype.elapsed = function (this: logTime.LogTime, term, nowMs): number {
  return elapsed.call(
    this,
    term,
    nowMs + Number(readFileSync(process.env["TEST_WAITED_FILE"] ?? "", "utf8")),
  );
};
