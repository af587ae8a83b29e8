/** Parses the command line. */

import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { RUN_LENGTHS, type RunLength } from "../engine/profile.ts";
import { ENOUGH_SEEDS } from "./totals.ts";

export const HELP: string = `Usage: npm run sim -- (--seed N | --seeds N | --minutes M | --case FILE) [options]

Simulates whole clusters with faulty networks, disks and clocks, and checks the invariants
after every event. Each seed is one reproducible run.

What to run:
  --seed N             Run seed N.
  --seeds N            Run N seeds.
  --minutes M          Run seeds for M minutes.
  --case FILE          Run a saved case, such as a file in test/sim/corpus.

Options:
  --from N             Start at seed N (default: 1, or the current time with --minutes).
  --length LENGTH      Make every run short, long or calm (default: the seed decides).
  --jobs N             Run N seeds in parallel (default: the number of cores).
  --check              Run each seed twice, and fail if the runs differ.
  --coverage           Print how often each fault and notable event occurred.
  --shrink-seconds N   Shrink a failing case for up to N seconds (default: 60, 0 disables it).
  --save FILE          Write the shrunk case to FILE.
  --story N            With --seed or --case, print the last N events in full.
  --help               Print this help.

Exit codes:
  0  PASSED: no invariant was violated.
  1  FAILED: an invariant was violated, or an event of --coverage never occurred in
     ${ENOUGH_SEEDS} or more seeds without --length.
  2  An argument is wrong.`;

export interface Plan {
  readonly from: number;
  readonly seeds: number;
  /** For how long to start new seeds, ms. */
  readonly forMs: number;
  readonly jobs: number;
  /** Undefined to let each seed draw its length. */
  readonly length: RunLength | undefined;
  readonly check: boolean;
  readonly coverage: boolean;
  readonly shrinkMs: number;
  readonly save: string | undefined;
  readonly story: number;
  /** A case to run instead of seeds. */
  readonly caseFile: string | undefined;
}

/**
 * @param nowMs the current time. `--minutes` derives its first seed from it. @throws {Error} if the arguments are
 *   wrong.
 */
export function parsePlan(args: readonly string[], nowMs: number): Plan | "help" {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: "string" },
      seeds: { type: "string" },
      from: { type: "string" },
      minutes: { type: "string" },
      case: { type: "string" },
      length: { type: "string" },
      jobs: { type: "string" },
      check: { type: "boolean" },
      coverage: { type: "boolean" },
      "shrink-seconds": { type: "string" },
      save: { type: "string" },
      story: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help === true) return "help";
  const modes = [values.seed, values.seeds, values.minutes, values.case].filter(
    (value) => value !== undefined,
  );
  if (modes.length !== 1) throw new Error(`say what to run:\n${HELP}`);
  const whole = (name: keyof typeof values, otherwise: number): number => {
    const text = values[name];
    return typeof text === "string" ? wholeNumber(name, text) : otherwise;
  };
  const jobs = whole("jobs", availableParallelism());
  if (jobs < 1) throw new Error("--jobs takes a number above 0");
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(minutes > 0)) throw new Error("--minutes takes a number above 0");
  const isOne = values.seed !== undefined || values.case !== undefined;
  return {
    from: values.seed === undefined ? whole("from", minutes === undefined ? 1 : nowMs) : whole("seed", 1),
    seeds: isOne ? 1 : whole("seeds", Number.POSITIVE_INFINITY),
    forMs: minutes === undefined ? Number.POSITIVE_INFINITY : minutes * 60_000,
    jobs: isOne ? 1 : jobs,
    length: values.length === undefined ? undefined : lengthOf(values.length),
    check: values.check === true,
    coverage: values.coverage === true,
    shrinkMs: whole("shrink-seconds", 60) * 1_000,
    save: values.save,
    story: whole("story", 0),
    caseFile: values.case,
  };
}

function lengthOf(text: string): RunLength {
  const length = RUN_LENGTHS.find((one) => one === text);
  if (length === undefined) throw new Error(`--length takes ${RUN_LENGTHS.join(", ")}`);
  return length;
}

function wholeNumber(name: string, text: string): number {
  const value = Number(text);
  if (!/^[0-9]+$/.test(text) || !Number.isSafeInteger(value))
    throw new Error(`--${name} takes a whole number`);
  return value;
}
