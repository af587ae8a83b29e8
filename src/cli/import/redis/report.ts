/** The messages of an import from Redis. */

import { countOf, visible } from "../../../base/index.ts";
import { printExact } from "../../../client/index.ts";
import { DATABASE_PREFIX } from "../../../state-machine/index.ts";
import { shellWord } from "../../shared/index.ts";
import type { RedisSource } from "./connection.ts";
import { type Copied, type Difference, isSameExpiry } from "./copy.ts";
import type { Missing, StoredKey } from "./missing.ts";
import { IS_HASH, LONG_STRING, NOT_INTEGER, type RedisSelection, type Skipped } from "./scan.ts";
import type { SmallValuesCopied } from "./small-values.ts";

const LISTED_MAX = 20;
/** Scripts may match these words in the JSON output. */
const RELEASED_REASONS: ReadonlyMap<string, string> = new Map([
  [NOT_INTEGER, "no integer"],
  [LONG_STRING, "no integer"],
  [IS_HASH, "a hash"],
]);
/** The highest database number that the Redis port of a node accepts. */
const DATABASE_MAX = 15;

export interface Outcome {
  readonly copied: Copied;
  readonly smallValues: SmallValuesCopied;
  readonly skipped: readonly Skipped[];
  /** The number of keys in Redis that fit --match, of any type. */
  readonly matchingKeys: number;
  /** False if a dry run could not read the cluster. */
  readonly isCompared: boolean;
  /** Undefined if the cluster's counters could not be listed. */
  readonly missing: Missing | undefined;
}

/** The lines that the user sees before anything is written. */
export function describeSource(
  { host, database, size, otherDatabases }: RedisSource,
  { match, keyPrefix }: RedisSelection,
): readonly string[] {
  const lines = [`Database ${database} of Redis at ${host} has ${countOf(size, "key")}.`];
  if (match !== undefined) lines.push(`Only the keys that match ${shellWord(visible(match))} are imported.`);
  if (otherDatabases === undefined)
    lines.push(
      "Other databases may have keys too. Redis refused the command that lists them, INFO keyspace.",
    );
  for (const other of otherDatabases ?? []) {
    const has = `Database ${other.database} has ${countOf(other.keys, "key")}`;
    lines.push(`${has}. To import that database, run the command again with /${other.database} in the URL.`);
  }
  if (database > 0 && database <= DATABASE_MAX && !keyPrefix.startsWith(DATABASE_PREFIX)) {
    lines.push(
      `The counters go into database 0 of the cluster. If your Redis clients select database ${database}, ` +
        `add --key-prefix ${DATABASE_PREFIX}${database}: to the command.`,
    );
  }
  return lines;
}

export function describeDifferences({ created, updated, examples }: Copied): readonly string[] {
  const more = created + updated - examples.length;
  return [
    ...examples.map(describeDifference),
    ...(more > 0 ? [`Would write ${countOf(more, "more counter")}.`] : []),
  ];
}

function describeDifference({ inRedis, inCluster }: Difference): string {
  const { key, value, expiresAt } = inRedis;
  const expiry = expiresAt === undefined ? "no TTL" : `expires ${new Date(expiresAt).toISOString()}`;
  if (inCluster === undefined)
    return `Would create ${visible(key)}: ${value}${expiresAt === undefined ? "" : `, ${expiry}`}`;
  const change = inCluster.value === value ? `${value}` : `${inCluster.value} -> ${value}`;
  return `Would update ${visible(key)}: ${change}${isSameExpiry(inRedis, inCluster) ? "" : `, ${expiry}`}`;
}

export function describeSmallValues(
  { smallValues: { found, written } }: Outcome,
  dryRun: boolean,
): readonly string[] {
  const changes = dryRun ? "" : `, ${written.toLocaleString("en")} of them written`;
  return found === 0 ? [] : [`Found ${countOf(found, "key")} with a string or a hash${changes}.`];
}

export function describeSkipped(skipped: readonly Skipped[]): readonly string[] {
  const lines = listSome(skipped, "Skipped", ({ name, reason }) => `${name}: ${reason}`);
  const hasHashes = skipped.some(({ reason }) => reason === IS_HASH);
  return hasHashes
    ? [...lines, "To import the integer fields of hashes as key:field, add --hash-fields."]
    : lines;
}

export function describeMissing(
  { inside, outside }: Missing,
  { match, keyPrefix }: RedisSelection,
  deleteMissing: boolean,
): readonly string[] {
  const lines = [...listSome(inside, "Not in Redis:", counterName)];
  if (inside.length > 0 && !deleteMissing) {
    const options =
      match === undefined && keyPrefix === "" ? "--match and --delete-missing" : "--delete-missing";
    lines.push(
      `Counters that were deleted in Redis, or were never there, are kept. To delete them, add ${options}.`,
    );
  }
  lines.push(...listSome(outside, "Not in Redis, and outside --match:", counterName));
  if (outside.length > 0)
    lines.push(
      "Counters outside --match are never deleted. A pattern that ends with * also covers key:field.",
    );
  return lines;
}

export function describeKept(changed: readonly StoredKey[]): readonly string[] {
  return listSome(changed, "Not deleted, because it changed or expired during the import:", counterName);
}

function counterName({ key }: StoredKey): string {
  return visible(key);
}

function listSome<T>(items: readonly T[], lead: string, format: (item: T) => string): readonly string[] {
  const lines = items.slice(0, LISTED_MAX).map((item) => `${lead} ${format(item)}`);
  const more = items.length - lines.length;
  return more > 0 ? [...lines, `... and ${more.toLocaleString("en")} more; --json lists them all.`] : lines;
}

interface Mode {
  readonly dryRun: boolean;
  readonly deleteMissing: boolean;
}

/** The result line. Scripts parse it, so its wording for a real run without --delete-missing must not change. */
export function formatSummary(
  { copied: { found, created, updated }, smallValues, isCompared, missing }: Outcome,
  deleted: number,
  { dryRun, deleteMissing }: Mode,
): string {
  const number = (count: number): string => count.toLocaleString("en");
  if (!dryRun) {
    const written = `${number(found)} integers, ${number(created + updated)} of them written`;
    return deleteMissing ? `${written}, ${countOf(deleted, "counter")} deleted` : written;
  }
  if (!isCompared) return `Dry run: ${countOf(found, "integer")}, not compared with the cluster`;
  const parts = [`${number(created)} to create`, `${number(updated)} to update`];
  parts.push(`${number(found - created - updated)} unchanged`);
  if (smallValues.found > 0) parts.push(`${number(smallValues.written)} strings and hashes to write`);
  if (deleteMissing) parts.push(`${number(missing?.inside.length ?? 0)} to delete`);
  return `Dry run: ${countOf(found, "integer")}, ${parts.join(", ")}`;
}

/** Fields that could not be determined are left out. */
export function formatJson(
  { copied: { found, created, updated }, smallValues, skipped, isCompared, missing }: Outcome,
  deleted: number,
  { dryRun, otherDatabases }: Pick<Mode, "dryRun"> & Pick<RedisSource, "otherDatabases">,
): string {
  return printExact({
    found,
    written: dryRun ? 0 : created + updated,
    ...(smallValues.found > 0 && { smallValues: { ...smallValues } }),
    skipped: skipped.map(({ name, reason }) => `${name}: ${RELEASED_REASONS.get(reason) ?? reason}`),
    ...(isCompared ? { new: created, changed: updated } : {}),
    missing: missing && [...missing.inside, ...missing.outside].map(({ key }) => key),
    deleted,
    otherDatabases,
  });
}
