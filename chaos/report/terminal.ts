/** The report on the terminal. */

import type { Availability } from "../checkers/availability.ts";
import type { Evaluation } from "../checkers/evaluation.ts";
import {
  describeFaults,
  FIGURE_NAMES,
  formatStep,
  listFigures,
  OUTCOME_TEXTS,
  STEP_COLUMNS,
} from "./figures.ts";
import type { NotRun } from "./html.ts";

/** Keeps the figures on the screen. The HTML report lists more. */
const REASONS_MAX = 8;
const LABEL_WIDTH = 16;

/** The figures of one scenario, and the reasons if it is broken or inconclusive. */
export function formatReport(evaluation: Evaluation): string[] {
  const { run, outcome, violations, inconclusiveReasons } = evaluation;
  const [label, reasons] =
    outcome === "broken" ? ["failed checks", sampleReasons(violations)] : ["missing", inconclusiveReasons];
  return [
    ...labelled("faults", describeFaults(run.faults.spans)),
    ...listFigures(evaluation).flatMap(({ name, value, note }) =>
      labelled(name, [note === undefined ? value : `${value} (${note})`]),
    ),
    ...(run.availability === undefined ? [] : formatAvailability(run.availability)),
    ...labelled(label, reasons),
  ];
}

/** The checkers' findings come last, after any number of similar findings of the load. */
function sampleReasons(reasons: readonly string[]): readonly string[] {
  if (reasons.length <= REASONS_MAX) return reasons;
  return [
    ...reasons.slice(0, 3),
    `… ${reasons.length - REASONS_MAX} more …`,
    ...reasons.slice(3 - REASONS_MAX),
  ];
}

function labelled(label: string, lines: readonly string[]): string[] {
  return lines.map((line, at) => (at === 0 ? label : "").padEnd(LABEL_WIDTH) + line);
}

/** A table with a row for each scenario. */
export function formatOverview(evaluations: readonly Evaluation[], notRun: readonly NotRun[]): string[] {
  const head = ["scenario", "verdict", ...FIGURE_NAMES];
  const rows = evaluations.map((evaluation) => [
    evaluation.run.scenario.name,
    evaluation.outcome.toUpperCase(),
    ...listFigures(evaluation).map(({ value }) => value),
  ]);
  const others = notRun.map(({ name, outcome, why }) => [name, outcome.toUpperCase(), why]);
  return formatTable(head, [...rows, ...others]);
}

function formatAvailability({ steps, excused }: Availability): string[] {
  return [
    ...labelled("no retries", formatTable(STEP_COLUMNS, steps.map(formatStep))),
    ...labelled("excused", excused),
  ];
}

function formatTable(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const all = [head, ...rows];
  // The last cell of a row may span several columns.
  const widths = head.map((_, at) => Math.max(...all.map((row) => row.slice(0, -1)[at]?.length ?? 0)));
  return all.map((row) =>
    row
      .map((cell, at) => cell.padEnd(widths[at] ?? 0))
      .join("  ")
      .trimEnd(),
  );
}

/** The outcome of the whole command, and its last line. */
export function conclude(results: readonly Pick<Evaluation | NotRun, "outcome">[]): {
  readonly outcome: Evaluation["outcome"];
  readonly line: string;
} {
  const count = (wanted: string): number => results.filter(({ outcome }) => outcome === wanted).length;
  // A run in which every scenario was skipped is not a success either.
  const isProven = count("inconclusive") === 0 && count("kept") > 0;
  const outcome = count("broken") > 0 ? "broken" : isProven ? "kept" : "inconclusive";
  const counts = ["kept", "broken", "inconclusive", "skipped"]
    .filter((one) => count(one) > 0)
    .map((one) => `${count(one)} ${one}`);
  const scenarios = results.length > 1 ? ` (scenarios: ${counts.join(", ")})` : "";
  return { outcome, line: `${outcome.toUpperCase()}: ${OUTCOME_TEXTS[outcome]}${scenarios}` };
}
