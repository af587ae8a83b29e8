/** The tables of a result, as Markdown that is also readable on a terminal. */

import { doubtsOf } from "../machine.ts";
import { baselineName, FIGURES, type FigureName, type Result, type Round, type Series } from "../types.ts";
import { figureNames, figureText, numberText, spreadText, wrongText } from "./format.ts";
import { figureOf, ratioOf } from "./statistics.ts";

/** A table with aligned columns. */
export function tableOf(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = head.map((title, at) => Math.max(title.length, ...rows.map((row) => row[at]?.length ?? 0)));
  const line = (cells: readonly string[]): string =>
    `| ${widths.map((width, at) => (cells[at] ?? "").padEnd(width)).join(" | ")} |`;
  return [line(head), `|${widths.map((width) => "-".repeat(width + 2)).join("|")}|`, ...rows.map(line)].join(
    "\n",
  );
}

/** Figures that every workload of requests has get a column; the others are listed under "Workloads". */
const COLUMNS: readonly FigureName[] = ["rate", "p50", "p99", "p999"];

function cell(series: Series, all: readonly Series[], figure: FigureName): string {
  const spread = figureOf(all, { series: series.series, figure });
  return spread === undefined ? "" : spreadText(spread);
}

function roundsText(rounds: readonly Round[]): string {
  const wrong = rounds.filter(({ outcome }) => outcome === "wrong").length;
  const failed = rounds.filter(({ outcome }) => outcome === "failed").length;
  const parts = [wrong > 0 ? `COUNTED WRONG in ${wrong}` : "", failed > 0 ? `FAILED in ${failed}` : ""];
  return [String(rounds.length), ...parts].filter((part) => part !== "").join(", ");
}

/** A list item, wrapped at spaces. */
function listItem(text: string): string {
  return `- ${text.replace(/(.{1,120})(?: +|$)/g, "$1\n  ").trimEnd()}`;
}

/** Describes a workload, and lists its figures that have no column. */
function workloadItem(series: Series, { series: all, quick }: Result): string {
  const [first] = series.rounds.flatMap((round) =>
    round.outcome === "measured" ? [round.sample.figures] : [],
  );
  const names = figureNames(first ?? {}).filter((name) => !COLUMNS.includes(name));
  const figures = names.flatMap((name) => {
    const spread = figureOf(all, { series: series.series, figure: name });
    return spread === undefined
      ? []
      : `${name} ${spreadText(spread, (value) => figureText(name, value).trim())}`;
  });
  const duration = series.seconds === undefined || quick ? "" : ` (${series.seconds} s)`;
  const item = listItem(`\`${series.series}\`: ${series.about}${duration}`);
  return figures.length === 0 ? item : `${item}\n${listItem(figures.join(", ")).replace(/^/gm, "  ")}`;
}

/** The failures, one sentence for each kind in each series. */
function troublesOf({ series }: Pick<Result, "series">): readonly string[] {
  return series.flatMap(({ series: name, rounds }) => {
    const troubles = rounds.flatMap((round) => {
      if (round.outcome === "failed")
        return [`${name}: FAILED: ${round.reason.trim().replaceAll("\n", " ")}`];
      if (round.outcome === "wrong") return [`${name}: ${wrongText(round.sample.check)}`];
      return [];
    });
    return [...new Set(troubles)];
  });
}

/** The table of figures: medians and ranges. */
function figuresTable({ series }: Result): string {
  const head = ["series", "rounds", "callers", ...COLUMNS.map((name) => `${name}, ${FIGURES[name].unit}`)];
  const rows = series.map((one) => [
    one.series,
    roundsText(one.rounds),
    numberText(one.connections),
    ...COLUMNS.map((name) => cell(one, series, name)),
  ]);
  return tableOf(head, rows);
}

const RATIO_FIGURES: readonly FigureName[] = [
  "rate",
  "p50",
  "p99",
  "appCost",
  "clusterCost",
  "ready",
  "memoryLoaded",
];

/**
 * The section with the ratios of each series to its counterpart; empty if the run measured no counterpart.
 * @param counterpart returns the name unchanged if the series has none
 */
