/**
 * Serves `/metrics` for Prometheus. Request durations are measured here, and everything else comes from the node's
 * telemetry. To keep cardinality low, no label holds a key, path or caller, apart from the optional counter export, the
 * names of policies and webhooks, the few tokens that send the most idempotency keys, and the address with the most connections.
 */

import { assert, Buckets, ERRORS, isTokenExpiryReported, sumCounts } from "../../base/index.ts";
import { accessOf, type IdempotencyKeyCounts } from "../../node/access/index.ts";
import type { ConnectionUse, Overload } from "../../node/connections/index.ts";
import { type LimitActivity, type NodeService, parseWebhooks, threadUse } from "../../node/service/index.ts";
import type { ApiContext, ApiHandler, Route } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { BACKUP_SETTING, describeLog, parseSchedule } from "../streams/backup.ts";
import { sumConnections } from "./connection-metrics.ts";
import { INLINE_RULE, LimitCounts, sumChecks } from "./limit-counts.ts";
import {
  type HistogramSeries,
  HTTP_REQUESTS,
  type HttpUse,
  NODE_DURATIONS,
  type RedisUse,
} from "./node-metrics.ts";
import { preload } from "./preload.ts";
import type { MetricsRegistry } from "./registry.ts";

const PREFIX = "raftally_";
const EXPORTED_MAX = 1_000;
/** Replaces the names of policies for a caller who may not see them all. */
const HIDDEN_POLICY = "(hidden)";

interface MetricsOptions {
  /** Whether to export the values of the first 1,000 counters in key order, as `raftally_counter{key=…}`. */
  readonly exportCounters?: boolean | undefined;
  /** Called once, with the number of omitted counters, when a scrape first finds more counters than can be exported. */
  readonly onLeftOut?: ((counters: number) => void) | undefined;
  readonly droppedLogLines?: () => number | Promise<number>;
  /** Returns when the TLS certificate expires, in Unix ms. */
  readonly certificateEndsMs?: () => number | undefined;
  readonly memoryLimitBytes?: number | undefined;
  readonly overloads?: readonly Overload[];
  readonly connections?: () => readonly ConnectionUse[];
  /** Fetches the request counts and resource use of the other front-end threads. */
  readonly others?: () => Promise<readonly HttpUse[]>;
  /** Delegates the scrape to another thread, so that per-thread metrics always describe the same thread. */
  readonly elsewhere?: ((withCounters: boolean) => Promise<string>) | undefined;
}

export class Metrics {
  readonly limits: LimitCounts = new LimitCounts();
  readonly #service: NodeService;
  #registry: Promise<MetricsRegistry> | undefined;
  readonly #http = new HttpTimes();
  readonly #exportCounters: boolean;
  readonly #droppedLogLines: () => number | Promise<number>;
  readonly #others: NonNullable<MetricsOptions["others"]>;
  readonly #elsewhere: MetricsOptions["elsewhere"];
  readonly #certificateEndsMs: () => number | undefined;
  readonly #memoryLimitBytes: number | undefined;
  readonly #overloads: readonly Overload[] | undefined;
  readonly #connections: MetricsOptions["connections"];
  #onLeftOut: MetricsOptions["onLeftOut"];
  #redis: (() => RedisUse) | undefined;
  #bulk: { readonly size: number } | undefined;
  #keyCounts: IdempotencyKeyCounts | undefined;

  constructor(
    service: NodeService,
    {
      exportCounters = false,
      onLeftOut,
      droppedLogLines = () => 0,
      certificateEndsMs = () => undefined,
      memoryLimitBytes,
      overloads,
      connections,
      others = () => Promise.resolve([]),
      elsewhere,
    }: MetricsOptions = {},
  ) {
    this.#service = service;
    this.#exportCounters = exportCounters;
    this.#onLeftOut = onLeftOut;
    this.#droppedLogLines = droppedLogLines;
    this.#certificateEndsMs = certificateEndsMs;
    this.#memoryLimitBytes = memoryLimitBytes;
    this.#overloads = overloads;
    this.#connections = connections;
    this.#others = others;
    this.#elsewhere = elsewhere;
  }

  time(route: Pick<Route, "method" | "path">, handler: ApiHandler): ApiHandler {
    return this.#http.time(route, handler);
  }

  routeTimes(route: Pick<Route, "method" | "path">): RouteTimes {
    return this.#http.open(route);
  }

  timeOthers(handler: ApiHandler): ApiHandler {
    return this.#http.time({ method: "any", path: "none" }, handler);
  }

  /** Adds the counts of this thread's Redis port to the metrics. */
  alsoUse(redis: () => RedisUse): void {
    this.#redis = redis;
  }

  /** Adds this thread's counts of idempotency keys to the metrics. */
  includeKeyCounts(counts: IdempotencyKeyCounts): void {
    this.#keyCounts = counts;
  }

  includeBulkQueue(queue: { readonly size: number }): void {
    this.#bulk = queue;
  }

  use(): HttpUse {
    const redis = this.#redis?.();
    const use = {
      thread: threadUse(),
      requests: [...this.#http.series()],
      recentKeys: this.#keyCounts?.recent(),
      bulkWaiting: this.#bulk?.size,
      shed: this.#overloads && {
        refused: this.#overloads.reduce((sum, { refused }) => sum + refused, 0),
        isShedding: this.#overloads.some(({ isShedding }) => isShedding),
      },
      limits: this.limits.activity(),
      connections: this.#connections?.(),
    };
    return redis === undefined ? use : { ...use, redis };
  }

