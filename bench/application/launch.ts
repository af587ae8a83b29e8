/** Starts a new application process for each workload, and collects its figures. */

import { join } from "node:path";
import { freePorts } from "../../chaos/index.ts";
import { Child, listens, output } from "../child.ts";
import type { LoadResult } from "../load/closed-loop.ts";
import { httpLoad } from "../load/http.ts";
import { KEY_MARK } from "../load/http-work.ts";
import type { Figures, Timing } from "../types.ts";
import type { Callers, Job } from "./job.ts";

/** V8 optimizes a function only after thousands of calls, and one caller needs seconds to make them. */
const WARMUP_SECONDS_MIN = 10;

export type Servers = Pick<Job, "backend" | "serverPids">;
export type ApplicationResult = Omit<LoadResult, "rate">;

function withLongWarmup(timing: Timing): Timing {
  return timing.quick
    ? timing
    : { ...timing, warmupSeconds: Math.max(timing.warmupSeconds, WARMUP_SECONDS_MIN) };
}

function commandLine(servers: Servers, load: Job["load"], timing: Timing): readonly string[] {
  const { warmupSeconds, seconds } = withLongWarmup(timing);
  const job: Job = { ...servers, load, warmupSeconds, seconds };
  return [join(import.meta.dirname, "main.ts"), JSON.stringify(job)];
}

export async function measureCallers(
  servers: Servers,
  load: Callers,
  timing: Timing,
): Promise<ApplicationResult> {
  return JSON.parse(
    await output(process.execPath, commandLine(servers, load, timing), { signal: timing.signal }),
  );
}

/** The rate and the latencies are those that the HTTP load generator sees. It may write to `directory`. */
export async function measureExpress(
  servers: Servers,
  { callers, subjects }: Callers,
  timing: Timing,
  directory: string,
): Promise<ApplicationResult> {
  const [expressPort = 0] = await freePorts(1);
  const url = `http://127.0.0.1:${expressPort}`;
  const child = new Child(process.execPath, commandLine(servers, { expressPort }, timing), {
    env: { NODE_ENV: "production" },
  });
  try {
    await child.until("listening", () => listens(expressPort), timing.signal);
    const paths = [`/hello/${KEY_MARK}`];
    const work = {
      urls: [url],
      connections: callers,
      method: "GET",
      paths,
      keys: subjects,
      weight: 1,
    } as const;
    const { rate, ...done } = await httpLoad(work, withLongWarmup(timing), directory);
    const costs = (await (await fetch(`${url}/figures`, { signal: timing.signal })).json()) as Figures;
    return { ...done, figures: { ...costs, ...done.figures, rate } };
  } finally {
    await child.stop();
  }
}
