/** Chooses the jobs of the next round, and groups those that share a key. */

import type { CounterRow } from "../../state-machine/index.ts";
import { SCRIPT_KEY_BYTES_MAX, SCRIPT_KEYS_MAX } from "../service/index.ts";
import { keyBytes } from "./keys.ts";

/** A job either names the keys that the round must read, or brings its own counters and shares them with no other job. */
type Keyed = { readonly request: string } & (
  | { readonly keys: ReadonlySet<string> }
  | { readonly counters: readonly CounterRow[] }
);

export interface Group<Job> {
  /** Empty for a job that brings its own counters. */
  readonly keys: Set<string>;
  /** The total size of `keys`, in bytes. */
  bytes: number;
  readonly jobs: Job[];
}

/** A round takes no further job once it has this many keys, or this many bytes of requests. */
const ROUND_KEYS_MAX = 4_000;
const ROUND_BYTES_MAX = 4_194_304;

/**
 * Returns the groups of a round. The groups, and the jobs of each group, keep the order of `waiting`. A job that has to
 * wait for a key reserves all its keys, so that later jobs cannot starve it.
 * @param busy - the keys of earlier rounds whose effects are not committed yet.
 * @param mayShare - whether a job may be in the round that begins with `first`.
 */
export function formGroups<Job extends Keyed>(
  waiting: readonly Job[],
  busy: ReadonlySet<string>,
  mayShare: (first: Job, job: Job) => boolean,
): readonly Group<Job>[] {
  const owners = new Map<string, Group<Job>>();
  const reserved = new Set<string>();
  const chosen: Job[] = [];
  let requestBytes = 0;
  let ownCounters = 0;
  for (const job of waiting) {
    if (owners.size + ownCounters >= ROUND_KEYS_MAX || requestBytes >= ROUND_BYTES_MAX) break;
    if (!mayShare(chosen[0] ?? job, job)) continue;
    const keys = "keys" in job ? [...job.keys] : [];
    if (keys.some((key) => busy.has(key) || reserved.has(key)) || !join(keys, owners)) {
      for (const key of keys) reserved.add(key);
      continue;
    }
    chosen.push(job);
    requestBytes += job.request.length;
    if ("counters" in job) ownCounters += job.counters.length;
  }
  const groups = new Set<Group<Job>>();
  for (const job of chosen) {
    const [key] = "keys" in job ? job.keys : [];
    const group = (key === undefined ? undefined : owners.get(key)) ?? emptyGroup();
    group.jobs.push(job);
    groups.add(group);
  }
  return [...groups];
}

function emptyGroup<Job>(): Group<Job> {
  return { keys: new Set(), bytes: 0, jobs: [] };
}

/** Merges the groups that have one of a job's keys. Returns false if the merged group would be too large. */
function join<Job>(keys: readonly string[], owners: Map<string, Group<Job>>): boolean {
  const fresh = keys.filter((key) => !owners.has(key));
  const shared = [...new Set(keys.flatMap((key) => owners.get(key) ?? []))];
  const count = shared.reduce((sum, group) => sum + group.keys.size, fresh.length);
  const bytes = shared.reduce((sum, group) => sum + group.bytes, keyBytes(fresh));
  if (count > SCRIPT_KEYS_MAX || bytes > SCRIPT_KEY_BYTES_MAX) return false;
  const [group = emptyGroup<Job>(), ...others] = shared;
  for (const other of others) fresh.push(...other.keys);
  for (const key of fresh) {
    group.keys.add(key);
    owners.set(key, group);
  }
  group.bytes = bytes;
  return true;
}
