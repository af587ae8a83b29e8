/** The Prometheus metrics of a node: the name, help text and source of each. */

import type { KeysByToken } from "../access/index.ts";
import { addHistograms, type Histogram } from "../base/index.ts";
import {
  COUNTS,
  type CountMetric,
  type CountName,
  type NodeMeasures,
  type NodeStatus,
  type ThreadUse,
} from "../service/index.ts";

/** The data for one scrape. It is collected once, and all metrics read from it. */
export interface Scrape extends NodeMeasures {
  readonly droppedLogLines: number;
  /** When the next backup is due, in Unix ms; undefined if no backup schedule has been reported. */
  readonly backupDueMs: number | undefined;
  /** When the TLS certificate expires, in Unix ms. */
  readonly certificateEndsMs: number | undefined;
  /** One element for each thread that serves HTTP. */
  readonly http: readonly HttpUse[];
  /** The new idempotency keys of all threads, largest count first. Empty if the caller may not see token names. */
  readonly recentKeys: KeysByToken;
}

/** The request counts and resource use of one front-end thread. */
export interface HttpUse {
  readonly recentKeys?: KeysByToken | undefined;
  readonly thread: ThreadUse;
  readonly requests: readonly HistogramSeries[];
  readonly redis?: RedisUse;
}

/** The connection and command counts of the Redis port. */
export interface RedisUse {
  readonly connections: number;
  readonly commands: ReadonlyMap<string, number>;
}

/** The value of a metric: a single number, or one number for each set of labels. */
type GaugeReading = number | readonly { readonly labels: Labels; readonly value: number }[];
type Labels = Readonly<Record<string, string>>;

export interface NodeMetric {
  /** The name without the prefix `raftally_`. Names of counters end with `_total`. */
  readonly name: string;
  readonly type: "gauge" | "counter";
  readonly help: string;
  readonly labels?: readonly string[];
  readonly read: (scrape: Scrape) => GaugeReading;
}

function gauge(name: string, help: string, read: NodeMetric["read"], labels?: readonly string[]): NodeMetric {
  return { name, type: "gauge", help, read, ...(labels === undefined ? {} : { labels }) };
}

function counter(
  name: string,
  help: string,
  read: NodeMetric["read"],
  labels?: readonly string[],
): NodeMetric {
  return { name: `${name}_total`, type: "counter", help, read, ...(labels === undefined ? {} : { labels }) };
}

