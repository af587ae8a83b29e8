/** Decides when a scan must stop. SQLite cannot restart its WAL while a scan reads, so the WAL grows with each flush. */

import { statfsSync, statSync } from "node:fs";
import { diskBytes } from "../disk.ts";
import type { ScanQuery } from "../types.ts";

/** A scan that ends within this time holds back few flushes, and need not watch the disk. */
export const SHORT_SCAN_MS = 2_000;
const DISK_POLL_MS = 100;
/** The WAL may take this share of the disk space that is spare when the scan stops being short. */
const SPARE_SPACE_SHARE = 0.25;
const WAL_GROWTH_BYTES_MAX = 4_294_967_296;
/** The default reserve is this plus twice the database (see disk-guard.ts). */
const BASE_RESERVE_BYTES = 67_108_864;

const SLOW = "The query could not read everything that matches within the time limit";
const GROWN =
  "The query was stopped, because the writes during it took too much of this node's free disk space. Free some space, " +
  "or use a narrower prefix.";

export interface ScanEnvironment {
  nowMs(): number;
  walBytes(): number;
  /** The free disk space beyond the reserve. */
  spareBytes(): number;
}

/** @param reserveBytes - set if the operator has chosen the size of the reserve. */
export function realEnvironment(path: string, reserveBytes: number | undefined): ScanEnvironment {
  return {
    nowMs: () => performance.now(),
    walBytes: () => statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0,
    spareBytes() {
      const { freeBytes } = diskBytes(statfsSync(path));
      return Math.max(0, freeBytes - (reserveBytes ?? 2 * statSync(path).size + BASE_RESERVE_BYTES));
    },
  };
}

export function isCancelled({ cancelled }: ScanQuery): boolean {
  return cancelled !== undefined && Atomics.load(cancelled, 0) !== 0;
}

export interface ScanLimit {
  readonly ms: number;
  /** Whether `--scan-timeout` has set the limit. */
  readonly isConfigured: boolean;
}

/** Returns a function that gives the reason to stop a scan that begins now, once there is one. */
export function watchLimits(limit: ScanLimit, machine: ScanEnvironment): () => string | undefined {
  const startMs = machine.nowMs();
  let pollMs = startMs + SHORT_SCAN_MS;
  let walBytesMax: number | undefined;
  return () => {
    const nowMs = machine.nowMs();
    if (nowMs - startMs >= limit.ms)
      return limit.isConfigured ? `${SLOW}. Raise --scan-timeout, or use a narrower prefix.` : `${SLOW}.`;
    if (nowMs < pollMs) return undefined;
    pollMs = nowMs + DISK_POLL_MS;
    const walBytes = machine.walBytes();
    walBytesMax ??= walBytes + Math.min(WAL_GROWTH_BYTES_MAX, SPARE_SPACE_SHARE * machine.spareBytes());
    return walBytes > walBytesMax ? GROWN : undefined;
  };
}
