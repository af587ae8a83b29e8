/** All contenders, in the order of a round. */

import {
  durableRedisApplication,
  postgresApplication,
  raftallyApplication,
  redisApplication,
} from "../application/rows.ts";
import { limiterRows } from "../rows/limiter.ts";
import { mainRows } from "../rows/main.ts";
import { ROW_CONTENDERS } from "../rows/rows.ts";
import { seriesName } from "../selection.ts";
import type { Contender } from "../types.ts";
import { etcd } from "./etcd.ts";
import { raftally } from "./raftally.ts";
import { redisDurable, redisMain } from "./redis.ts";

const MAIN_KEYS = 100_000;
/** Few enough that the warm-up gives nearly each subject its counter. */
const APPLICATION_SUBJECTS = 10_000;
/** Redis runs first, so that its INCR rows are measured right before those of Raftally. */
const MAIN: readonly Contender[] = [
  redisMain(MAIN_KEYS),
  redisDurable(MAIN_KEYS),
  mainRows(MAIN_KEYS),
  limiterRows(MAIN_KEYS),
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
  ...ROW_CONTENDERS,
];
