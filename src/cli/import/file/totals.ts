/** Finds the total and subtotal rows that spreadsheets, reports and SQL's ROLLUP add to a table. */

import { type Amount, FINE_UNIT, toExact } from "../numbers/rounding.ts";
import { ImportError } from "../report/findings.ts";

/** Limits the memory for a file that consists of labels. */
const CANDIDATE_ROWS_MAX = 250_000;

/** The words for a total in the languages of common spreadsheets. */
const WORD = [
  "totals?|sub-?totals?|sum|overall|summe|gesamt|insgesamt|gesamtsumme|zwischensumme|(?:gesamt|teil)?ergebnis",
  "somme|sous-total|totaux|suma|soma|totale[sn]?|somma|(?:eind|sub)?totaal|summa|totalsumma|totalt|i alt|yhteensä",
  "razem|ogółem|celkem|součet|spolu|összesen|végösszeg|toplam|итого?|всего|разом|всього|σύνολο|jumlah|tổng",
  "合計|合计|総計|总计|總計|小計|小计|集計|합계|총합계|المجموع|الإجمالي",
].join("|");
const QUALIFIER = "général|general|geral|generale|complessivo|końcowa";
/** Matches a key that is only a label. ROLLUP writes NULL, and the empty key stands for an empty cell. */
const LABEL = new RegExp(
  `^(?:(?:(?:grand|общий|genel) )?(?:${WORD})(?: (?:${QUALIFIER}))? ?:?|all|null|\\\\N|)$`,
  "i",
);
/** Matches a key that starts or ends with a label, such as `Fruit Total`. */
const WITH_LABEL = new RegExp(`^(?:${WORD}):? | (?:${WORD}):?$`, "i");
/** Matches labels that mark a total even if its value is not the sum, as with averages or distinct users. */
const UNMISTAKABLE = /^(?:grand total|gesamtergebnis|total (?:général|general|geral)|общий итог):?$/i;

export function isTotalLabel(text: string): boolean {
  return !/^(?:all)?$/i.test(text) && LABEL.test(text);
}

export interface Total {
  readonly line: number;
  readonly key: string;
  readonly value: bigint;
  /** Whether the value is the sum of other rows. */
  isSum: boolean;
  /** Whether both the key and the value indicate a total. One of them alone is only a hint. */
  isLikely: boolean;
  /** Whether the evidence is too weak to stop the import, as in the rows 1, 2 and 3. */
  readonly mayBeChance?: boolean;
}

interface Sum {
  value: bigint;
  rows: number;
}

/** Receives the rows of a table in order, and keeps those that may be totals. */
export class TotalFinder {
  readonly #found: Total[] = [];
  /** The rows that are not totals. */
  readonly #all: Sum = { value: 0n, rows: 0 };
  /** The rows since the last total. */
  #group: Sum = { value: 0n, rows: 0 };
  /** The first row, if it has a label. Some reports put the total at the top. */
  #top: { readonly line: number; readonly key: string; readonly value: bigint } | undefined;
  /** The latest row with a key such as `Fruit Total`, and the rows since. Some reports put a subtotal above its group. */
  #heading:
    | { readonly line: number; readonly key: string; readonly value: bigint; readonly below: Sum }
    | undefined;
  /** The latest row, if it has no label but is the sum of all rows above. */
  #unlabeled: Total | undefined;
  /** The rows that equal a sum, but whose label could be an ordinary key, and the sum of their values. */
  #words: { readonly rows: Total[]; value: bigint } = { rows: [], value: 0n };
  #largest = 0n;
  #lastLine = 0;
  readonly #isRounded: boolean;

  /** @param isRounded - compares the fine amounts before rounding, because rounded rows do not add up to their rounded total. */
  constructor(isRounded: boolean) {
    this.#isRounded = isRounded;
  }

