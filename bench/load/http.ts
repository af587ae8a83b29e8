/**
 * Load over HTTP. Two generators can do the same work:
 *
 * - wrk, if it is installed. It needs 9.8 µs of CPU for a request, and the sockets of this process 12.5 µs.
 * - Bare sockets of this process, if wrk is missing, and for two workloads. A client session belongs to one caller, and
 *   a script of wrk does not know its caller. And the latency of one caller includes the generator, so Raftally and
 *   etcd need the same.
 */

import type { HttpGenerator, Timing } from "../types.ts";
import { closedLoop, type LoadResult } from "./closed-loop.ts";
import { HttpCaller } from "./http-caller.ts";
import { type HttpWork, portOf } from "./http-work.ts";
import { wrkLoad } from "./wrk.ts";

/**
 * Generates the load, warm-up first.
 * @param directory where the generator may write
 * @param generator overrides that of `timing`
 * @throws {Error} if a connection broke or an answer was not 200
 */
export async function httpLoad(
  work: HttpWork,
  timing: Timing,
  directory: string,
  generator: HttpGenerator = timing.generator,
): Promise<LoadResult> {
  if (generator === "wrk" && work.numbered?.kind !== "session") return await wrkLoad(work, timing, directory);
  const connections = Array.from({ length: work.connections }, (_, at) => ({
    port: portOf(work.urls[at % work.urls.length] ?? ""),
    caller: new HttpCaller(work, at),
  }));
  return await closedLoop(connections, timing);
}
