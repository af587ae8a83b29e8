/** The application process. Its argument is a {@link Job} as JSON. A failed call fails the workload. */

import { setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../load/histogram.ts";
import type { Figures } from "../types.ts";
import type { Callers, Job } from "./job.ts";
import { type Library, openLibrary } from "./libraries.ts";
import { Meter } from "./meter.ts";

const job: Job = JSON.parse(process.argv[2] ?? "");
const { backend, load } = job;
const library = await openLibrary(backend);
const meter = new Meter();

/** Prints the result as JSON after the last call has completed, and exits. */
async function runCallers({ callers, subjects, thinkMsMax }: Callers): Promise<void> {
  const latencies = new Histogram();
  let isEnding = false;
  const call = async (own: Library): Promise<void> => {
    if (thinkMsMax > 0) await sleep(Math.random() * thinkMsMax);
    const beganMs = performance.now();
    await own.call(String(Math.floor(Math.random() * subjects)));
    meter.calls += 1;
    if (meter.isMeasuring) latencies.record(performance.now() - beganMs);
  };
  // Connecting must not use up a short warm-up.
  const hasOwnConnections = "isDurable" in backend && backend.isDurable;
  const libraries = await Promise.all(
    Array.from({ length: callers }, () => (hasOwnConnections ? openLibrary(backend) : library)),
  );
  await call(library);
  const running = libraries.map(async (own) => {
    while (!isEnding) await call(own);
  });
  const figures = { ...(await meter.measure(job)), ...latencies.figures() };
  isEnding = true;
  await Promise.all(running);
  const result = { figures, acknowledged: meter.calls, underway: 0 };
  process.stdout.write(JSON.stringify(result), () => process.exit());
}

/** The warm-up begins with the first served request. */
async function serveExpress(port: number): Promise<void> {
  const { default: express } = await import("express");
  let figures: Promise<Figures> | undefined;
  express()
    .get("/hello/:subject", library.middleware, (_, response) => {
      figures ??= meter.measure(job);
      meter.calls += 1;
      response.send("Hello\n");
    })
    .get("/figures", async (_, response) => response.json((await figures) ?? {}))
    .listen(port, "127.0.0.1");
}

await ("expressPort" in load ? serveExpress(load.expressPort) : runCallers(load));
