import type { SubjectUsage } from "../../client/index.ts";

const MEANINGS = {
  distinct: "usage is the number of distinct IDs in the period, and each ID counts on its first day",
  peak: "usage is the period's highest reading, and a day or an event has only its rise",
};

/** The line that keeps a reader from taking the figures beside it for sums. */
export function formatMeasure(measure: NonNullable<SubjectUsage["measure"]>): string {
  return `measure ${measure}: ${MEANINGS[measure]}`;
}
