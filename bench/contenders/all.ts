/** All contenders, in the order of a round. */

import {
  durableRedisApplication,
  postgresApplication,
  raftallyApplication,
  redisApplication,
} from "../application/rows.ts";
import { applyCost } from "../apply/apply-cost.ts";
import { limiterRows } from "../rows/limiter.ts";
import { beyondCache, mainRows, scriptRows } from "../rows/main.ts";
import { ROW_CONTENDERS } from "../rows/rows.ts";
import { scanRows } from "../rows/scans.ts";
import { seriesName } from "../selection.ts";
import type { Contender } from "../types.ts";
import { etcd } from "./etcd.ts";
import { postgres } from "./postgres.ts";
import { raftally } from "./raftally.ts";
import { redis, redisAlone, redisDurable, redisMain } from "./redis.ts";

const MAIN_KEYS = 100_000;
/** Few enough that the warm-up gives nearly each subject its counter. */
const APPLICATION_SUBJECTS = 10_000;
/** Redis runs first, so that its INCR rows are measured right before those of Raftally. */
const MAIN: readonly Contender[] = [
  redisMain(MAIN_KEYS),
  redisDurable(MAIN_KEYS),
  mainRows(MAIN_KEYS),
  applyCost(MAIN_KEYS),
  limiterRows(MAIN_KEYS),
  scriptRows(MAIN_KEYS),
];

/** The series that `--main` selects. */
export const MAIN_SERIES: readonly string[] = MAIN.flatMap((one) =>
  one.workloads.filter(({ fullOnly }) => fullOnly !== true).map((workload) => seriesName(one, workload)),
);

export const CONTENDERS: readonly Contender[] = [
  ...MAIN,
  redisApplication(APPLICATION_SUBJECTS),
  durableRedisApplication(APPLICATION_SUBJECTS),
  raftallyApplication(APPLICATION_SUBJECTS),
  postgresApplication(APPLICATION_SUBJECTS),
  raftally,
  etcd,
  postgres,
  redis,
  redisAlone,
  ...ROW_CONTENDERS,
  beyondCache("raftally-1m", 1_000_000, 16),
  beyondCache("raftally-10m", 10_000_000),
  scanRows("scans-1m", 1_000_000),
  scanRows("scans-10m", 10_000_000),
];
