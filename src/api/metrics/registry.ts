/**
 * Registers the metrics with the Prometheus client library. This module is imported on the first scrape, because
 * loading the library would slow down the start.
 */

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from "@prometheus-io/client";
import { defined, TIMER_MS_MAX } from "../../base/index.ts";
import {
  type HistogramMetric,
  type HistogramSeries,
  NODE_METRICS,
  type NodeMetric,
  type Scrape,
} from "./node-metrics.ts";

/**
 * These default metrics of the Prometheus client library are not exported, because
 * `raftally_http_thread_active_seconds_total` already gives the event loop utilization. The library has no option to
 * stop sampling them, so their sampling interval is set to the longest possible delay, `TIMER_MS_MAX`.
 */
const UNUSED_DEFAULTS = ["nodejs_eventloop_utilization_summary", "nodejs_eventloop_utilization_histogram"];

export class MetricsRegistry {
  readonly #registry = new Registry();
  readonly #prefix: string;
  #scrape: Scrape | undefined;

  /** @param prefix - is prepended to every metric name, except to the names of the library's default process metrics. */
  constructor(prefix: string, histograms: readonly HistogramMetric[]) {
    this.#prefix = prefix;
    for (const metric of NODE_METRICS) this.#register(metric);
    for (const histogram of histograms) {
      const series = (): Iterable<HistogramSeries> => histogram.read(this.#read());
      new SummedHistogram({ ...histogram, name: prefix + histogram.name, series }, this.#registry);
    }
    // The library's default metrics add overhead by monitoring the event loop and garbage collection. They are started
    // here, so that the overhead begins only with the first scrape.
    collectDefaultMetrics({ register: this.#registry, eventLoopUtilizationTimeout: TIMER_MS_MAX });
    for (const name of UNUSED_DEFAULTS) this.#registry.removeSingleMetric(name);
  }

  async text(scrape: Scrape): Promise<string> {
    this.#scrape = scrape;
    return await this.#registry.metrics();
  }

  #read(): Scrape {
    return defined(this.#scrape, "metrics: values are read only during a scrape");
  }

  #register({ name, type, help, labels = [], read }: NodeMetric): void {
    const about = { name: this.#prefix + name, help, labelNames: [...labels], registers: [this.#registry] };
    const values = (): readonly {
      readonly labels: Readonly<Record<string, string>>;
      readonly value: number;
    }[] => {
      const reading = read(this.#read());
      return typeof reading === "number" ? [{ labels: {}, value: reading }] : reading;
    };
    if (type === "gauge") {
      const metric = new Gauge({
        ...about,
        collect(): void {
          clear(metric, labels);
          for (const { labels: of, value } of values()) metric.set(of, value);
        },
      });
      return;
    }
    const metric = new Counter({
      ...about,
      collect(): void {
        clear(metric, labels);
        for (const { labels: of, value } of values()) metric.inc(of, value);
      },
    });
  }
}

/** Removes all values of a metric. For a metric without labels, `reset` alone would leave a misleading 0. */
function clear(metric: Gauge | Counter, labels: readonly string[]): void {
  metric.reset();
  if (labels.length === 0) metric.remove();
}

/** The object from which the Prometheus client library renders a histogram. */
interface Exported extends Pick<HistogramMetric, "name" | "help"> {
  readonly type: "histogram";
  readonly aggregator: "sum";
  readonly values: readonly {
    readonly metricName: string;
    readonly labels: Readonly<Record<string, string | number>>;
    readonly value: number;
  }[];
}

interface ExternalHistogram extends Pick<HistogramMetric, "name" | "help" | "labels"> {
  /** Called on each scrape. Series without observations are left out. */
  readonly series: () => Iterable<HistogramSeries>;
}

class SummedHistogram extends Histogram<string> {
  readonly #metric: ExternalHistogram;

  constructor(metric: ExternalHistogram, registry: Registry) {
    const { name, help, labels } = metric;
    super({ name, help, labelNames: [...labels], registers: [registry] });
    this.#metric = metric;
  }

  /** The library calls this method to render the histogram as text or JSON. */
  async getForPromString(): Promise<Exported> {
    const { name, help, series } = this.#metric;
    const values: Exported["values"][number][] = [];
    for (const { labels, histogram } of series()) {
      const { cumulative, count, sum } = histogram;
      for (const [le, value] of cumulative) {
        values.push({ metricName: `${name}_bucket`, labels: { ...labels, le }, value });
      }
      values.push({ metricName: `${name}_bucket`, labels: { ...labels, le: "+Inf" }, value: count });
      values.push({ metricName: `${name}_sum`, labels, value: sum });
      values.push({ metricName: `${name}_count`, labels, value: count });
    }
    return { name, help, type: "histogram", aggregator: "sum", values };
  }
}
