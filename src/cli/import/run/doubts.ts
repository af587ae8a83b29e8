/** Finds all that is unclear about a file, so that one refusal names every option that the import needs. */

import { RaftallyError } from "../../../client/index.ts";
import { IMPORT_OPTIONS } from "../../shared/index.ts";
import { ImportError } from "../report/findings.ts";
import type { Run, Values } from "./context.ts";

/** The value that stands in for each option that a refusal names. A refusal about columns has its own. */
const ASSUMED = {
  encoding: "windows-1252",
  decimalMark: "point",
  zone: "UTC",
  dateOrder: "dmy",
  expiresFormat: "ttl",
  totals: "keep",
  add: true,
  exactNames: true,
  counters: true,
  withHolds: true,
} as const satisfies Partial<Values>;

const SENTENCES_PER_DOUBT = 3;

const optionOf = ({ advice }: ImportError): string | undefined => /^--[a-z-]+/.exec(advice)?.[0];

function assume({ advice, assumed }: ImportError, values: Values): Partial<Values> {
  const named = Object.entries(ASSUMED).filter(([name]) => {
    const option = IMPORT_OPTIONS[name as keyof typeof ASSUMED];
    return advice.includes(`--${option.flag}`) && Reflect.get(values, name) === option.fallback;
  });
  // With this scale, a number such as 1.250 is whole under either mark.
  const scale = named.some(([name]) => name === "decimalMark") && { scale: 1_000 };
  return { ...Object.fromEntries(named), ...scale, ...assumed };
}

/** Repeats the import as a silent dry run under each assumption, and adds the doubts that it then meets to `first`. */
export async function withFurtherDoubts(
  first: ImportError,
  { source, values: given, terminal }: Run,
  action: (run: Run) => Promise<number>,
): Promise<ImportError> {
  const doubts = [first];
  // A cluster that is down must not delay the refusal, so these runs do not wait for it.
  const silent = { ...terminal, error: () => undefined };
  for (let error = first, values = given; Object.keys(assume(error, values)).length > 0;) {
    values = { ...values, ...assume(error, values), dryRun: true, skipBadRows: true };
    const next = await action({
      source: source.as(values.encoding),
      values,
      terminal: silent,
      hasTimeout: false,
    }).catch((failure) => {
      if (failure instanceof ImportError || failure instanceof RaftallyError) return failure;
      throw failure;
    });
    // Any other error may only follow from a wrong assumption.
    if (!(next instanceof ImportError) || !optionOf(next)) break;
    if (doubts.some((doubt) => optionOf(doubt) === optionOf(next))) break;
    doubts.push(next);
    error = next;
  }
  if (doubts.length === 1) return first;
  return new ImportError(
    `The file has ${doubts.length} kinds of problems, listed above.`,
    doubts.map(({ advice }) => advice).join("; and "),
    doubts.flatMap(({ message, details }) =>
      details.length > 0 ? details.slice(0, SENTENCES_PER_DOUBT) : message,
    ),
  );
}
