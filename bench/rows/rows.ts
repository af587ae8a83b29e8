/** Measurements of Raftally alone: failover, start, memory, disk, and scaling. */

import type { Contender } from "../types.ts";
import { MORE_CALLERS, SLOW_WORLD } from "./connections.ts";
import { ENDURANCE } from "./endurance.ts";
import { FAILOVER } from "./failover.ts";
import { FIVE } from "./five.ts";
import { manyKeys, manyKeysAlone } from "./many-keys.ts";
import { START_UP, START_UP_ALONE } from "./start-up.ts";

/** They run after the other systems, in this order. */
export const ROW_CONTENDERS: readonly Contender[] = [
  FIVE,
  MORE_CALLERS,
  SLOW_WORLD,
  FAILOVER,
  START_UP,
  START_UP_ALONE,
  manyKeys(),
  manyKeysAlone(),
  ENDURANCE,
];
