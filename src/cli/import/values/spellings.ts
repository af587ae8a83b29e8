/** Finds subjects or keys that differ only in case, spaces, invisible characters, or an ending such as the `.0` of `1001.0`. */

import { visible } from "../../../base/index.ts";
import { Findings, quote } from "../report/findings.ts";
import { hashKey, KeyHashes } from "./duplicates.ts";

/**
 * pandas and spreadsheets write the number 1001 as `1001.0` or `1001,00`. `1.000` may be a thousand, and `1.2.0` and `v1.0` are
 * versions. Colons join the columns of a name, and a label's value follows `=`.
 */
const ZERO_FRACTION = /(?<=^|[:=])(?![0-9]{1,3}[.,]000(?::|$))([0-9]+)[.,]0+(?=:|$)/g;
const FINAL_PERIOD = /(?<=[\p{L}\p{M}\p{N}])\.(?=:|$)/gu;

function removeEndings(name: string): string {
  return /[.,]0*(?::|$)/.test(name) ? name.replace(FINAL_PERIOD, "").replace(ZERO_FRACTION, "$1") : name;
}

export function foldSpelling(name: string): string {
  const lower = name.normalize("NFKC").toLowerCase();
  return removeEndings(lower.replace(/[\s\p{Cf}]/gu, ""));
}

/** Finds the keys that differ only in an ending. It needs 16 bytes for each key that has one, as all keys of a file can. */
export class KeyEndings {
  readonly #stems = new KeyHashes();

  add(key: string): void {
    const stem = removeEndings(key);
    if (stem !== key) this.#stems.add(stem);
  }

  /**
   * Returns a test to call with each key of the file, or undefined if no key has an ending. The test is true if an earlier key had
   * another ending, or rarely if two hashes collide.
   */
  createTest(): ((key: string) => boolean) | undefined {
    if (this.#stems.size === 0) return undefined;
    this.#stems.sort();
    const firsts = new Float64Array(this.#stems.size);
    return (key) => {
      const position = this.#stems.find(removeEndings(key));
      if (position === undefined) return false;
      firsts[position] ||= hashKey(key);
      return firsts[position] !== hashKey(key);
    };
  }
}

export const OR_EXACT = "--exact-names to import the names as written, or correct the file";

export function refuseSpellings(names: Iterable<string>, noun: "subjects" | "keys" | "IDs" | "labels"): void {
  const spellings = new Map<string, string>();
  const errors = new Findings();
  for (const name of names) {
    const plain = foldSpelling(name);
    const first = spellings.get(plain);
    if (first === undefined) spellings.set(plain, name);
    else errors.add(`${quote(visible(first))} and ${quote(visible(name))} would be two ${noun}.`, OR_EXACT);
  }
  errors.throwIfAny();
}
