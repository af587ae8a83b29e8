/** The loads of a pair of nodes. In each *round*, every caller makes one call. */

import type { PolicySettings } from "../../src/client/index.ts";
import { AMPLE, LIST_EVENTS, WINDOW_SECONDS } from "../application/job.ts";

export interface Load {
  readonly callers: number;
  /** The time between the starts of two rounds. Two cores can serve both sides at this pace. */
  readonly roundMs: number;
  /** The operations in one call; 1 by default. */
  readonly weight?: number;
  readonly policy?: PolicySettings;
  /** Set if the load leaves the counters unchanged. */
  readonly isRead?: true;
  /** Set for the loads of metered-calls.ts. */
  readonly metered?: { readonly algorithm: "fixed" | "sliding"; readonly fails: boolean };
}

const MONTHLY = { max: AMPLE, per: "month" } as const;

const METERED = { callers: 64, roundMs: 100, policy: MONTHLY } as const;

export type LoadName =
  | ("limit" | "usage" | "reserve" | "lists" | "plain" | "read" | "incr")
  | ("settle" | "settle-sliding" | "cancel");

export const LOADS: Readonly<Record<LoadName, Load>> = {
  limit: { callers: 64, roundMs: 12, policy: { max: AMPLE, window: `${WINDOW_SECONDS}s` } },
  usage: { callers: 64, roundMs: 14, policy: MONTHLY },
  reserve: { callers: 64, roundMs: 32 },
  lists: { callers: 1, roundMs: 120, weight: LIST_EVENTS, policy: MONTHLY },
  plain: { callers: 32, roundMs: 12 },
  read: { callers: 32, roundMs: 12, isRead: true },
  incr: { callers: 32, roundMs: 12 },
  settle: { ...METERED, metered: { algorithm: "fixed", fails: false } },
  "settle-sliding": { ...METERED, metered: { algorithm: "sliding", fails: false } },
  cancel: { ...METERED, metered: { algorithm: "fixed", fails: true } },
};

/** The argument of the application process. The load's name is also that of its policy, and the prefix of its keys. */
export interface PairJob {
  readonly name: LoadName;
  /** The file URL of the packed client. */
  readonly clientModule: string;
  readonly url: string;
  readonly redisPort: number;
}
