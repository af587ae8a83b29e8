import { readFileSync } from "node:fs";

/**
 * Returns the seconds that each slow test file or step takes. The numbers only balance and order the work, so a missing
 * or outdated entry does no harm. `.ci/run --all --save-durations` rewrites them.
 */
export function readDurations(): ReadonlyMap<string, number> {
  const text = readFileSync(new URL("durations.tsv", import.meta.url), "utf8");
  return new Map(
    [...text.matchAll(/^(\d+)\t(.+)$/gm)].map(([, seconds, name = ""]) => [name, Number(seconds)]),
  );
}
