/** A data mutant may lose or change stored data, or lose a vote, so plain `.ci/run` must catch it. */

import { SEEDS_OF_EVERY_RUN } from "../../scripts/ci/jobs.ts";
import { type Mutant, readDocument, type Sources, testOf } from "./catalogue.ts";

/** These documents also cover code outside src/raft and src/store, such as the cache of state.db. */
const DOCUMENTS = ["durability.md", "snapshots.md", "store.md", "syncs.md", "write-back.md"];
const NAMES = new Set(DOCUMENTS.flatMap(readDocument).map(({ name }) => name));

/** Every mutant of Raft and the store is a data mutant, unless the catalogue says why it risks no data. */
export function isDataMutant({ name, exemption }: Mutant, changed: Sources): boolean {
  if (exemption !== undefined) return false;
  return NAMES.has(name) || [...changed.keys()].some((path) => /^src\/(?:raft|store)\//.test(path));
}

export function isTestOfEveryRun(declared: string): boolean {
  return !testOf(declared).file.endsWith(".long.test.ts");
}

export function isSeedOfEveryRun(seed: number | undefined): boolean {
  const { from, seeds } = SEEDS_OF_EVERY_RUN;
  return seed !== undefined && seed >= from && seed < from + seeds;
}
