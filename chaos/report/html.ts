/** The report of a whole run as one self-contained page. */

import type { Evaluation } from "../checkers/evaluation.ts";
import { renderChart, STALL_MS } from "./chart.ts";
import {
  describeFaults,
  FIGURE_NAMES,
  formatStep,
  listFigures,
  OUTCOME_TEXTS,
  STEP_COLUMNS,
} from "./figures.ts";
import { duration, escaped, grouped, table } from "./markup.ts";
import { colourOf, STYLE } from "./style.ts";

const REASONS_MAX = 50;

/** A scenario that this machine cannot run, or that could not start. */
export interface NotRun {
  readonly name: string;
  readonly outcome: "skipped" | "broken" | "inconclusive";
  readonly why: string;
}

/** @param date the date to show on the page. */
export function renderReport(
  evaluations: readonly Evaluation[],
  notRun: readonly NotRun[],
  date: Date,
): string {
  const sections = evaluations.map(section).join("\n");
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Raftally chaos</title>
<style>${STYLE}</style>
<main>
<h1>Raftally under chaos</h1>
<p class="faint">${escaped(date.toUTCString())}. Real nodes ran under load while faults were injected. Checkers then verified the recorded requests and responses.</p>
${summary(evaluations, notRun)}
${sections}
</main>
</html>
`;
}

function badge(outcome: string): string {
  return `<span class="badge ${outcome}">${outcome.toUpperCase()}</span>`;
}

function summary(evaluations: readonly Evaluation[], notRun: readonly NotRun[]): string {
  const rows = evaluations.map((evaluation) => [
    escaped(evaluation.run.scenario.name),
    badge(evaluation.outcome),
    ...listFigures(evaluation).map(({ value }) => value),
  ]);
  const left = notRun.map(({ name, outcome, why }) => [escaped(name), badge(outcome), escaped(why)]);
  return `<section>${table(["scenario", "verdict", ...FIGURE_NAMES], [...rows, ...left])}</section>`;
}

function section(evaluation: Evaluation): string {
  const { run, outcome } = evaluation;
  const { scenario, samples, faults, leaderTerms, seconds, seed } = run;
  const spans = faults.spans;
  const nodes = [
    ...new Set([...leaderTerms.map(({ id }) => id), ...spans.flatMap((span) => span.nodes)]),
  ].sort();
  const figures = listFigures(evaluation).map(
    ({ name, value, note = "" }) =>
      `<div class="figure"><span>${name}</span><b>${value}</b><span>${note}</span></div>`,
  );
  return `<section>
<div class="head"><h2>${escaped(scenario.name)}</h2>${badge(outcome)}<span>${OUTCOME_TEXTS[outcome]}</span></div>
<p class="faint">The scenario ${escaped(scenario.about)}. It ran for ${duration(seconds * 1_000)} with seed ${seed}.</p>
<p><b>Faults:</b> ${escaped(describeFaults(spans).join(", "))}.</p>
<div class="figures">${figures.join("")}</div>
${reasonList(evaluation)}
${renderChart({ spans, leaderTerms, buckets: samples.buckets, gaps: samples.gaps, nodes })}
${legend([...faults.counts.keys()])}
<h3>Checkers</h3>
${verdictTable(evaluation)}
<h3>Requests</h3>
${requestTable(evaluation)}
${availabilityTable(evaluation)}
</section>`;
}

function availabilityTable({ run: { availability } }: Evaluation): string {
  if (availability === undefined) return "";
  const rows = availability.steps.map((step) => formatStep(step).map(escaped));
  const excused = availability.excused.map((line) => `<p class="faint">Excused: ${escaped(line)}</p>`);
  return `<h3>Callers that never retry</h3>${table(STEP_COLUMNS, rows)}${excused.join("")}`;
}

function requestTable({ operations, bounded, fail, info, run: { result } }: Evaluation): string {
  const rows: readonly (readonly [string, number, string])[] = [
    [
      "served",
      operations,
      `Reads and writes, including ${grouped(result.scripts)} Lua scripts and ${grouped(result.repeated)} writes that were sent again on purpose.`,
    ],
    [
      "refused by a limit",
      bounded,
      "The write would have crossed the minimum or maximum that the client set.",
    ],
    ["failed", fail, "The request changed nothing. For example, a reader asked a node that was down."],
    ["unknown outcome", info, "The client got no result, so the write may count once or not at all."],
  ];
  return table(
    ["result", "requests", "meaning"],
    rows.map(([name, count, meaning]) => [name, grouped(count), meaning]),
  );
}

function reasonList({ outcome, violations, inconclusiveReasons }: Evaluation): string {
  const lines = outcome === "broken" ? violations : outcome === "inconclusive" ? inconclusiveReasons : [];
  if (lines.length === 0) return "";
  const items = lines.slice(0, REASONS_MAX).map((line) => `<li><code>${escaped(line)}</code></li>`);
  const more = lines.length > REASONS_MAX ? `<li>and ${lines.length - REASONS_MAX} more</li>` : "";
  return `<ul class="${outcome}">${items.join("")}${more}</ul>`;
}

const CHECKER_RULES: Readonly<Record<string, string>> = {
  arithmetic: "Each final value is the sum of the acknowledged writes and some writes of unknown outcome.",
  counting: "Counters that only increase are linearizable.",
  linearizable: "Counters with limits, decrements or sets are linearizable.",
  witness: "The log indexes in all responses agree with one order.",
  replays: "A write that is sent again gets the same response.",
};

function verdictTable({ verdicts }: Evaluation): string {
  const rows = verdicts.map(({ checker, valid, operations, detail }) => {
    const [style, word] =
      valid === true ? ["right", "passed"] : valid === false ? ["wrong", "failed"] : ["unknown", "unknown"];
    const finding = valid === true ? "" : `<br><code>${escaped(detail)}</code>`;
    return [
      escaped(checker),
      `<b class="${style}">${word}</b>`,
      grouped(operations),
      `${CHECKER_RULES[checker] ?? ""}${finding}`,
    ];
  });
  return table(["checker", "result", "requests", "rule"], rows);
}

function legend(kinds: readonly string[]): string {
  const byColour = new Map<string, string[]>();
  for (const kind of kinds) byColour.set(colourOf(kind), [...(byColour.get(colourOf(kind)) ?? []), kind]);
  const items: readonly (readonly [string, string])[] = [
    ["var(--lead)", "leader"],
    ...[...byColour].map(([colour, alike]) => [colour, alike.join(", ")] as const),
    ["var(--write)", "writes"],
    ["var(--read)", "reads"],
    ["var(--p50)", "median write latency"],
    ["var(--p99)", "p99 write latency"],
    ["var(--stalled)", `outage of ${STALL_MS} ms or more`],
  ];
  const shown = items.map(
    ([colour, name]) => `<span><i style="background:${colour}"></i>${escaped(name)}</span>`,
  );
  return `<div class="legend">${shown.join("")}</div>`;
}
