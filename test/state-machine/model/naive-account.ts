/** The interface that the algorithms of the naive limiter share. */

import type { Changed, Expiry, Verdict } from "../../../src/state-machine/index.ts";
import type { Counter, Id, LabelledCheck } from "./naive-events.ts";

export type Edit = (counter: Counter) => Counter;

export interface LimiterCounters {
  get(key: string): Counter | undefined;
  /** @param edit - gets the counter with its new value and revision. */
  put(key: string, value: bigint, expiry: number | undefined, edit?: Edit): Changed;
  /** Gives a hold another expiry, which takes no revision. */
  moveHold(key: string, id: string, at: number): void;
  /** Forgets the IDs of the counter's events, which takes no revision. */
  dropEvents(key: string): void;
  /** Notes the labels of a check that the counter has counted. */
  addCheck(key: string, check: LabelledCheck): void;
  remove(key: string): void;
  revision(): number;
}

/** The usage of one limit. Changes return a new account, and only `save` changes the model. */
export interface Account {
  readonly kind: "a fixed window" | "a sliding window" | "a bucket" | "a period" | "slots";
  readonly name: string;
  readonly capacity: bigint;
  readonly windowMs: number | undefined;
  readonly resetAt: number | undefined;
  /** The value of the counter, if the account is one. */
  readonly value?: bigint;
  readonly held?: bigint;
  /** When a fixed window ends if the call is counted. */
  readonly windowEnd?: number | undefined;
  /** Whether the counter of a fixed window has no TTL. */
  readonly isEndless?: boolean;
  readonly denominator: bigint;
  /** The numerator of the usage at a time from now on, if nothing more is counted. */
  usedAt(time: number): bigint;
  /** By how much grants let the usage exceed the capacity at a time from now on. */
  extraAt?(time: number): bigint;
  /** Whether an amount fits an allowance that the period had at the call's timestamp, or later. */
  fitsLate?(amount: bigint): boolean;
  /** Returns whether a notice is due for a refused call, which would have added `cost` to the usage. Stores it, except in a dry run. */
  reportRefusal?(cost: bigint, isDryRun: boolean): boolean;
  /** The policy and the subject, if the policy has had grants. */
  readonly payer?: string | undefined;
  readonly slot?: Verdict["slot"] | undefined;
  /** Takes or renews a slot. One that lasts until now is freed. */
  occupy?(id: string | undefined, cost: bigint, until: number): Account;
  /** The usage in other counters that a refund can take too. */
  readonly usedElsewhere?: bigint;
  readonly isResetFragment?: boolean;
  charge(cost: bigint, usedElsewhere?: bigint): Account;
  /** Like `charge`, but a bucket can go into debt. */
  owe?(cost: bigint): Account;
  clear(): Account;
  /** The counter with other amounts: as it was earlier, or as it will be after `edit`. */
  showing?(amounts: Readonly<Record<"value" | "held", bigint>>, edit?: Edit, isUsage?: boolean): Account;
  save(): Changed[];
}

/** A hold that has expired or whose period is closed leaves the ID free, but is still part of the value. */
export interface OpenId extends Id {
  readonly name: string;
  readonly state: "free" | "held" | "recorded";
  readonly at: number;
}

export function holdExpiry(hold: Expiry, now: number): number {
  return "at" in hold ? hold.at : now + hold.afterMs;
}

export function least(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}

export function most(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}
