/** `raftally delete --prefix` and `--match`: counts the matching counters, asks for confirmation, and deletes them. */

import { countOf } from "../../base/index.ts";
import { type Operation, RaftallyError } from "../../client/index.ts";
import { confirmDeletion } from "../confirm.ts";
import type { DELETE_OPTIONS } from "../lazy-options.ts";
import {
  commandFailure,
  createScanClient,
  displayKey,
  EXIT,
  explainingErrors,
  omitUndefined,
  type ParsedBy,
  type Terminal,
  UsageError,
} from "../shared/index.ts";
import { listSmallValues, refusePeriods } from "./delete-checks.ts";
import { periodOptions } from "./period-options.ts";

/** The number of keys per request, both when listing counters and when deleting them. */
const BATCH_SIZE = 1_000;
const SAMPLE_SIZE = 5;

export async function deleteMany(
  parsed: ParsedBy<typeof DELETE_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { prefix, match, strings, dryRun, yes, json, ifRevision, ifExists, idempotencyKey } = parsed.values;
  if (prefix === "" && match === undefined)
    throw new UsageError("specify a KEY, or --prefix or --match to delete many counters", "delete");
  if (ifRevision !== undefined || ifExists || idempotencyKey !== undefined)
    throw new UsageError(
      "--if-revision, --if-exists and --idempotency-key can be used only with a single KEY",
      "delete",
    );
  if (periodOptions(parsed.values, "delete").per !== undefined)
    throw new UsageError("--per can be used only with a single KEY", "delete");
  return explainingErrors(parsed, terminal, "delete these counters", async () => {
    const client = createScanClient(parsed);
    const wanted = { ...(prefix === "" ? {} : { prefix }), ...omitUndefined({ match }), limit: BATCH_SIZE };
    const keys: string[] = [];
    for await (const { key } of client.counters(wanted)) keys.push(key);
    await refusePeriods(client, keys);
    const small = strings === "keep" ? [] : await listSmallValues(client, prefix, match);
    if (small[0] !== undefined && strings === undefined)
      throw commandFailure(
        "Nothing was deleted.",
        `The selection has ${countOf(small.length, "key")} with a Redis string or hash, such as ${displayKey(terminal, small[0])}. Exports omit such keys.`,
        "--strings delete or --strings keep",
      );
    for (const key of small) keys.push(key);
    const count = countOf(keys.length, small.length > 0 ? "key" : "counter");
    const some = keys.slice(0, SAMPLE_SIZE).map((key) => displayKey(terminal, key));
    const more = keys.length > SAMPLE_SIZE ? ", …" : "";
    if (!json)
      terminal.error(keys.length === 0 ? "No counters match." : `${count}: ${some.join(", ")}${more}`);
    const formatJson = (deleted: number): string => JSON.stringify({ matching: keys.length, deleted });
    if (dryRun || keys.length === 0) {
      const none = dryRun ? `${count} would be deleted` : "0 counters deleted";
      terminal.out(json ? formatJson(0) : none);
      return EXIT.done;
    }
    if (!yes && !(await confirmDeletion(terminal, keys.length === 1 ? "it" : "them"))) return EXIT.refused;
    for (let at = 0; at < keys.length; at += BATCH_SIZE) {
      const operations = keys.slice(at, at + BATCH_SIZE).map((key): Operation => ({ op: "delete", key }));
      await client.batch(operations).catch((error: unknown) => {
        if (at === 0 || !(error instanceof RaftallyError)) throw error;
        throw commandFailure(
          `Only ${at.toLocaleString("en")} of ${count} were deleted.`,
          error.message,
          "the same command again",
        );
      });
    }
    terminal.out(json ? formatJson(keys.length) : `${count} deleted`);
    return EXIT.done;
  });
}
