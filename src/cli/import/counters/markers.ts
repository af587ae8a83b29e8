/**
 * Keeps `--add` from counting a file twice. An import records its progress in counters, its *markers*. A finished `--add` leaves
 * another counter, its *receipt*.
 */

import { hash } from "node:crypto";
import { durationMs, PAGE_MAX } from "../../../base/index.ts";
import type { Counter, RaftallyClient } from "../../../client/index.ts";
import type { Layout } from "../file/layout.ts";
import { formatList, ImportError } from "../report/findings.ts";
import type { Run } from "../run/context.ts";
import type { Checked } from "./check.ts";
import { MARKER_TTL, type Markers, type WriteMode } from "./send.ts";

export interface Plan extends Run {
  readonly layout: Layout;
  readonly checked: Checked;
  readonly mode: WriteMode;
}

const PREFIX = "raftally-import:";
/** Matches the markers of all releases, but no receipt. */
const MARKERS = `${PREFIX}[0-9a-fv]*`;
const HASH_LENGTH = 16;

function shortHash(identity: readonly unknown[]): string {
  return hash("sha256", JSON.stringify(identity)).slice(0, HASH_LENGTH);
}

/** Two runs share this hash only if they form the same batches. The markers of release 1.1.0 have the same hash. */
function hashOptions({ source, layout, checked, mode, values }: Plan): string {
  const { key, value } =
    layout.origin === "json"
      ? { key: values.keyColumn ?? "key", value: values.valueColumn ?? "value" }
      : layout.columns();
  const { keyPrefix, encoding, headerLine, duplicates, scale, dateOrder, runId } = values;
  const totals = checked.skipped.totals;
  const badRows = checked.badRowsHash;
  const options = Object.entries({
    keyPrefix,
    encoding,
    headerLine,
    duplicates,
    totals,
    badRows,
    scale,
    dateOrder,
    runId,
  });
  return shortHash([source.sha256, mode, checked.mark, key, value, ...options.filter(([, given]) => given)]);
}

function receiptsOfFile({ source }: Plan): string {
  return `${PREFIX}receipt:${source.sha256.slice(0, HASH_LENGTH)}:`;
}

/** A file adds something new with another prefix, column or run ID. Any other option only reads the same rows differently. */
function receiptsOfRows(plan: Plan): string {
  const { key, value } = plan.layout.columns();
  const { keyPrefix = "", runId = "" } = plan.values;
  return `${receiptsOfFile(plan)}${shortHash([keyPrefix, key, value, runId])}:`;
}

/** The receipt ends with the hash of the run's markers, which stay behind if the token may not delete them. */
function withReceipt(plan: Plan, markers: Omit<Markers, "receipt">): Markers {
  return { ...markers, receipt: receiptsOfRows(plan) + markers.prefix.slice(-HASH_LENGTH) };
}

function alreadyAdded({ expiresAt }: Counter, { values }: Plan): ImportError {
  const when =
    expiresAt === undefined
      ? ""
      : ` at ${new Date(new Date(expiresAt).getTime() - durationMs(MARKER_TTL)).toISOString()}`;
  return new ImportError(
    `A file with the same content was added${when}${values.runId === undefined ? "" : " with this run ID"}, so --add would count its rows twice.`,
    "--run-id with a new ID, such as today's date, if the same values must be added again",
  );
}

/** @throws {ImportError} if `--add` could count rows of an earlier run again. */
export async function findMarker(plan: Plan, client: RaftallyClient): Promise<Markers> {
  const ofFile = `${PREFIX}v2:${plan.source.sha256.slice(0, HASH_LENGTH)}:`;
  const unguarded = ofFile + hashOptions(plan);
  if (plan.mode !== "add") return { prefix: unguarded, receipt: undefined, isGuarded: false };
  // A guard changes the size of the batches, so their markers need another name.
  const own = withReceipt(plan, { prefix: ofFile + shortHash([unguarded]), isGuarded: true });
  const old = PREFIX + hashOptions(plan);
  // The markers are read first, because a run that finishes meanwhile writes its receipt before it deletes them.
  let keys: string[] = [];
  for await (const { key } of client.counters({ match: MARKERS, limit: PAGE_MAX })) keys.push(key);
  const sameRows = receiptsOfRows(plan);
  for await (const receipt of client.counters({ prefix: receiptsOfFile(plan), limit: PAGE_MAX })) {
    if (receipt.key.startsWith(sameRows)) throw alreadyAdded(receipt, plan);
    const finished = ofFile + receipt.key.slice(-HASH_LENGTH);
    keys = keys.filter((key) => !key.startsWith(finished));
  }
  const has = (marker: string): boolean => keys.some((key) => key.startsWith(marker));
  if (has(own.prefix)) return own;
  // Release 2.0.0 added a file without a guard.
  if (has(unguarded)) return withReceipt(plan, { prefix: unguarded, isGuarded: false });
  // Release 1.1.0 read a file with `--encoding` differently, and so may have formed other batches.
  if (has(old) && plan.values.encoding === undefined)
    return withReceipt(plan, { prefix: old, isGuarded: false });
  const sameFile = keys.filter((key) => key.startsWith(ofFile));
  if (sameFile.length > 0)
    throw new ImportError(
      "An import of this file with other options is unfinished, so --add would count some rows twice.",
      `the options of that import, or delete ${formatList(sameFile)} after you have undone its rows`,
    );
  const older = keys.filter((key) => /^raftally-import:[0-9a-f]{16}:\d$/.test(key));
  if (older.length === 0) return own;
  throw new ImportError(
    "An import that an older release began is unfinished. If it was of this file, --add would count some rows twice.",
    `finish it with that release, or delete ${formatList(older)} if it was of another file`,
  );
}
