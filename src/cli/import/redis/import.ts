/**
 * `raftally import redis://…`: copies the integers and small values of a Redis database. Users repeat this import until their programs
 * have migrated, so it sets counters, never adds to them, and writes only the counters that differ.
 */

import { countOf } from "../../../base/index.ts";
import { type RaftallyClient, RaftallyError, Refused } from "../../../client/index.ts";
import {
  commandFailure,
  EXIT,
  explainingErrors,
  type IMPORT_OPTIONS,
  type ParsedBy,
  printable,
  type Terminal,
  UsageError,
} from "../../shared/index.ts";
import { Progress } from "../report/progress.ts";
import { agreed, reached } from "../run/before-writing.ts";
import type { RedisSource } from "./connection.ts";
import { type Copied, copyCounters } from "./copy.ts";
import { deleteUnchanged, findMissing, type Missing } from "./missing.ts";
import {
  describeDifferences,
  describeKept,
  describeMissing,
  describeSkipped,
  describeSmallValues,
  describeSource,
  formatJson,
  formatSummary,
  type Outcome,
} from "./report.ts";
import { type RedisCounter, RedisScan, type RedisSelection } from "./scan.ts";
import { SmallValueCopier } from "./small-values.ts";

interface Run {
  readonly source: RedisSource;
  readonly selection: RedisSelection;
  readonly values: ParsedBy<typeof IMPORT_OPTIONS>["values"];
  readonly terminal: Terminal;
  /** Whether this run has changed a counter yet. */
  hasWritten: boolean;
}

export async function importRedis(
  url: string,
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { values } = parsed;
  const { add, ifAbsent, match, keyPrefix = "", hashFields, deleteMissing } = values;
  if (add || ifAbsent)
    throw new UsageError(
      "--add and --if-absent are for files; an import from Redis always sets the counters",
      "import",
    );
  if (deleteMissing && match === undefined && keyPrefix === "") {
    throw new UsageError(
      "--delete-missing needs --match or --key-prefix to limit what it deletes; --match '*' allows every counter",
      "import",
    );
  }
  const selection = { match, keyPrefix, hashFields };
  // Loaded on demand, because an import of a file does not need ioredis.
  const { withRedis } = await import("./connection.ts");
  return explainingErrors(parsed, terminal, "import from Redis", () =>
    withRedis(url, values.timeout, async (source) => {
      for (const line of describeSource(source, selection)) terminal.error(line);
      const run: Run = { source, selection, values, terminal, hasWritten: false };
      if (values.dryRun) return await preview(run);
      const client = await reached({ values, terminal, hasTimeout: parsed.source("timeout") !== "default" });
      terminal.error("The import overwrites each counter whose value or TTL differs from Redis.");
      if (!values.yes && !(await agreed(terminal, url))) return EXIT.refused;
      return await copyAndDelete(run, client).catch((error: unknown) => {
        // The usual explanation of a cluster's error says that nothing has changed.
        if (!(error instanceof RaftallyError) || !run.hasWritten) throw error;
        const advice = "the same command again; it writes only the counters that still differ";
        throw commandFailure("The import stopped after changing some counters.", error.message, advice);
      });
    }),
  );
}

/** A dry run. It also works before the cluster exists, and then reports only what Redis contains. */
async function preview(run: Run): Promise<number> {
  let outcome: Outcome;
  try {
    outcome = await copy(run, await reached({ ...run, hasTimeout: false }));
  } catch (error) {
    if (!(error instanceof RaftallyError)) throw error;
    run.terminal.error(
      `The cluster cannot be read, so this dry run shows only Redis: ${printable(error.message)}`,
    );
    outcome = await copy(run, undefined);
  }
  printDetails(run, outcome);
  checkDeletion(run, outcome);
  printResult(run, outcome, 0);
  return EXIT.done;
}

