/**
 * Validates a whole file before anything is written, so that an error in its last line is reported before its first
 * line is imported.
 */

import { createHash } from "node:crypto";
import { visible } from "../../../base/index.ts";
import type { DataRow, Layout, Row } from "../file/layout.ts";
import { type Total, TotalFinder } from "../file/totals.ts";
import type { DecimalMark } from "../numbers/parse.ts";
import { RoundingTotal } from "../numbers/rounding.ts";
import { Findings, ImportError, quote } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { describeAssumption, findMark } from "../values/decimal-mark.ts";
import { KeyHashes } from "../values/duplicates.ts";
import {
  DAMAGED_KEY,
  type Entry,
  type EntryOptions,
  formatExpiry,
  hasExpired,
  type Invalid,
  parseEntry,
  parseValue,
} from "../values/entries.ts";
import { foldSpelling, KeyEndings, OR_EXACT, refuseSpellings } from "../values/spellings.ts";

export interface CheckOptions extends EntryOptions {
  /** Whether rows with the same key add up. */
  readonly add?: boolean | undefined;
  readonly exactNames?: boolean | undefined;
  /** Which of several rows with the same key to import. */
  readonly duplicates?: Values["duplicates"];
  /** Whether rows that look like totals are left out or imported. */
  readonly totals?: "skip" | "keep" | undefined;
  /** If set, bad rows are skipped, and this function receives a sentence about each. */
  readonly onBadRow?: ((sentence: string) => void) | undefined;
}

export interface Checked {
  /** The number of rows with data, including the skipped ones. */
  readonly rows: number;
  /** The numbers of rows that will be skipped. More rows may expire before they are written. */
  readonly skipped: Readonly<Record<"totals" | "duplicates" | "expired" | "bad", number>>;
  /** Identifies the set of bad rows, which depends on the options. Undefined if there are none. */
  readonly badRowsHash: string | undefined;
  /** A sentence about each skipped or doubtful line. */
  readonly notes: readonly string[];
  /** Undefined without `--round`. */
  readonly rounding: RoundingTotal | undefined;
  /** The first few entries, to show to the user. */
  readonly examples: readonly Entry[];
  /** The decimal mark of the file's numbers; undefined if point and comma give the same values. */
  readonly mark: DecimalMark | undefined;
  /** The time at which the expiries were checked, in Unix ms. */
  readonly checkedAt: number;
  /**
   * Yields the entries to write, in chunks. Expired entries are included, because a resumed import must form the same
   * batches as the first attempt.
   */
  readonly entries: () => AsyncGenerator<readonly Entry[], void, void>;
}

const EXAMPLES = 5;
const UNUSUAL_KEYS_MAX = 100_000;

/** @throws {ImportError} with the invalid or ambiguous lines. */
export async function check(layout: Layout, options: CheckOptions): Promise<Checked> {
  await refuseEmptyKeys(layout);
  const checker = new Checker(layout, options);
  for await (const rows of layout.rows()) {
    // Most files have only plain digits, and need no extra pass to find the decimal mark.
    if (options.mark === undefined && !checker.hasSearchedMark && /[.,]/.test(rows.map(readValue).join("")))
      checker.useMark(await findMark(layout, readValue, options));
    for (const row of rows) checker.add(row);
  }
  return await checker.finish();
}

/** Runs before the rows are checked, because the advice for single rows would import nothing. Stops at the first key. */
async function refuseEmptyKeys(layout: Layout): Promise<void> {
  let hasData = false;
  for await (const rows of layout.rows()) {
    if (rows.some((row) => row.kind === "data" && row.key !== undefined)) return;
    hasData ||= rows.some(({ kind }) => kind === "data");
  }
  if (!hasData) return;
  const { key, isCombined, likelyKeys } = layout.columns();
  const noun = layout.origin === "json" ? "field" : "column";
  throw new ImportError(
    `${isCombined ? "A part of the key" : `The key ${noun}`} ${quote(key)} is empty in every row.`,
    likelyKeys || `fill in the keys, or choose another ${noun} with --key-column`,
  );
}

/** A JSON export has no header that identifies it. */
export function isExport({ origin, columns }: Layout): boolean {
  return origin === "export" || (origin === "json" && columns().key === "key" && columns().value === "value");
}

export function readValue(row: Row): string {
  return (row.kind === "data" && row.value) || "";
}

const WHICH_TOTALS = "--totals skip to leave out total rows, or --totals keep to import them as counters";
const WHICH_DUPLICATES =
  "--add to add up rows with the same key, --duplicates first or --duplicates last to keep one, or another --key-column";

