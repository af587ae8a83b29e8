/** The targets of the main rows, and those that compare Raftally with other systems. The others are in `rows/`. */

import { NOISE } from "./report/compare.ts";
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

/** The rate of a main row must be at least `least` times that of another series. */
function mainRate(id: string, times: string, least: number, aim: number): Bar {
  return { figure: rate(`raftally-main/${id}`), is: "at least", times: rate(times), least, aim };
}

/** A figure must be at most a third of the baseline's. The aim is a tenth. */
function cutToThird(series: string, figure: FigureName): Bar {
  const times = { series: baselineName(series), figure };
  return { figure: { series, figure }, is: "at most", times, least: 1 / 3, aim: 1 / 10 };
}

/** A figure must be no worse than the baseline's, within the noise. */
function noWorse(series: string, figure: FigureName): Bar {
  const compared = { figure: { series, figure }, times: { series: baselineName(series), figure } };
  return figure === "rate"
    ? { ...compared, is: "at least", least: 1 - NOISE }
    : { ...compared, is: "at most", least: 1 + NOISE };
}

/** The ratios to the baseline are meant for `--baseline d00d9b88`. */
export const MAIN_TARGETS: readonly Target[] = [
  {
    id: "apply",
    about: "apply thread's CPU per increment: plain; limit and TTL; idempotency key",
    bars: ["plain", "limit-ttl", "keyed"].map((kind) => cutToThird(`raftally-apply/${kind}`, "applyCost")),
  },
  {
    id: "incr-pipelined",
    about: "INCR of 100,000 random keys, pipelined by 16",
    bars: [mainRate("incr-pipelined", "redis-main/incr-pipelined", 0.4, 1)],
  },
  {
    id: "incr",
    about: "INCR of 100,000 random keys, one at a time",
    bars: [mainRate("incr", "redis-main/incr", 0.4, 0.7)],
  },
  {
    id: "incr-follower",
    about: "the same at a follower",
    bars: [mainRate("incr-follower", "raftally-main/incr", 0.75, 0.9)],
  },
  {
    id: "scripts",
    about: "a limiter script, one at a time: 100,000 random keys; one key",
    bars: ["random-keys", "hot-key"].map((id) => ({
      figure: rate(`raftally-scripts/${id}`),
      is: "at least",
      times: rate("raftally-scripts/incr"),
      least: 0.5,
      aim: 1,
    })),
  },
  {
    id: "limit-ttl",
    about: "HTTP with a limit and a TTL",
    bars: [mainRate("limit-ttl", "raftally-main/plain", 0.85, 0.95)],
  },
  {
    id: "period-keyed",
    about: "HTTP with a period and an idempotency key",
    bars: [mainRate("period-keyed", "raftally-main/plain", 0.85, 0.95)],
  },
  { id: "once", about: "HTTP with `once`, 64 connections", bars: [cutToThird("raftally-main/once", "p99")] },
  { id: "hot-key-kept", about: "HTTP on one hot key", bars: [noWorse("raftally-main/hot-key", "rate")] },
  { id: "restart", about: "restart after SIGKILL", bars: [noWorse("raftally-main/restart", "ready")] },
  {
    id: "memory-kept",
    about: "memory under load: after the plain increments; after all HTTP workloads",
    bars: [noWorse("raftally-main/plain", "memoryLoaded"), noWorse("raftally-main/once", "memoryLoaded")],
  },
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
