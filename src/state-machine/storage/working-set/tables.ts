import { COUNTERS } from "../counter-rows/counter-rows.ts";
import { EVENTS } from "../counter-rows/event-rows.ts";
import { EXPIRIES } from "../counter-rows/expiry-rows.ts";
import { IDS } from "../counter-rows/id-rows.ts";
import { LABEL_SUMS } from "../counter-rows/label-sum-rows.ts";
import { SMALL_VALUES } from "../counter-rows/small-rows.ts";
import { SUMS } from "../counter-rows/sum-rows.ts";
import { CHAINS } from "../event-log/chains.ts";
import { DEAD_CHAINS } from "../event-log/dead-chains.ts";
import { RUNS, SEGMENTS } from "../event-log/id-index.ts";
import { EVENT_LOG } from "../event-log/log-rows.ts";
import { SUBTOTALS } from "../event-log/subtotals.ts";
import { PERIODS } from "../period-rows/period-rows.ts";
import { PLANS } from "../rules/plan-rows.ts";
import { RULES } from "../rules/rule-rows.ts";
import type { Table } from "../tables/table.ts";
import { LIMIT_STATES } from "./limit-state-rows.ts";
import { OUTCOMES } from "./outcome-rows.ts";
import { SESSIONS } from "./session-rows.ts";
import { SETTINGS } from "./setting-rows.ts";

/** The tables of the state machine, in the order in which they are created and written. */
export const TABLES: readonly Table[] = [
  COUNTERS,
  EXPIRIES,
  IDS,
  OUTCOMES,
  SESSIONS,
  SETTINGS,
  RULES,
  LIMIT_STATES,
  EVENTS,
  SUMS,
  SMALL_VALUES,
  PERIODS,
  EVENT_LOG,
  CHAINS,
  DEAD_CHAINS,
  SEGMENTS,
  RUNS,
  SUBTOTALS,
  PLANS,
  LABEL_SUMS,
];
