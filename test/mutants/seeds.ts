/** The simulator seed that killed each mutant. It is tried first, so an outdated one only costs the search for another. */

import { readFileSync, writeFileSync } from "node:fs";
import { MUTANTS } from "./catalogue.ts";

const FILE = new URL("seeds.json", import.meta.url);

export const KILLING_SEEDS: Readonly<Record<string, number>> = JSON.parse(readFileSync(FILE, "utf8"));

export function saveKillingSeeds(found: ReadonlyMap<string, number | undefined>): void {
  const seeds = MUTANTS.map(({ name }) => [name, found.get(name) ?? KILLING_SEEDS[name]]);
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(seeds), undefined, 2)}\n`);
}