function bit(value: boolean): number {
  return value ? 1 : 0;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** These metrics have the same names and meanings as in etcd, apart from etcd's prefixes. */
const AS_IN_ETCD: readonly NodeMetric[] = [
  gauge("has_leader", "Whether this node knows a leader.", ({ status }) => bit(status.leader !== undefined)),
  gauge("is_leader", "Whether this node leads.", ({ status }) => bit(status.role === "leader")),
  gauge("is_learner", "Whether this node is a learner.", ({ status }) => bit(status.role === "learner")),
  counter(
    "proposals_committed",
    "The index of the last entry that this node knows to be committed.",
    ({ status }) => status.commit,
  ),
  counter(
    "proposals_applied",
    "The index of the last entry that this node has applied.",
    ({ status }) => status.applied,
  ),
  gauge(
    "proposals_pending",
    "Entries of this leader that are not committed yet.",
    ({ proposalsPending }) => proposalsPending,
  ),
];

const RAFT: readonly NodeMetric[] = [
  gauge("raft_term", "The term that this node is in.", ({ status }) => status.term),
  gauge(
    "raft_commit_index",
    "The last entry that this node knows to be committed.",
    ({ status }) => status.commit,
  ),
  gauge(
    "raft_applied_index",
    "The last entry that is in this node's counters.",
    ({ status }) => status.applied,
  ),
  gauge("raft_last_index", "The last entry of this node's log.", ({ status }) => status.last),
  gauge(
    "raft_first_index",
    "The first entry that is still in this node's log.",
    ({ status }) => status.first,
  ),
  gauge(
    "raft_snapshot_index",
    "The entry that this node's latest snapshot was taken at; 0 if there is none.",
    ({ status }) => status.snapshot,
  ),
  gauge(
    "raft_follower_lag_entries",
    "Entries of the log that a follower or learner is not known to hold. On the leader only.",
    followerLag,
    ["peer"],
  ),
  gauge("voters", "Voters of the configuration that is in force.", ({ status }) => allVoters(status).length),
  gauge(
    "voters_reachable",
    "Voters that this node has a link to, itself included if it is one.",
    votersReachable,
  ),
  gauge(
    "learners",
    "Learners of the configuration that is in force.",
    ({ status }) => status.configuration.learners.length,
  ),
  gauge("peer_reachable", "Whether this node has a link to a peer.", peerReachable, ["peer"]),
  gauge(
    "peer_round_trip_seconds",
    "The last round trip to a peer; absent while there is no link.",
    peerRoundTrip,
    ["peer"],
  ),
  gauge(
    "clock_ahead_seconds",
    "How far this node's clock is ahead of the time by which counters end; absent while that is unknown.",
    ({ status: { clockAheadMs } }) =>
      clockAheadMs === undefined ? [] : [{ labels: {}, value: clockAheadMs / 1_000 }],
  ),
];

/** The maximum number of tokens whose idempotency keys are exported. */
const TOKENS_MAX = 10;

const COUNTERS: readonly NodeMetric[] = [
  gauge("counters", "Counters that exist.", ({ status }) => status.counters),
  gauge("revision", "The number of the last change of a counter.", ({ status }) => status.revision),
  gauge("idempotency_keys", "Idempotency keys that are remembered.", ({ status }) => status.rememberedKeys),
  gauge(
    "idempotency_window_seconds",
    "How long an idempotency key is remembered at least.",
    ({ status }) => status.idempotencyWindowMs / 1_000,
  ),
  gauge(
    "idempotency_keys_recent",
    `New idempotency keys that clients sent to this node in the last ten minutes, for the ${TOKENS_MAX} tokens with the most. An empty name stands for anonymous clients. Only for callers who may read every counter.`,
    ({ recentKeys }) =>
      [...recentKeys].slice(0, TOKENS_MAX).map(([token, value]) => ({ labels: { token }, value })),
    ["token"],
  ),
];

/**
 * Metrics of disk and network traffic. Divide them by the leader's `changes_acknowledged` metric to get the cost per
 * change.
 */
const TRAFFIC: readonly NodeMetric[] = [
  counter(
    "wal_writes",
    "Writes of the log to this node's disk, each made durable once; what comes close together shares one.",
    ({ traffic }) => traffic.log.appends,
  ),
  counter(
    "wal_entries",
    "Entries in those writes, also those that were replaced later.",
    ({ traffic }) => traffic.log.entries,
  ),
  counter("wal_written_bytes", "Bytes in those writes.", ({ traffic }) => traffic.log.bytes),
  counter(
    "peer_sent_bytes",
    "Bytes that left over the link to a peer; snapshots go another way.",
    ({ traffic }) => [...traffic.peers].map(([peer, value]) => ({ labels: { peer }, value })),
    ["peer"],
  ),
];

/** The load of the main thread and the HTTP threads. The busiest of them limits the node's throughput. */
const THREADS: readonly NodeMetric[] = [
  counter(
    "event_loop_active_seconds",
    "Time that the thread of Raft has worked or waited for a core, but not for events, since the process started.",
    ({ thread }) => thread.activeSeconds,
  ),
  counter(
    "event_loop_cpu_seconds",
    "CPU that the thread of Raft has used.",
    ({ thread }) => thread.cpuSeconds ?? [],
  ),
  counter("http_thread_active_seconds", "The same time of the threads that serve HTTP.", ({ http }) =>
    sum(http.map(({ thread }) => thread.activeSeconds)),
  ),
  counter("http_thread_cpu_seconds", "CPU that the threads that serve HTTP have used.", ({ http }) =>
    http.every(({ thread }) => thread.cpuSeconds !== undefined)
      ? sum(http.map(({ thread }) => thread.cpuSeconds ?? 0))
      : [],
  ),
];

const REDIS: readonly NodeMetric[] = [
  gauge("redis_connections", "Open connections of Redis clients.", ({ http }) =>
    sum(http.map(({ redis }) => redis?.connections ?? 0)),
  ),
  counter(
    "redis_commands",
    "Commands of Redis clients, by name.",
    ({ http }) => {
      const counts = new Map<string, number>();
      for (const [command, count] of http.flatMap(({ redis }) => [...(redis?.commands ?? [])]))
        counts.set(command, (counts.get(command) ?? 0) + count);
      return [...counts].map(([command, value]) => ({ labels: { command }, value }));
    },
    ["command"],
  ),
  counter(
    "redis_refusals",
    "Unsupported Redis commands, failed scripts, non-integer values and refused SELECTs.",
    ({ status: { redisRefusals = [] } }) =>
      redisRefusals.map(({ kind, command, count }) => ({ labels: { kind, command }, value: count })),
    ["kind", "command"],
  ),
];

const HEALTH: readonly NodeMetric[] = [
  gauge(
    "build_info",
    "1, with what runs here.",
    ({ status }) => [
      { labels: { version: status.version, node: status.id, cluster: status.clusterId }, value: 1 },
    ],
    ["version", "node", "cluster"],
  ),
  gauge(
    "uptime_seconds",
    "Time since this node began to take part.",
    ({ status }) => status.uptimeMs / 1_000,
  ),
  gauge("ready", "Whether every check of /readyz passes.", ({ checks }) => bit(checks.every(({ ok }) => ok))),
  gauge(
    "check_ok",
    "Whether one check of /readyz passes.",
    ({ checks }) => checks.map(({ name, ok }) => ({ labels: { check: name }, value: bit(ok) })),
    ["check"],
  ),
  gauge("state_alarm", "Whether the digests of replicas differ, as far as this node knows.", ({ status }) =>
    bit(status.alarm !== undefined),
  ),
  counter(
    "log_lines_dropped",
    "Log lines that were dropped because their reader was too slow.",
    ({ droppedLogLines }) => droppedLogLines,
  ),
  gauge(
    "backup_due_timestamp_seconds",
    "When the next backup of `raftally backup` with `--every` is due at the latest, in seconds since 1970; absent without it.",
    ({ backupDueMs }) => (backupDueMs === undefined ? [] : [{ labels: {}, value: backupDueMs / 1_000 }]),
  ),
  gauge(
    "certificate_expiry_timestamp_seconds",
    "When the certificate for https ends, in seconds since 1970; absent without --tls-cert.",
    ({ certificateEndsMs }) =>
      certificateEndsMs === undefined ? [] : [{ labels: {}, value: certificateEndsMs / 1_000 }],
  ),
  gauge("disk_used_bytes", "Log, state and snapshots of this node on disk.", ({ diskBytes }) => diskBytes),
  gauge(
    "disk_free_bytes",
    "Room on the file system of the data directory.",
    ({ diskSpace }) => diskSpace?.freeBytes ?? [],
  ),
  gauge(
    "disk_size_bytes",
    "Size of the file system of the data directory.",
    ({ diskSpace }) => diskSpace?.totalBytes ?? [],
  ),
];

/**
 * Builds the metrics that the table {@link COUNTS} declares. Rows with the same metric name become one metric, with one
 * series per `outcome` label.
 */
function countMetrics(): readonly NodeMetric[] {
  const rows = (Object.keys(COUNTS) as CountName[]).flatMap((count) => {
    const metric: CountMetric | undefined = COUNTS[count];
    return metric === undefined ? [] : [{ ...metric, count }];
  });
  return [...new Map(rows.map((row) => [row.name, row])).values()].map(({ name, help, outcome, count }) => {
    if (outcome === undefined) return counter(name, help, ({ counts }) => counts[count]);
    const series = rows.filter((row) => row.name === name);
    const read: NodeMetric["read"] = ({ counts }) =>
      series.map((row) => ({ labels: { outcome: row.outcome ?? "" }, value: counts[row.count] }));
    return counter(name, help, read, ["outcome"]);
  });
}

export const NODE_METRICS: readonly NodeMetric[] = [
  ...countMetrics(),
  ...AS_IN_ETCD,
  ...RAFT,
  ...COUNTERS,
  ...TRAFFIC,
  ...THREADS,
  ...REDIS,
  ...HEALTH,
];

export interface HistogramMetric {
  readonly name: string;
  readonly help: string;
  readonly labels: readonly string[];
  readonly read: (scrape: Scrape) => Iterable<HistogramSeries>;
}

export interface HistogramSeries {
  readonly labels: Labels;
  readonly histogram: Histogram;
}

function duration(name: string, help: string, of: keyof NodeMeasures["durations"]): HistogramMetric {
  const read: HistogramMetric["read"] = ({ durations }) => [{ labels: {}, histogram: durations[of] }];
  return { name: `${name}_seconds`, help, labels: [], read };
}

export const HTTP_REQUESTS: HistogramMetric = {
  name: "http_request_duration_seconds",
  help: "From a request's handler to its answer, by route; of a stream, to its beginning.",
  labels: ["route", "method", "status"],
  read: ({ http }) => mergeSeries(http.flatMap(({ requests }) => requests)),
};

/** Adds up the series that have the same labels. */
function mergeSeries(all: readonly HistogramSeries[]): Iterable<HistogramSeries> {
  const sums = new Map<string, HistogramSeries>();
  for (const one of all) {
    const name = JSON.stringify(one.labels);
    const before = sums.get(name);
    const histogram = before === undefined ? one.histogram : addHistograms(before.histogram, one.histogram);
    sums.set(name, { labels: one.labels, histogram });
  }
  return sums.values();
}

export const NODE_DURATIONS: readonly HistogramMetric[] = [
  duration("wal_fsync_duration", "From handing a batch to the log until it is on this node's disk.", "fsync"),
  duration(
    "apply_duration",
    "From handing committed entries to the counters until they are in them.",
    "apply",
  ),
  duration("commit_duration", "From proposing an entry on this leader until a majority has it.", "commit"),
  duration("election_duration", "From missing a leader until this node knows one again.", "election"),
  duration(
    "event_loop_delay",
    "How much later than asked the thread of Raft gets to a timer, looked at every 2 ms.",
    "loopDelay",
  ),
];

function followerLag({ status }: Scrape): GaugeReading {
  return status.peers.flatMap(({ id, match }) =>
    match === undefined ? [] : [{ labels: { peer: id }, value: Math.max(0, status.last - match) }],
  );
}

function allVoters({ configuration }: NodeStatus): readonly string[] {
  return [...new Set([...configuration.voters, ...configuration.outgoing])];
}

function votersReachable({ status }: Scrape): number {
  const reachable = new Set<string>(status.peers.filter((peer) => peer.reachable).map(({ id }) => id));
  reachable.add(status.id);
  return allVoters(status).filter((id) => reachable.has(id)).length;
}

function peerReachable({ status }: Scrape): GaugeReading {
  return status.peers.map(({ id, reachable }) => ({ labels: { peer: id }, value: bit(reachable) }));
}

function peerRoundTrip({ status }: Scrape): GaugeReading {
  return status.peers.flatMap(({ id, roundTripMs }) =>
    roundTripMs === undefined ? [] : [{ labels: { peer: id }, value: roundTripMs / 1_000 }],
  );
}