  #measure(amount: Amount): bigint {
    return this.#isRounded ? toExact(amount) : amount.value;
  }

  /** The program that wrote a total of long fractions has usually rounded it too. */
  #equals(a: bigint, b: bigint): boolean {
    return this.#isRounded ? 2n * (a < b ? b - a : a - b) < FINE_UNIT : a === b;
  }

  /** Returns whether the row is the sum of rows above it and has a label. */
  add(line: number, key: string, amount: Amount): boolean {
    const value = this.#measure(amount);
    const isLabel = LABEL.test(key);
    const hasLabel = isLabel || (key.includes(" ") && WITH_LABEL.test(key));
    const matches = (sum: Sum): boolean =>
      sum.rows > 0 && this.#equals(sum.value, value) && amount.value !== 0n;
    if (this.#found.length > CANDIDATE_ROWS_MAX)
      throw new ImportError(
        `More than ${CANDIDATE_ROWS_MAX} rows look like totals.`,
        "--totals keep, or remove them",
      );
    if (isLabel && !matches(this.#group) && this.#equals(this.#all.value + this.#words.value, value)) {
      // This total includes the earlier candidates, so they are counters that equal a sum by chance.
      for (const row of this.#words.rows) [row.isSum, row.isLikely] = [false, false];
      [this.#all.value, this.#words] = [value, { rows: [], value: 0n }];
    }
    this.#lastLine = line;
    const summed = matches(this.#all) ? this.#all : matches(this.#group) ? this.#group : undefined;
    this.#unlabeled = undefined;
    if (hasLabel) this.#closeHeading();
    else if (this.#heading !== undefined) {
      this.#heading.below.value += value;
      this.#heading.below.rows += 1;
    }
    if (hasLabel && summed !== undefined) {
      const row = { line, key, value, isSum: true, isLikely: summed.rows > 1 || UNMISTAKABLE.test(key) };
      this.#found.push(row);
      this.#group = { value: 0n, rows: 0 };
      if (isLabel && /^(?!sub)\p{L}+$/iu.test(key)) {
        this.#words.rows.push(row);
        this.#words.value += value;
      }
      return true;
    }
    if (hasLabel && !isLabel) this.#heading = { line, key, value, below: { value: 0n, rows: 0 } };
    if (hasLabel && this.#all.rows === 0 && key !== "") this.#top = { line, key, value };
    else if (isLabel) this.#found.push({ line, key, value, isSum: false, isLikely: UNMISTAKABLE.test(key) });
    else if (summed === this.#all && summed.rows > 1)
      this.#unlabeled = {
        line,
        key,
        value,
        isSum: true,
        isLikely: false,
        mayBeChance: summed.rows < 3 || amount.value < 100n,
      };
    this.count(amount);
    return false;
  }

  /** Adds a value to the sums. A total also includes the rows that cannot be imported. */
  count(amount: Amount): void {
    const value = this.#measure(amount);
    if (value > this.#largest) this.#largest = value;
    for (const sum of [this.#all, this.#group]) {
      sum.value += value;
      sum.rows += 1;
    }
  }

  #closeHeading(): void {
    if (this.#heading === undefined) return;
    const { line, key, value, below } = this.#heading;
    if (!this.#equals(value, 0n) && this.#equals(below.value, value))
      this.#found.push({ line, key, value, isSum: true, isLikely: below.rows > 1 });
    this.#heading = undefined;
  }

  /** The rows that may be totals, in the order of the file. */
  finish(): readonly Total[] {
    this.#closeHeading();
    const found = [...this.#found];
    if (this.#top !== undefined && found[0]?.line !== this.#top.line) {
      const { line, key, value } = this.#top;
      const isSum = !this.#equals(value, 0n) && this.#equals(this.#all.value, 2n * value);
      const isLikely = (isSum && this.#all.rows > 2) || UNMISTAKABLE.test(key);
      if (isSum || LABEL.test(key)) found.unshift({ line, key, value, isSum, isLikely });
    }
    if (this.#unlabeled !== undefined && !found.some(({ isSum }) => isSum)) found.push(this.#unlabeled);
    const sums = found.filter(({ isSum, isLikely }) => isSum || isLikely).length;
    return found.filter((row) => {
      if (row.key === "") return row.isSum;
      const isAtEdge = row.line === this.#lastLine || row.line === this.#top?.line;
      // A total of distinct users or of a longer list is not the sum, but no row exceeds it.
      const fits = row.isSum ? isAtEdge || sums > 1 : isAtEdge && sums === 0 && row.value >= this.#largest;
      return row.isLikely || (fits && this.#all.rows + found.length > 2);
    });
  }
}
