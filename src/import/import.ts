/** `raftally import`: checks that the options suit the source, which is a file or a Redis server. */

import {
  IMPORT_FILE_OPTIONS,
  type IMPORT_OPTIONS,
  type ParsedBy,
  type Terminal,
  UsageError,
} from "../cli-shared/index.ts";
import { keyProblem } from "../counter/index.ts";
import { isTimeZone, likelyZones } from "../service/index.ts";
import { importFile } from "./file-import.ts";
import { importRedis } from "./redis-import.ts";

type Values = ParsedBy<typeof IMPORT_OPTIONS>["values"];

export async function importCounters(
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [file = ""] = parsed.positionals;
  const { values } = parsed;
  const isRedis = /^rediss?:/.test(file);
  const problem = commonProblem(values) ?? (isRedis ? redisProblem(values) : fileProblem(values));
  if (problem !== undefined) throw new UsageError(problem, "import");
  return await (isRedis ? importRedis : importFile)(file, parsed, terminal);
}

function commonProblem({ add, ifAbsent, keyPrefix = "" }: Values): string | undefined {
  if (add && ifAbsent) return "give either --add or --if-absent, not both";
  const problem = keyProblem(`${keyPrefix}a`);
  return problem === undefined ? undefined : `--key-prefix is not valid: a key ${problem}`;
}

/** Earlier releases ignored these options for Redis, so a script may pass them. */
const TOLERATED: readonly string[] = ["keyColumn", "valueColumn", "decimalMark"];

function redisProblem(values: Values): string | undefined {
  const given = Object.entries(IMPORT_FILE_OPTIONS).find(
    ([name, { fallback }]) => !TOLERATED.includes(name) && values[name as keyof Values] !== fallback,
  );
  return given === undefined ? undefined : `--${given[1].flag} is for files, not for redis://`;
}

function fileProblem(values: Values): string | undefined {
  const { match, noHeader, headerLine, noExpiry, expiresColumn, zone } = values;
  if (match !== undefined) return "--match is for redis://: a file is imported as a whole";
  if (values.hashFields || values.deleteMissing)
    return "--hash-fields and --delete-missing are for redis://, not for files";
  if (noHeader && headerLine !== undefined) return "give either --header-line or --no-header, not both";
  if (noExpiry && expiresColumn !== undefined) return "give either --expires-column or --no-expiry, not both";
  if (zone === undefined) return undefined;
  const likely = likelyZones(zone);
  if (likely !== undefined) return `--zone ${zone} is ambiguous: use ${likely.join(" or ")}`;
  return isTimeZone(zone)
    ? undefined
    : "--zone must be the name of a time zone, such as UTC or Europe/Berlin";
}
