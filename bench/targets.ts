/** The targets of the main rows, and those that compare Raftally with other systems. The others are in `rows/`. */

import { type Bar, baselineName, type FigureName, type FigureRef, type Target } from "./types.ts";

function rate(series: string): FigureRef {
  return { series, figure: "rate" };
}

/** The rate of one of Raftally's series must be at least `least` times that of another. */
function faster(series: string, times: string, least: number, aim?: number): Bar {
  return {
    figure: rate(`raftally/${series}`),
    is: "at least",
    times: rate(times),
    least,
    ...(aim === undefined ? {} : { aim }),
  };
}

function reaches(series: string, least: number, aim: number): Bar {
  return { figure: rate(`raftally/${series}`), is: "at least", least, aim };
}

/** The latency of one caller alone must be at most `least` times that of etcd. */
function sooner(figure: FigureName, least: number, aim: number): Bar {
  return {
    figure: { series: "raftally/alone", figure },
    is: "at most",
    times: { series: "etcd/put-alone", figure },
    least,
    aim,
  };
}

/** The rate of a series must be at least `least` times that of another. */
export function keeps(series: string, times: string, least: number, aim: number): Bar {
  return { figure: rate(series), is: "at least", times: rate(times), least, aim };
}

/** A figure must be at most `least` times the baseline's. */
function cuts(series: string, figure: FigureName, least: number, aim: number): Bar {
  return {
    figure: { series, figure },
    is: "at most",
    times: { series: baselineName(series), figure },
    least,
    aim,
  };
}

/** The ratios to the baseline are meant for `--baseline 39982b0e`. */
export const MAIN_TARGETS: readonly Target[] = [
  {
    id: "incr",
    about: "INCR of 100,000 random keys, one at a time, beside Redis with WAITAOF",
    bars: [keeps("raftally-main/incr", "redis-durable/incr", 1, 1.4)],
  },
  {
    id: "incr-pipelined",
    about: "the same, pipelined by 16",
    bars: [keeps("raftally-main/incr-pipelined", "redis-durable/incr-pipelined", 0.8, 1.2)],
  },
  {
    id: "incr-alone",
    about: "median latency of one client's INCR",
    bars: [cuts("raftally-main/incr-alone", "p50", 0.75, 0.5)],
  },
  {
    id: "incr-follower",
    about: "INCR at a follower, beside the leader",
    bars: [keeps("raftally-main/incr-follower", "raftally-main/incr", 0.75, 0.9)],
  },
  {
    id: "limit",
    about: "/v1/limit beside a plain increment: fixed window; sliding window; bucket; period",
    bars: ["fixed", "sliding", "bucket", "period"].map((id) =>
      keeps(`limiter/${id}`, "limiter/plain", 0.75, 0.95),
    ),
  },
  {
    id: "blocked",
    about: "checks of blocked subjects, beside allowed checks",
    bars: [keeps("limiter/blocked", "limiter/few", 1.5, 3)],
  },
  {
    id: "limit-ttl",
    about: "HTTP with a limit and a TTL",
    bars: [keeps("raftally-main/limit-ttl", "raftally-main/plain", 0.85, 0.95)],
  },
  {
    id: "billing",
    about: "HTTP with a period and an idempotency key; with an event",
    bars: [
      keeps("raftally-main/period-keyed", "raftally-main/plain", 0.7, 0.9),
      keeps("limiter/event", "limiter/plain", 0.7, 0.9),
    ],
  },
  {
    id: "scripts",
    about: "a limiter script beside INCR, one at a time: 100,000 random keys; one key",
    bars: ["random-keys", "hot-key"].map((id) =>
      keeps(`raftally-scripts/${id}`, "raftally-scripts/incr", 0.45, 0.7),
    ),
  },
  { id: "restart", about: "restart after SIGKILL", bars: [cuts("raftally-main/restart", "ready", 0.7, 0.4)] },
];

export const PEER_TARGETS: readonly Target[] = [
  {
    id: "hot-key",
    about: "single increments over HTTP, one hot key, 64 connections, to the leader",
    bars: [
      faster("hot-key", "etcd/put", 3.5, 5),
      faster("hot-key", "postgres/hot-row", 15),
      faster("hot-key", "bare/http", 0.45, 0.65),
    ],
  },
  {
    id: "keys-1000",
    about: "the same over 1,000 keys",
    bars: [faster("keys-1000", "etcd/put-1000", 3, 4.5), faster("keys-1000", "postgres/rows-1000", 1.4, 2)],
  },
  {
    id: "sessions",
    about: "the same in client sessions",
    // Both use the same generator, because wrk cannot use sessions (load/http.ts).
    bars: [faster("sessions", "raftally/hot-key-sockets", 0.8, 0.95)],
  },
  {
    id: "read-leader",
    about: "linearizable reads over HTTP, leader",
    bars: [faster("read-leader", "etcd/read", 4, 6), faster("read-leader", "bare/http", 0.5, 0.7)],
  },
  {
    id: "read-spread",
    about: "linearizable reads, 64 connections spread over the three nodes",
    bars: [faster("read-spread", "raftally/read-leader", 1, 1.3)],
  },
  {
    id: "batch",
    about: "increments through /v1/batch (1,000 each, 100 keys)",
    bars: [reaches("batch", 1_500_000, 3_000_000)],
  },
  {
    id: "combining",
    about: "increments through the TypeScript client's combining mode",
    bars: [reaches("combining", 1_500_000, 4_000_000)],
  },
  {
    id: "alone",
    about: "latency of one client alone, p50 and p99",
    bars: [sooner("p50", 0.7, 0.5), sooner("p99", 1, 0.7)],
  },
];
