/** Measurements of Raftally alone: slow disks and networks, failover, and memory. */

import type { Contender } from "../types.ts";
import { SLOW_WORLD } from "./connections.ts";
import { ENDURANCE } from "./endurance.ts";
import { FAILOVER } from "./failover.ts";

/** They run after the other systems, in this order. */
export const ROW_CONTENDERS: readonly Contender[] = [SLOW_WORLD, FAILOVER, ENDURANCE];