async function copyAndDelete(run: Run, client: RaftallyClient): Promise<number> {
  const { values, terminal } = run;
  const outcome = await copy(run, client);
  printDetails(run, outcome);
  checkDeletion(run, outcome);
  const toDelete = values.deleteMissing ? (outcome.missing?.inside ?? []) : [];
  if (toDelete.length > 0 && !values.yes) {
    // With --json the details were not printed, but the user must see what they confirm.
    if (values.json && outcome.missing !== undefined)
      for (const line of describeMissing(outcome.missing, run.selection, true)) terminal.error(line);
    const answer = await terminal.ask?.(`Type "yes" to delete ${countOf(toDelete.length, "counter")}: `);
    if (answer?.trim() !== "yes") {
      terminal.error("Nothing was deleted.");
      printResult(run, outcome, 0);
      return EXIT.refused;
    }
  }
  const kept = await deleteUnchanged(toDelete, client, () => {
    run.hasWritten = true;
  });
  if (!values.json) for (const line of describeKept(kept)) terminal.error(line);
  printResult(run, outcome, toDelete.length - kept.length);
  return EXIT.done;
}

async function copy(run: Run, client: RaftallyClient | undefined): Promise<Outcome> {
  const scan = new RedisScan(run.source.redis, run.selection);
  const progress = new Progress(Math.max(run.source.size, 1));
  const onBatch = ({ created, updated }: Copied): void => {
    run.hasWritten ||= !run.values.dryRun && created + updated > 0;
    progress.show(Math.min(scan.keys, run.source.size));
  };
  const options = { client, dryRun: run.values.dryRun, withHolds: run.values.withHolds, onBatch };
  const copier = new SmallValueCopier(scan, client, run.values.dryRun);
  async function* counters(): AsyncGenerator<readonly RedisCounter[], void, void> {
    for await (const group of scan.counters()) {
      await copier.copy();
      run.hasWritten ||= !run.values.dryRun && copier.copied.written > 0;
      yield group;
    }
  }
  const copied = await copyCounters(counters(), options).finally(() => progress.end());
  const missing = client && (await listMissing(run, client));
  return {
    copied,
    smallValues: copier.copied,
    skipped: scan.skipped,
    matchingKeys: scan.keys,
    isCompared: client !== undefined,
    missing,
  };
}

/** A token may be allowed to write the imported keys, but not to list all counters. That fails only a deletion. */
async function listMissing(
  { source, selection, values, terminal }: Run,
  client: RaftallyClient,
): Promise<Missing | undefined> {
  try {
    return await findMissing(source.redis, client, selection);
  } catch (error) {
    if (!(error instanceof Refused) || values.deleteMissing) throw error;
    terminal.error(`The check for keys that were deleted in Redis was skipped: ${printable(error.message)}`);
    return undefined;
  }
}

/** An empty source usually means a wrong database, or a Redis that has restarted without its data. */
function checkDeletion({ source, values }: Run, { matchingKeys, missing }: Outcome): void {
  const count = missing?.inside.length ?? 0;
  if (!values.deleteMissing || matchingKeys > 0 || count === 0) return;
  throw commandFailure(
    "Nothing was deleted.",
    `Database ${source.database} of Redis has no matching key, so --delete-missing would delete every matching counter (${count}).`,
    "check the Redis URL; to delete the counters anyway, use raftally delete --match",
  );
}

function printDetails({ selection, values, terminal }: Run, outcome: Outcome): void {
  if (values.json) return;
  const { copied, skipped, missing } = outcome;
  const lines = [
    ...(values.dryRun ? describeDifferences(copied) : []),
    ...describeSmallValues(outcome, values.dryRun),
    ...describeSkipped(skipped),
    ...(missing === undefined ? [] : describeMissing(missing, selection, values.deleteMissing)),
  ];
  for (const line of lines) terminal.error(line);
}

function printResult({ source, values, terminal }: Run, outcome: Outcome, deleted: number): void {
  const { dryRun, json } = values;
  const { otherDatabases } = source;
  terminal.out(
    json ? formatJson(outcome, deleted, { dryRun, otherDatabases }) : formatSummary(outcome, deleted, values),
  );
}
