/**
 * The name of a backup says when it began, and its modification time when it had passed its test. The next due time counts from
 * the latter, because a large backup takes longer than the alert's grace period.
 */

import { statSync, utimesSync } from "node:fs";
import type { StoredBackup } from "../../store/index.ts";

/** Returns the current time. */
export function markSaved(path: string): number {
  const now = Date.now();
  try {
    utimesSync(path, now / 1_000, now / 1_000);
  } catch {
    // Some network file systems refuse this. The file then has the time at which its download ended.
  }
  return now;
}

export function readSavedAt({ path, createdAt }: StoredBackup): number {
  const modifiedAt = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? createdAt;
  return Math.floor(Math.min(modifiedAt, Date.now()));
}
