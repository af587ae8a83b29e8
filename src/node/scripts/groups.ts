/** Chooses the jobs of the next round, and groups those that share a key. */

import { SCRIPT_KEY_BYTES_MAX, SCRIPT_KEYS_MAX } from "../../service/index.ts";

export interface Keyed {
  readonly keys: ReadonlySet<string>;
  readonly request: string;
}

export interface Group<Job> {
  readonly keys: Set<string>;
  /** The total size of `keys`, in bytes. */
  bytes: number;
  readonly jobs: Job[];
}

/** A round takes no further job once it has this many keys, or this many bytes of requests. */
const ROUND_KEYS_MAX = 4_000;
const ROUND_BYTES_MAX = 4_194_304;

export function keyBytes(keys: Iterable<string>): number {
  let bytes = 0;
  for (const key of keys) bytes += Buffer.byteLength(key);
  return bytes;
}

/**
 * Splits the waiting jobs into the groups of a round and the jobs that keep waiting. A job that has to wait reserves its
 * keys, so that later jobs cannot starve it.
 * @param busy - the keys of earlier rounds whose effects are not committed yet.
 */
export function formGroups<Job extends Keyed>(
  waiting: readonly Job[],
  busy: ReadonlySet<string>,
): { readonly groups: readonly Group<Job>[]; readonly rest: Job[] } {
  const groups = new Set<Group<Job>>();
  const owners = new Map<string, Group<Job>>();
  const reserved = new Set<string>();
  const rest: Job[] = [];
  let requestBytes = 0;
  for (const job of waiting) {
    const keys = [...job.keys];
    const isFull = owners.size >= ROUND_KEYS_MAX || requestBytes >= ROUND_BYTES_MAX;
    const isBlocked = isFull || keys.some((key) => busy.has(key) || reserved.has(key));
    if (!isBlocked && join(job, groups, owners)) requestBytes += job.request.length;
    else {
      rest.push(job);
      if (!isFull) for (const key of keys) reserved.add(key);
    }
  }
  return { groups: [...groups], rest };
}

/** Adds a job, and merges the groups that it shares keys with. Returns false if the merged group would be too large. */
function join<Job extends Keyed>(
  job: Job,
  groups: Set<Group<Job>>,
  owners: Map<string, Group<Job>>,
): boolean {
  const fresh = [...job.keys].filter((key) => !owners.has(key));
  const shared = [...new Set([...job.keys].flatMap((key) => owners.get(key) ?? []))];
  const count = shared.reduce((sum, { keys }) => sum + keys.size, fresh.length);
  const bytes = shared.reduce((sum, group) => sum + group.bytes, keyBytes(fresh));
  if (count > SCRIPT_KEYS_MAX || bytes > SCRIPT_KEY_BYTES_MAX) return false;
  const [group = { keys: new Set<string>(), bytes: 0, jobs: [] }, ...others] = shared;
  for (const other of others) {
    groups.delete(other);
    fresh.push(...other.keys);
    group.jobs.push(...other.jobs);
  }
  for (const key of fresh) {
    group.keys.add(key);
    owners.set(key, group);
  }
  group.bytes = bytes;
  group.jobs.push(job);
  groups.add(group);
  return true;
}