  /** The limit checks of each of the node's front-end threads. */
  async limitActivity(): Promise<readonly LimitActivity[]> {
    return [...(await this.#others()).map(({ limits }) => limits), this.limits.activity()];
  }

  /**
   * Renders all metrics in the Prometheus text format 0.0.4.
   * @param withCounters - whether the caller may read every counter. If not, counter values, addresses and the names of
   * tokens and policies are not exported.
   */
  async text(withCounters: boolean): Promise<string> {
    if (this.#elsewhere !== undefined) return await this.#elsewhere(withCounters);
    this.#registry ??= newRegistry().catch((error: unknown) => {
      // Forget the failed import, so that the next scrape tries again.
      this.#registry = undefined;
      throw error;
    });
    const registry = await this.#registry;
    const counters = this.#exportCounters && withCounters ? await this.#countersText() : "";
    const droppedLogLines = await this.#droppedLogLines();
    const http = [...(await this.#others()), this.use()];
    const measures = await this.#service.telemetry.measures();
    const certificateEndsMs = this.#certificateEndsMs();
    const label = (policy: string): string =>
      withCounters || policy === INLINE_RULE ? policy : HIDDEN_POLICY;
    const policies = http.flatMap(({ limits }) => limits.policies);
    const settings = await this.#readSettings();
    const text = await registry.text({
      ...{ ...measures, droppedLogLines, certificateEndsMs, http },
      memoryLimitBytes: this.#memoryLimitBytes,
      ports: sumConnections(
        http.flatMap(({ connections }) => connections ?? []),
        withCounters,
      ),
      recentKeys: sumCounts(withCounters ? http.flatMap(({ recentKeys }) => recentKeys ?? []) : []),
      limitChecks: sumChecks(policies.map(({ policy, total }) => [label(policy), total])),
      backupSchedule: parseSchedule(settings.get(BACKUP_SETTING)),
      backupLog: describeLog(settings.get(BACKUP_SETTING), measures),
      webhooks: this.#service.cluster.view.isLeader ? parseWebhooks(settings) : [],
      tokenExpiriesMs: [...accessOf(settings).tokens.values()].flatMap(({ createdMs, expiresMs }) =>
        expiresMs !== undefined && isTokenExpiryReported(createdMs, expiresMs, Date.now()) ? expiresMs : [],
      ),
    });
    return text + counters;
  }

  /** The read is stale, so that a scrape needs no leader. */
  async #readSettings(): Promise<ReadonlyMap<string, string>> {
    const read = await this.#service.read({ kind: "settings" }, "stale");
    return read.kind === "answer" && read.answer.kind === "settings" ? read.answer.settings : new Map();
  }

  /**
   * Renders the counter values by hand, because the Prometheus client library uses doubles and would round 64-bit
   * integers.
   */
  async #countersText(): Promise<string> {
    const query = { kind: "list", prefix: "", after: undefined, limit: EXPORTED_MAX } as const;
    const result = await this.#service.read(query, "stale");
    const name = `${PREFIX}counter`;
    const lines = [
      `\n# HELP ${name} The value of a counter. Only the first ${EXPORTED_MAX} counters in key order are exported.`,
    ];
    lines.push(`# TYPE ${name} gauge`);
    if (result.kind === "answer") {
      assert(result.answer.kind === "list", "metrics: a list query returns a list");
      const { rows, more } = result.answer;
      for (const { key, value } of rows) lines.push(`${name}{key="${escapeLabel(key)}"} ${value}`);
      // The number of counters is read after the list, and may have dropped in between. `Math.max` keeps `leftOut` at 1
      // or more if the list was truncated.
      const { counters } = await this.#service.status();
      const leftOut = more ? Math.max(1, counters - rows.length) : 0;
      lines.push(`\n# HELP ${name}s_left_out Counters that raftally_counter leaves out.`);
      lines.push(`# TYPE ${name}s_left_out gauge`, `${name}s_left_out ${leftOut}`);
      if (more) this.#onLeftOut?.(leftOut);
      if (more) this.#onLeftOut = undefined;
    }
    return `${lines.join("\n")}\n`;
  }
}

async function newRegistry(): Promise<MetricsRegistry> {
  await preload("@prometheus-io/client", import.meta.url);
  const { MetricsRegistry } = await import("./registry.ts");
  return new MetricsRegistry(PREFIX, [...NODE_DURATIONS, HTTP_REQUESTS]);
}

function escapeLabel(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll('"', '\\"');
}

/* Request durations are grouped by route, method and status class, and never by path, key or caller. */

/** The upper bounds of the duration buckets, in seconds. */
const BOUNDS = [0.000_25, 0.000_5, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];

/** The request durations of one route. `classes` is indexed by the first digit of the HTTP status. */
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

  open({ method, path }: { readonly method: string; readonly path: string }): RouteTimes {
    const known = this.#routes.find(({ labels }) => labels.route === path && labels.method === method);
    if (known !== undefined) return known;
    const times = new RouteTimes({ route: path, method });
    this.#routes.push(times);
    return times;
  }

  /** Wraps a handler to measure the time until its response is ready. A stream is timed until it starts. */
  time(route: { readonly method: string; readonly path: string }, handler: ApiHandler): ApiHandler {
    const times = this.open(route);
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