function ratioSection(
  { series }: Result,
  title: string,
  counterpart: (name: string) => string,
): readonly string[] {
  const ratioCell = (name: string, figure: FigureName): string => {
    const ratio = ratioOf(series, { series: name, figure }, { series: counterpart(name), figure });
    return ratio === undefined ? "" : spreadText(ratio, (value) => `${numberText(value)} ×`);
  };
  const names = series
    .map((one) => one.series)
    .filter(
      (name) => counterpart(name) !== name && RATIO_FIGURES.some((figure) => ratioCell(name, figure) !== ""),
    );
  if (names.length === 0) return [];
  const figures = RATIO_FIGURES.filter((figure) => names.some((name) => ratioCell(name, figure) !== ""));
  const rows = names.map((name) => [name, ...figures.map((figure) => ratioCell(name, figure))]);
  return [
    `## Ratios to ${title}\n`,
    `Each figure divided by ${title}'s. Higher is better for \`rate\`, and lower for the others.\n`,
    `${tableOf(["series", ...figures], rows)}\n`,
  ];
}

/** The list of the machine, the versions and the contenders. */
function headText(result: Result): string {
  const { machine, versions, participants, world } = result;
  const slow = [
    world.fsyncMs > 0 ? `each sync ${world.fsyncMs} ms slower` : "",
    world.rttMs > 0 ? `${world.rttMs} ms between nodes and back` : "",
    world.memoryMb === undefined ? "" : `a memory limit of ${world.memoryMb} MiB`,
  ].filter((text) => text !== "");
  const lines = [
    `${result.began}, ${numberText(result.tookSeconds)} s`,
    `${machine.cpu}, ${machine.cores} cores, ${machine.memoryGb} GB; ${machine.distribution}, ${machine.kernel}; ` +
      `data on ${machine.filesystem}; load average before: ${machine.loadBefore.toFixed(2)}`,
    `${result.secondsPerWorkload} s of each workload unless its description gives a time${result.quick ? ", the short form" : ""}`,
    ...(slow.length > 0 ? [`Raftally's nodes were made slower: ${slow.join(", ")}`] : []),
    Object.entries(versions)
      .map(([name, version]) => `${name} ${version}`)
      .join(", "),
    ...participants.map(({ name, about, availability }) =>
      availability.available
        ? `${name}: ${availability.version}; ${about}`
        : `${name}: SKIPPED: ${availability.reason}`,
    ),
  ];
  return lines.map(listItem).join("\n");
}

/** The command as a shell block. Continuation lines are not indented, because they may continue a list of series. */
function commandBlock(command: string): string {
  const lines = command.match(/.{1,120}(?:[ ,]|$)|.+/g) ?? [];
  return ["```sh", lines.join("\\\n"), "```\n"].join("\n");
}

/** The whole report. */
export function reportOf(result: Result): string {
  const doubts = doubtsOf(result.machine).map((doubt) => `\n**${doubt}**\n`);
  const parts = [
    "# Benchmark\n",
    commandBlock(result.command),
    `${headText(result)}\n`,
    ...doubts,
    "## Figures\n",
    "Medians over the rounds, with their ranges in brackets.\n",
    `${figuresTable(result)}\n`,
    ...troublesOf(result).map((trouble) => `- ${trouble}\n`),
    ...ratioSection(result, "the baseline", baselineName),
    ...ratioSection(result, "Redis", (name) => name.replace(/^\w+-app\//, "redis-app/")),
    ...ratioSection(result, "Redis with WAITAOF", (name) => name.replace(/^raftally-app\//, "waitaof-app/")),
    ...ratioSection(result, "PostgreSQL", (name) => name.replace(/^raftally-app\//, "postgres-app/")),
    "## Workloads\n",
    "`cpu` is the load generator's own CPU use. `FIGURES` in `bench/types.ts` defines the other figures.\n",
    `${result.series.map((series) => workloadItem(series, result)).join("\n")}\n`,
  ];
  return parts.join("\n");
}
