/**
 * `/metrics` for Prometheus, by prom-client. The node counts and measures itself; the durations of requests are measured
 * here. No label has a value for each key, path or caller.
 */

import { assert, Buckets, ERRORS } from "../base/index.ts";
import { type NodeService, threadUse } from "../service/index.ts";
import { backupDueMs } from "./backup.ts";
import type { ApiContext, ApiHandler, Route } from "./call.ts";
import {
  type HistogramSeries,
  HTTP_REQUESTS,
  type HttpUse,
  NODE_DURATIONS,
  type RedisUse,
} from "./metrics-node.ts";
import type { MetricsRegistry } from "./metrics-registry.ts";
import { ProblemError } from "./problem.ts";

const PREFIX = "raftally_";
/** Counters that are exported with `exportCounters`. */
const EXPORTED_MAX = 1_000;

interface MetricsOptions {
  /** Also the values of the first 1,000 counters, in order of key, as `raftally_counter{key=…}`. */
  readonly exportCounters?: boolean | undefined;
  /** Hears how many counters there are beyond those, when that is found for the first time. */
  readonly onLeftOut?: ((counters: number) => void) | undefined;
  readonly droppedLogLines?: () => number | Promise<number>;
  /** When the certificate for https ends, ms since 1970. */
  readonly certificateEndsMs?: () => number | undefined;
  /** What the other threads that serve HTTP have counted. */
  readonly others?: () => Promise<readonly HttpUse[]>;
  /** Has another thread write the text, so that what is told of a thread is always told of the same one. */
  readonly elsewhere?: ((withCounters: boolean) => Promise<string>) | undefined;
}

export class Metrics {
  readonly #service: NodeService;
  #registry: Promise<MetricsRegistry> | undefined;
  readonly #http = new HttpTimes();
  readonly #exportCounters: boolean;
  readonly #droppedLogLines: () => number | Promise<number>;
  readonly #others: NonNullable<MetricsOptions["others"]>;
  readonly #elsewhere: MetricsOptions["elsewhere"];
  readonly #certificateEndsMs: () => number | undefined;
  #onLeftOut: MetricsOptions["onLeftOut"];
  #redis: (() => RedisUse) | undefined;

  constructor(
    service: NodeService,
    {
      exportCounters = false,
      onLeftOut,
      droppedLogLines = () => 0,
      certificateEndsMs = () => undefined,
      others = () => Promise.resolve([]),
      elsewhere,
    }: MetricsOptions = {},
  ) {
    this.#service = service;
    this.#exportCounters = exportCounters;
    this.#onLeftOut = onLeftOut;
    this.#droppedLogLines = droppedLogLines;
    this.#certificateEndsMs = certificateEndsMs;
    this.#others = others;
    this.#elsewhere = elsewhere;
  }

  /** A route's handler, timed. */
  time(route: Pick<Route, "method" | "path">, handler: ApiHandler): ApiHandler {
    return this.#http.time(route, handler);
  }

  /** The handler of whatever fits no route, timed. */
  timeOthers(handler: ApiHandler): ApiHandler {
    return this.#http.time({ method: "any", path: "none" }, handler);
  }

  /** This thread serves Redis clients too. */
  alsoUse(redis: () => RedisUse): void {
    this.#redis = redis;
  }

