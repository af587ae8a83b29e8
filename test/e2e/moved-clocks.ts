/**
 * A preload for a node. It moves the wall clock by `TEST_CLOCK_OFFSET` ms. It also adds the ms in the file `TEST_WAITED_FILE` to the
 * monotonic clock from which a leader derives the log time, as if the test had waited that long.
 */

import { readFileSync } from "node:fs";
import { isMainThread } from "node:worker_threads";
import { LogTime } from "../../src/node/decide/log-time.ts";
import { createSharedClock } from "../../src/threads/index.ts";

if (isMainThread) createSharedClock()(Number(process.env["TEST_CLOCK_OFFSET"]));

const { elapsed } = LogTime.prototype;
LogTime.prototype.elapsed = function (this: LogTime, term, nowMs): number {
  return elapsed.call(
    this,
    term,
    nowMs + Number(readFileSync(process.env["TEST_WAITED_FILE"] ?? "", "utf8")),
  );
};