class Checker {
  hasSearchedMark = false;
  readonly #layout: Layout;
  #options: CheckOptions;
  readonly #now = Date.now();
  readonly #errors = new Findings();
  /** Each kind of note has its own list, so that many notes of one kind do not hide another kind. */
  readonly #notes = {
    lines: new Findings(),
    totals: new Findings(),
    duplicates: new Findings(),
    expired: new Findings(),
    doubts: new Findings(),
  };
  readonly #totals: TotalFinder;
  #rounding = new RoundingTotal();
  readonly #hashes = new KeyHashes();
  /** The folded keys that have invisible characters, or two endings. Comparing all keys would take too much memory. */
  readonly #unusualKeys = new Set<string>();
  readonly #endings = new KeyEndings();
  /** The lines of the totals and duplicates that are left out. */
  readonly #dropped = new Set<number>();
  readonly #badLines = createHash("sha256");
  #badRows = 0;
  #rows = 0;
  #lastKey = "";
  /** Whether the file may be an unedited export, whose rows are sorted by key and include no totals. */
  #isExport: boolean;

  constructor(layout: Layout, options: CheckOptions) {
    this.#layout = layout;
    this.#options = options;
    this.#totals = new TotalFinder(options.round === true);
    this.#isExport = layout.origin === "export";
  }

  useMark({ mark, assumed }: Awaited<ReturnType<typeof findMark>>): void {
    if (assumed !== undefined) this.#notes.doubts.add(describeAssumption(assumed, mark));
    this.hasSearchedMark = true;
    this.#options = { ...this.#options, mark };
  }

  add(row: Row): void {
    if (row.kind !== "skipped") this.#rows += 1;
    if (row.kind === "data") this.#addData(row);
    else if (row.kind === "invalid") this.#fail(row.line, row);
    else this.#notes.lines.add(`${this.#at(row.line)} is skipped: ${row.why}.`);
  }

  #addData(row: DataRow): void {
    const { line, key = "" } = row;
    const { add, duplicates, totals, mark } = this.#options;
    const entry = parseEntry(row, this.#options);
    const findsTotals = totals !== "keep";
    if ("why" in entry) {
      const amount = findsTotals ? parseValue(row.value ?? "", mark, this.#options) : entry;
      if (!("why" in amount) && key !== "") this.#totals.count(amount);
      if ("why" in amount || key !== "" || !this.#totals.add(line, key, amount)) this.#fail(line, entry);
      return;
    }
    if (findsTotals) this.#totals.add(line, key, entry);
    if (add !== true || duplicates !== undefined) this.#hashes.add(entry.key);
    // An export is sorted by UTF-8 bytes, which differs from the order of strings for some characters.
    this.#isExport &&= this.#lastKey < key || Buffer.from(this.#lastKey).compare(Buffer.from(key)) < 0;
    this.#lastKey = key;
    this.#noteEntry(entry);
    if (entry.isClockChange === true && !hasExpired(entry, this.#now))
      this.#notes.doubts.add(
        `${this.#at(line)}: a clock change skips or repeats this local time. It is read as ${formatExpiry(entry)}.`,
      );
    if (this.#options.exactNames) return;
    if (visible(key) !== key) this.#noteUnusual(key);
    this.#endings.add(key);
    if (DAMAGED_KEY.test(key) && !isExport(this.#layout))
      this.#errors.add(
        `${this.#at(line)}: the key ${quote(key)} lost characters when it was saved.`,
        OR_EXACT,
      );
  }

  #noteUnusual(key: string): void {
    if (this.#unusualKeys.size < UNUSUAL_KEYS_MAX) this.#unusualKeys.add(foldSpelling(key));
  }

  #noteEntry(entry: Entry): void {
    if (hasExpired(entry, this.#now)) this.#noteExpired(entry);
    else this.#rounding.add(entry.rounding);
  }

  #noteExpired(entry: Entry): void {
    const when = entry.expires === 0 ? "has expired" : `expired at ${formatExpiry(entry)}`;
    this.#notes.expired.add(`${this.#at(entry.line)} is skipped: ${quote(entry.key)} ${when}.`);
  }

  #at(line: number): string {
    return `${this.#layout.unit} ${line}`;
  }

  #fail(line: number, { why, advice }: Invalid): void {
    const { onBadRow } = this.#options;
    if (!advice.startsWith("--")) {
      if (onBadRow !== undefined) {
        this.#badRows += 1;
        this.#badLines.update(`${line},`);
        onBadRow(`${this.#at(line)} is skipped: ${why}.`);
        return;
      }
      this.#errors.alternative = "; or --skip-bad-rows to import the other rows";
    }
    const orHeader =
      line === this.#layout.assumedDataLine ? `, or use --header-line ${line} if it is the header` : "";
    this.#errors.add(`${this.#at(line)}: ${why}.`, advice + orHeader);
  }

  async finish(): Promise<Checked> {
    const totals = this.#totals.finish();
    this.#settleTotals(totals);
    await this.#settleDuplicates(new Set(totals.flatMap(({ line, isLikely }) => (isLikely ? line : []))));
    this.#errors.throwIfAny();
    if (this.#rows === this.#badRows)
      throw new ImportError(
        `The file has no ${this.#rows === 0 ? "" : "valid "}rows with counters.`,
        "check that it is the right file",
      );
    if (this.#dropped.size > 0 && (this.#notes.expired.count > 0 || this.#options.round)) {
      // A duplicate or a total that is left out must not also count as expired or rounded.
      this.#notes.expired = new Findings();
      this.#rounding = new RoundingTotal();
      for await (const entries of this.#entries()) for (const entry of entries) this.#noteEntry(entry);
    }
    await this.#compareSpellings();
    const notes = Object.values(this.#notes).flatMap((findings) => findings.lines());
    const { totals: skippedTotals, duplicates, expired } = this.#notes;
    return {
      rows: this.#rows,
      skipped: {
        totals: skippedTotals.count,
        duplicates: duplicates.count,
        expired: expired.count,
        bad: this.#badRows,
      },
      badRowsHash: this.#badRows === 0 ? undefined : this.#badLines.digest("hex"),
      notes,
      rounding: this.#options.round ? this.#rounding : undefined,
      examples: await this.#examples(),
      mark: this.#options.mark,
      checkedAt: this.#now,
      entries: () => this.#entries(),
    };
  }

  async #compareSpellings(): Promise<void> {
    if (isExport(this.#layout)) return;
    const hasOtherEnding = this.#endings.createTest();
    if (hasOtherEnding !== undefined)
      for await (const keys of this.#keys())
        for (const key of keys.filter(hasOtherEnding)) this.#noteUnusual(key);
    const similar = new Set<string>();
    for await (const keys of this.#unusualKeys.size === 0 ? [] : this.#keys())
      for (const key of keys) if (this.#unusualKeys.has(foldSpelling(key))) similar.add(key);
    refuseSpellings(similar, "keys");
  }

  /** Yields the keys to write as the file has them, without the prefix. */
  async *#keys(): AsyncGenerator<readonly string[], void, void> {
    const { keyPrefix = "" } = this.#options;
    for await (const entries of this.#entries()) yield entries.map(({ key }) => key.slice(keyPrefix.length));
  }

  #settleTotals(totals: readonly Total[]): void {
    const isJsonExport = isExport(this.#layout) && this.#layout.origin === "json";
    for (const { line, key, isSum, isLikely, mayBeChance } of totals) {
      const subject = key === "" ? "the row without a key" : quote(key);
      const what = `${subject} ${isSum ? "is the sum of other rows, and may be" : "may be"} a total`;
      // A total that was appended to an export may happen to keep the keys sorted.
      const isExported = isJsonExport || (this.#isExport && !(isLikely && key === this.#lastKey));
      if (this.#options.totals === "skip") {
        this.#dropped.add(line);
        this.#notes.totals.add(`${this.#at(line)} is skipped: ${isLikely ? `${subject} is a total` : what}.`);
      } else if (key === "" || !(isExported || mayBeChance))
        this.#errors.add(`${this.#at(line)}: ${what}.`, WHICH_TOTALS);
    }
  }

  /** @param totals - the lines of likely totals, which are reported as totals even if their label repeats. */
  async #settleDuplicates(totals: ReadonlySet<number>): Promise<void> {
    const isSuspect = this.#hashes.suspects();
    if (isSuspect === undefined) return;
    const { duplicates } = this.#options;
    const { longerKeys } = this.#layout.columns();
    const advice = longerKeys
      ? `${longerKeys} for keys of both columns, ${WHICH_DUPLICATES}`
      : WHICH_DUPLICATES;
    const kept = new Map<string, number>();
    for await (const entries of this.#entries()) {
      for (const { key, line } of entries) {
        if (!isSuspect(key) || totals.has(line)) continue;
        const earlier = kept.get(key);
        if (earlier === undefined || duplicates === "last") kept.set(key, line);
        if (earlier === undefined) continue;
        const [loser, winner] = duplicates === "last" ? [earlier, line] : [line, earlier];
        const why = `duplicate key ${quote(key)}, also in ${this.#at(winner).toLowerCase()}`;
        if (duplicates === undefined) this.#fail(line, { why, advice });
        else {
          this.#dropped.add(loser);
          this.#notes.duplicates.add(`${this.#at(loser)} is skipped: ${why}.`);
        }
      }
    }
  }

  async #examples(): Promise<readonly Entry[]> {
    const examples: Entry[] = [];
    for await (const entries of this.#entries()) {
      examples.push(
        ...entries.filter((entry) => !hasExpired(entry, this.#now)).slice(0, EXAMPLES - examples.length),
      );
      if (examples.length === EXAMPLES) break;
    }
    return examples;
  }

  async *#entries(): AsyncGenerator<readonly Entry[], void, void> {
    const isChecked = this.#errors.count + this.#badRows === 0;
    for await (const rows of this.#layout.rows()) {
      yield rows.flatMap((row) => {
        if (row.kind === "skipped" || this.#dropped.has(row.line)) return [];
        const entry = row.kind === "data" ? parseEntry(row, this.#options) : row;
        if (!("why" in entry)) return entry;
        if (!isChecked) return [];
        throw new ImportError(
          `${this.#at(row.line)} changed during the import.`,
          "import a copy of the file",
        );
      });
    }
  }
}