  /** What this thread has counted and used. */
  use(): HttpUse {
    const redis = this.#redis?.();
    const use = { thread: threadUse(), requests: [...this.#http.series()] };
    return redis === undefined ? use : { ...use, redis };
  }

  /**
   * Prometheus' text format 0.0.4.
   * @param withCounters whether the reader may see every counter, if they are exported.
   */
  async text(withCounters: boolean): Promise<string> {
    if (this.#elsewhere !== undefined) return await this.#elsewhere(withCounters);
    this.#registry ??= newRegistry().catch((error: unknown) => {
      // The next scrape tries again.
      this.#registry = undefined;
      throw error;
    });
    const registry = await this.#registry;
    const counters = this.#exportCounters && withCounters ? await this.#countersText() : "";
    const droppedLogLines = await this.#droppedLogLines();
    const http = [...(await this.#others()), this.use()];
    const measures = await this.#service.telemetry.measures();
    const certificateEndsMs = this.#certificateEndsMs();
    const text = await registry.text({
      ...{ ...measures, droppedLogLines, certificateEndsMs, http },
      backupDueMs: await backupDueMs(this.#service),
    });
    return text + counters;
  }

  /** Exact, unlike prom-client's numbers. */
  async #countersText(): Promise<string> {
    const query = { kind: "list", prefix: "", after: undefined, limit: EXPORTED_MAX } as const;
    const result = await this.#service.read(query, "stale");
    const name = `${PREFIX}counter`;
    const lines = [`\n# HELP ${name} The value of a counter, of the first ${EXPORTED_MAX} in order of key.`];
    lines.push(`# TYPE ${name} gauge`);
    if (result.kind === "answer") {
      assert(result.answer.kind === "list", "metrics: a list is answered by a list");
      const { rows, more } = result.answer;
      for (const { key, value } of rows) lines.push(`${name}{key="${escapeLabel(key)}"} ${value}`);
      // Counted at another moment than they were listed.
      const { counters } = await this.#service.status();
      const leftOut = more ? Math.max(1, counters - rows.length) : 0;
      lines.push(`\n# HELP ${name}s_left_out Counters beyond those whose values are given.`);
      lines.push(`# TYPE ${name}s_left_out gauge`, `${name}s_left_out ${leftOut}`);
      if (more) this.#onLeftOut?.(leftOut);
      if (more) this.#onLeftOut = undefined;
    }
    return `${lines.join("\n")}\n`;
  }
}

async function newRegistry(): Promise<MetricsRegistry> {
  const { MetricsRegistry } = await import("./metrics-registry.ts");
  return new MetricsRegistry(PREFIX, [...NODE_DURATIONS, HTTP_REQUESTS]);
}

/** As the text format wants the values of labels. */
function escapeLabel(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll('"', '\\"');
}

/* How long requests take: by route, method and class of status; never by path, key or caller. */

/** Upper bounds in seconds. */
const BOUNDS = [0.000_25, 0.000_5, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];

/** One route's requests: a class of status at the place of its first digit. */
class RouteTimes {
  readonly labels: { readonly route: string; readonly method: string };
  readonly classes: (Buckets | undefined)[] = [];

  constructor(labels: { readonly route: string; readonly method: string }) {
    this.labels = labels;
  }

  observe(status: number, beganMs: number): void {
    const digit = (status / 100) | 0;
    let buckets = this.classes[digit];
    if (buckets === undefined) {
      buckets = new Buckets(BOUNDS);
      this.classes[digit] = buckets;
    }
    buckets.observe((performance.now() - beganMs) / 1_000);
  }
}

class HttpTimes {
  readonly #routes: RouteTimes[] = [];

  /** The same handler, timed until its answer is ready to leave: of a stream, until it begins. */
  time(
    { method, path }: { readonly method: string; readonly path: string },
    handler: ApiHandler,
  ): ApiHandler {
    const times = new RouteTimes({ route: path, method });
    this.#routes.push(times);
    const failed = (error: unknown, beganMs: number): never => {
      times.observe(error instanceof ProblemError ? ERRORS[error.code].status : 500, beganMs);
      throw error;
    };
    return function timed(context: ApiContext): Response | Promise<Response> {
      const beganMs = performance.now();
      try {
        const result = handler(context);
        if (!(result instanceof Promise)) {
          times.observe(result.status, beganMs);
          return result;
        }
        return result.then(
          (response) => {
            times.observe(response.status, beganMs);
            return response;
          },
          (error: unknown) => failed(error, beganMs),
        );
      } catch (error) {
        return failed(error, beganMs);
      }
    };
  }

  *series(): Iterable<HistogramSeries> {
    for (const { labels, classes } of this.#routes) {
      for (const [digit, buckets] of classes.entries()) {
        if (buckets === undefined) continue;
        yield { labels: { ...labels, status: `${digit}xx` }, histogram: buckets.read() };
      }
    }
  }
}
