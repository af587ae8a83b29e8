/** Summarizes the rounds of one system as medians with their range. */

import { numberText, spreadText } from "../report/format.ts";
import { type Spread, spreadOf } from "../report/statistics.ts";
import type { MeasuredStep, Plan } from "./measure.ts";

type Figure = keyof MeasuredStep;
type Rounds = readonly (readonly MeasuredStep[])[];
type Loads = Pick<Plan, "rates" | "seconds">;

const COUNTS: readonly Figure[] = ["served", "refused", "timedOut", "failed", "unsent"];
const HEADINGS: Readonly<Record<Figure, string>> = {
  served: "served",
  refused: "refused",
  timedOut: "timed out",
  failed: "failed",
  unsent: "unsent",
  p50: "p50 ms",
  p99: "p99 ms",
  cores: "cores",
  httpActive: "HTTP thread active",
  httpCores: "HTTP thread cores",
  writesPerEntry: "writes per entry",
  lagMs: "generator lag ms",
};

/** Returns a figure at each rate, and divides the numbers of calls by the seconds. */
export function summarize(
  rounds: Rounds,
  figure: Figure,
  { rates, seconds }: Loads,
): readonly (Spread | undefined)[] {
  const divisor = COUNTS.includes(figure) ? seconds : 1;
  return rates.map((_, at) =>
    spreadOf(rounds.flatMap((steps) => steps[at]?.[figure] ?? []).map((value) => value / divisor)),
  );
}

export function formatTable(rounds: Rounds, loads: Loads): string {
  const columns = (Object.keys(HEADINGS) as Figure[])
    .map((figure) => ({ heading: HEADINGS[figure], spreads: summarize(rounds, figure, loads) }))
    .filter(({ spreads }) => spreads.some((spread) => spread !== undefined));
  const head = ["offered", ...columns.map(({ heading }) => heading)];
  const rows = loads.rates.map((rate, at) => [
    numberText(rate),
    ...columns.map(({ spreads }) => (spreads[at] === undefined ? "" : spreadText(spreads[at]))),
  ]);
  return [head, head.map(() => "---:"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}
