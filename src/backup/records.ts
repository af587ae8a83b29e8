/** Records saved backups in the cluster. */

import { printable } from "../base/index.ts";
import { BadResponse, type NodeClient, NoResponse } from "../client/index.ts";
import type { BackupManifest } from "../store/index.ts";
import type { Download } from "./download.ts";
import type { Output } from "./output.ts";

const RECORD_TIMEOUT_MS = 3_000;

/** The HTTP statuses for a missing operator's token. They would cause a warning on every backup. */
const CANNOT_RECORD: readonly number[] = [401, 403];

/**
 * Records a saved backup in the cluster, for the dashboard. The backup is valid even if this fails, as it does
 * without a majority, or without an operator's token.
 */
export async function recordBackup(
  { node, requestedMs }: Download,
  { meta, counters }: BackupManifest,
  output: Output,
): Promise<void> {
  // The time is sent as an age, because this machine's clock may differ from the cluster's.
  const ageMs = Math.ceil(performance.now() - requestedMs);
  const request = node.recordBackup({ index: meta.index, counters, ageMs }, { timeoutMs: RECORD_TIMEOUT_MS });
  await warnOfFailure(request, "the dashboard may not show it", output);
}

export async function reportOneOffBackup(source: NodeClient, output: Output): Promise<void> {
  const request = source.reportOneOffBackup({ timeoutMs: RECORD_TIMEOUT_MS });
  await warnOfFailure(request, "the doctor may not know of it", output);
}

async function warnOfFailure(request: Promise<void>, consequence: string, output: Output): Promise<void> {
  try {
    await request;
  } catch (error) {
    if (!(error instanceof BadResponse || error instanceof NoResponse)) throw error;
    if (error instanceof BadResponse && CANNOT_RECORD.includes(error.status)) return;
    output.warn(`(the backup is saved, but ${consequence}: ${printable(error.message)})`);
  }
}
