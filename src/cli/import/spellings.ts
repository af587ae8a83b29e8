/** Finds subjects or keys that differ only in case, spaces or invisible characters. */

import { visible } from "../../base/index.ts";
import { Findings, quote } from "./findings.ts";

export function foldSpelling(name: string): string {
  const lower = name.normalize("NFKC").toLowerCase();
  return lower.replace(/[\s\p{Cf}]/gu, "");
}

export function warnOfSpellings(names: Iterable<string>, noun: "subjects" | "keys"): readonly string[] {
  const [spellings, warnings] = [new Map<string, string>(), new Findings()];
  for (const name of names) {
    const plain = foldSpelling(name);
    const first = spellings.get(plain);
    if (first === undefined) spellings.set(plain, name);
    else warnings.add(`Warning: ${quote(visible(first))} and ${quote(visible(name))} count as two ${noun}.`);
  }
  return warnings.lines();
}
