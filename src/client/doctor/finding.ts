/** The type of the findings of `raftally doctor`, and the disk checks that apply to both nodes and data directories. */

import { ELECTION_TIMEOUT_MS, formatBytes } from "../../base/index.ts";
import type { Section } from "./sections.ts";

/** `fault`: something is broken or unsafe. `warning`: something will soon be a problem. `note`: nothing is wrong. */
type Severity = "fault" | "warning" | "note";

export interface Finding {
  /** A stable identifier for scripts. */
  readonly code: string;
  readonly severity: Severity;
  /** The node, directory or cluster that the finding concerns. */
  readonly about: string;
  /** What is wrong, in whole sentences. */
  readonly what: string;
  /** What to do, in whole sentences. */
  readonly todo: string;
  /** A command line that belongs to `todo`. It is printed on one line, so that it can be copied. */
  readonly command?: string;
  /** The heading of the manual's section that explains the problem. */
  readonly section: Section;
}

/** Joins names for a sentence: "n1", "n1 and n2", "n1, n2 and n3". */
export function listed(names: readonly string[]): string {
  if (names.length <= 1) return names.join("");
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** The disk of a node. Only a running node reports `reserveBytes` and `level`. */
export interface DiskReport {
  readonly freeBytes: number;
  readonly totalBytes: number;
  readonly reserveBytes?: number;
  /** The value of the metric `raftally_disk_level`. */
  readonly level?: number;
}

/** A disk is nearly full if the free fraction of its space is below this value. */
const FREE_SHARE_MIN = 0.05;
/** A disk is also nearly full with less free space than this, unless that is over `SMALL_DISK_SHARE` of its size. */
const FREE_BYTES_MIN = 1024 ** 3;
const SMALL_DISK_SHARE = 0.2;
/** A disk is also nearly full if its free space is less than this many times the reserve. */
const RESERVE_MARGIN = 1.25;

/**
 * Reports a disk that is below its reserve or nearly full. Over 50 GiB of free space are enough, even if that is less than
 * `FREE_SHARE_MIN` of the disk.
 */
export function diskSpaceFinding(about: string, disk: DiskReport): readonly Finding[] {
  const { freeBytes, totalBytes, reserveBytes = 0, level = 0 } = disk;
  const scarceBytes = Math.min(FREE_BYTES_MIN, totalBytes * SMALL_DISK_SHARE);
  const wantedBytes = Math.max(
    scarceBytes,
    Math.min(totalBytes * FREE_SHARE_MIN, 50 * FREE_BYTES_MIN),
    reserveBytes * RESERVE_MARGIN,
  );
  if (totalBytes <= 0 || (level === 0 && freeBytes >= wantedBytes)) return [];
  const left = `${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} are free.`;
  const reserve = reserveBytes > 0 ? `the reserve of ${formatBytes(reserveBytes)}` : "the reserve";
  const effect =
    level > 1 ? "The node stores no more writes." : `Below ${reserve}, writes that add data are refused.`;
  const state = ["nearly full", "below its reserve"][level] ?? "full";
  return [
    {
      ...(level > 0 ? { code: "disk-below-reserve" } : { code: "disk-nearly-full" }),
      severity: level > 0 || freeBytes < scarceBytes / 4 ? "fault" : "warning",
      about,
      what: `The disk of ${about} is ${state}: ${left} ${effect}`,
      todo: "Free some space, delete counters, or stop the node and move its data directory to a larger disk.",
      section: "Full disks",
    },
  ];
}

/** The used and the free pages of state.db. */
export interface StatePages {
  readonly usedBytes: number;
  readonly freeBytes: number;
}

/** Fewer free pages than this are not worth a restart. */
const FREE_PAGE_BYTES_MIN = 8_388_608;

/** Reports a state.db of which at least half is free. */
export function freePagesFinding(about: string, { usedBytes, freeBytes }: StatePages): readonly Finding[] {
  if (freeBytes < Math.max(usedBytes, FREE_PAGE_BYTES_MIN)) return [];
  return [
    {
      code: "state-mostly-free",
      severity: "note",
      about,
      what: `The state.db of ${about} takes ${formatBytes(usedBytes + freeBytes)}, of which ${formatBytes(freeBytes)} are free. New data will reuse that space.`,
      todo:
        "If you need the disk space for something else, run raftally shrink --data DIR while the node is stopped. " +
        "Stop only one node at a time.",
      section: "Shrink the data directory",
    },
  ];
}

/** A median fsync latency above this many ms slows down every write noticeably. */
const SYNC_P50_MS_MAX = 25;
/**
 * A disk is reported as slow if its 99th percentile fsync latency exceeds this many ms, because such delays come close
 * to an election timeout.
 */
const SYNC_P99_MS_MAX = 150;

export interface Syncs {
  readonly p50: number;
  readonly p99: number;
  readonly count: number;
}

/**
 * Reports a disk whose fsync latency is too high.
 * @param how - describes the source of the measurement, such as "measured just now".
 */
export function syncFinding(about: string, { p50, p99, count }: Syncs, how: string): readonly Finding[] {
  if (count === 0 || (p50 <= SYNC_P50_MS_MAX && (p99 <= SYNC_P99_MS_MAX || count < 20))) return [];
  return [
    {
      code: "slow-fsync",
      severity: "warning",
      about,
      what:
        `The disk of ${about} is slow to sync: half of ${count} syncs took ${p50.toFixed(0)} ms or more, ` +
        `and 1% took ${p99.toFixed(0)} ms or more (${how}). Every write waits for the syncs of a majority.`,
      todo:
        "Check what else writes to this disk, or move the data directory to a dedicated SSD. " +
        timeoutAdvice(p99),
      section: "Run the doctor",
    },
  ];
}

/** Raft tolerates an fsync that takes up to this many election timeouts (src/raft/state.ts). */
const SYNC_TIMEOUTS = 3;
const STEP_MS = 100;

/** Recommends an election timeout for a slow disk. @param syncMs - the disk's 99th percentile fsync latency. */
export function timeoutAdvice(syncMs: number): string {
  const neededMs = Math.ceil(syncMs / SYNC_TIMEOUTS / STEP_MS) * STEP_MS;
  if (neededMs <= ELECTION_TIMEOUT_MS)
    return `The default --election-timeout of ${ELECTION_TIMEOUT_MS}ms is long enough for these syncs.`;
  return `If it stays this slow, start every node with --election-timeout ${neededMs}ms or more, or elections will fail.`;
}
