/**
 * `node chaos/check.ts FILE`: runs every checker on a recorded history.
 *
 * The exit code is 0 if every checker passes, and 1 if one fails or gives up. It is 2 if the file is not a history
 * or has too few operations to prove anything (INCONCLUSIVE).
 */

import { parseArgs } from "node:util";
import { runCheckers } from "./checkers/all.ts";
import { explain } from "./checkers/explain.ts";
import { BUDGET } from "./checkers/linearizable.ts";
import { insufficiencies, MINIMUMS } from "./checkers/sufficiency.ts";
import { readHistory } from "./history/reader.ts";
import { HistoryError } from "./history/schema.ts";

const USAGE = `usage: node chaos/check.ts FILE [options]
  --budget N    configurations that the search may look at for one counter (${BUDGET})
  --rate N      operations that must have been answered a second (${MINIMUMS.rate})
  --faults N    faults that must have begun (${MINIMUMS.faults})
  --leaders N   leaders that must have been seen (${MINIMUMS.leaders})
  --json        prints the verdicts as JSON`;

const OPTIONS = {
  budget: { type: "string", default: String(BUDGET) },
  rate: { type: "string", default: String(MINIMUMS.rate) },
  faults: { type: "string", default: String(MINIMUMS.faults) },
  leaders: { type: "string", default: String(MINIMUMS.leaders) },
  json: { type: "boolean", default: false },
  help: { type: "boolean", short: "h", default: false },
} as const;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function main(): number {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true });
  if (values.help) {
    print(USAGE);
    return 0;
  }
  const [file, ...others] = positionals;
  const numbers = [values.budget, values.rate, values.faults, values.leaders].map(Number);
  const [budget = 0, rate = 0, faults = 0, leaders = 0] = numbers;
  if (file === undefined || others.length > 0 || numbers.some((number) => !(number >= 0))) {
    process.stderr.write(`${USAGE}\n`);
    return 2;
  }
  const history = readHistory(file);
  const lacks = insufficiencies(history, { ...MINIMUMS, rate, faults, leaders });
  const verdicts = runCheckers(history, { budget });
  const isValid = verdicts.every(({ valid }) => valid === true);
  if (values.json) print(JSON.stringify({ lacks, verdicts }));
  else {
    print(`${history.calls.length} operations in ${(history.durationNs / 1e9).toFixed(1)} s`);
    for (const verdict of verdicts) for (const line of explain(verdict)) print(line);
    for (const lack of lacks) print(`INCONCLUSIVE  ${lack}`);
  }
  if (!isValid) return 1;
  return lacks.length > 0 ? 2 : 0;
}

try {
  process.exitCode = main();
} catch (error) {
  if (!(error instanceof HistoryError || (error instanceof Error && "code" in error))) throw error;
  process.stderr.write(`INCONCLUSIVE  ${error.message}\n`);
  process.exitCode = 2;
}
