/** Checks, previews and writes a file of records. Writing a record twice changes nothing, so a rerun sends all of them. */

import { setImmediate } from "node:timers/promises";
import { countOf, visible } from "../../../base/index.ts";
import { EXIT, printable, table } from "../../shared/index.ts";
import { refuseBadBytes } from "../file/bad-bytes.ts";
import { type Column, label, listNames } from "../file/columns.ts";
import { FENCE, isFenceRow, UNITS_ROW } from "../file/stray-lines.ts";
import { type Rounding, RoundingTotal } from "../numbers/rounding.ts";
import { Findings, ImportError, quote } from "../report/findings.ts";
import { agreed } from "../run/before-writing.ts";
import type { Run } from "../run/context.ts";
import { withProgress } from "../run/steps.ts";
import { KeyHashes } from "../values/duplicates.ts";
import type { Invalid } from "../values/entries.ts";
import { inGroups, toBatches } from "./batches.ts";
import type { RecordRow, Records } from "./read.ts";
import { readCell } from "./roles.ts";
import { type Condition, formatCondition, meetsCondition, parseConditions } from "./selection.ts";

export interface Item {
  readonly line: number;
  /** Equal for the rows that describe the same event or subject. */
  readonly identity: string;
  readonly rounding?: Rounding | undefined;
}

/** A valid row that `--where` leaves out. */
export type Unselected<T extends Item> = T & { readonly row: RecordRow };

export type Written = "imported" | "existing" | { readonly refusal: string };

export interface RecordKind<T extends Item> {
  /** By their titles in the preview. */
  readonly columns: Readonly<Record<string, readonly Column[]>>;
  /** The columns that `parse` reads, but the preview does not show. */
  readonly hiddenColumns?: readonly Column[];
  /** A column such as an event's type. If its cells differ, the user must select rows with `--where`. */
  readonly category: readonly Column[];
  /** Returns undefined for a row that has nothing to import. */
  readonly parse: (row: RecordRow) => T | Invalid | undefined;
  /** A cell for each of `columns`, and then any hidden cells. Two rows with the same identity and cells are duplicates. */
  readonly format: (item: T) => readonly string[];
  /** Either the error for rows that have the same identity but other cells, or a function that tells repeats apart. */
  readonly repeats: Invalid | ((item: T, occurrence: number) => T);
  readonly batchRows: number;
  /** Selects the items that depend on others, and so are written in a second pass. */
  readonly isDeferred?: (item: T) => boolean;
  /** Items of one group are cheaper to write together. They keep their order. */
  readonly toGroup?: (item: T) => string;
  /** The last lines of the preview. */
  readonly describe: () => readonly string[];
  /** Calls `onImported` as rows are imported, so that a batch that fails later is reported as partly written. */
  readonly write: (batch: readonly T[], onImported: (rows: number) => void) => Promise<readonly Written[]>;
}

const EXAMPLES = 5;

export class RecordImport<T extends Item> {
  readonly conditions: readonly Condition[];
  readonly #run: Run;
  readonly #records: Records;
  readonly #kind: RecordKind<T>;
  /** The columns of the category that `--where` does not name. */
  readonly #uniform: readonly Column[];
  readonly #errors = new Findings();
  readonly #notes = new Findings();
  readonly #skipped = { existing: 0, duplicates: 0, unselected: 0, bad: 0 };
  /** The lines that are valid by themselves, but are left out. */
  readonly #dropped = new Set<number>();
  /** The identities of the selected rows. */
  readonly #hashes = new KeyHashes();
  /** Undefined without `--round`. */
  readonly #rounding: RoundingTotal | undefined;
  #mayRepeat: ((identity: string) => boolean) | undefined;
  #category: string | undefined;
  #rows = 0;
  #hasDeferred = false;

  constructor(run: Run, records: Records, kind: RecordKind<T>) {
    this.#run = run;
    this.#records = records;
    this.#kind = kind;
    this.#rounding = run.values.round ? new RoundingTotal() : undefined;
    this.conditions = parseConditions(run.values.where, records.columns);
    this.#uniform = kind.category.filter(
      (own) => !this.conditions.some(({ columns }) => columns.includes(own)),
    );
  }

  /** @throws {ImportError} with the invalid or ambiguous lines. */
  async check(onItem?: (item: T) => void): Promise<void> {
    await this.#refuseBadBytes();
    for await (const rows of this.#records.rows())
      for (const row of rows) {
        if (row.kind === "skipped") {
          this.#notes.add(`${this.at(row.line)} is skipped: ${row.why}.`);
          continue;
        }
        this.#rows += 1;
        const item = row.kind === "data" ? this.#parse(row) : row;
        if (item === undefined) this.#skipped.unselected += 1;
        else if ("why" in item) this.#fail(row.line, item);
        else {
          this.#hashes.add(item.identity);
          this.#rounding?.add(item.rounding);
          this.#hasDeferred ||= this.#kind.isDeferred?.(item) === true;
          onItem?.(item);
        }
      }
    this.#mayRepeat = this.#hashes.suspects();
    const { repeats } = this.#kind;
    if (this.#mayRepeat !== undefined && "why" in repeats) await this.#dropRepeats(repeats);
    this.#errors.throwIfAny();
  }

  /** In a row that `--where` leaves out, only the cells of the conditions are used. */
  #refuseBadBytes(): Promise<void> {
    const { columns, hiddenColumns = [] } = this.#kind;
    const compared = this.conditions.flatMap((one) => (one.wanted[0] === "*" ? [] : one.columns));
    const used = [...compared, ...Object.values(columns).flat(), ...hiddenColumns, ...this.#uniform];
    return refuseBadBytes(this.#run.source, this.#records, (row) =>
      row.kind === "data"
        ? (this.isSelected(row) ? used : compared).map(({ index }) => row.cells[index])
        : [],
    );
  }

  /** Whether the row meets `--where`. */
  isSelected(row: RecordRow): boolean {
    return this.conditions.every((condition) => meetsCondition(row, condition));
  }

  #parse(row: RecordRow): T | Invalid | undefined {
    if (!this.isSelected(row)) return undefined;
    const item = this.#nameCause(row, this.#kind.parse(row));
    const category = this.#uniform;
    const own = item === undefined || "why" in item ? undefined : readCell(row, category);
    this.#category ??= own;
    if (own === undefined || own === this.#category) return item;
    const where = (cell = "*"): string => formatCondition({ columns: category, wanted: [cell] });
    throw new ImportError(
      `${this.at(row.line)} has ${quote(own)} in ${listNames(category)}, but earlier rows have ${quote(this.#category ?? "")}.`,
      `${where(this.#category)} to import one kind of row, or ${where()} to import all`,
    ).assuming({
      where: [this.#run.values.where ?? [], `${category.map(label).join("+")}=*`].flat().join(","),
    });
  }

  /** In a list of subjects, a fence would even be a valid row. */
  #nameCause(row: RecordRow, item: T | Invalid | undefined): T | Invalid | undefined {
    if (item === undefined) return undefined;
    if (isFenceRow(row.cells)) return FENCE;
    return "why" in item && row.line === this.#records.unitsLine ? UNITS_ROW : item;
  }

  async #dropRepeats({ why, advice }: Invalid): Promise<void> {
    const firsts = new Map<string, { readonly line: number; readonly text: string }>();
    for await (const batch of this.batches())
      for (const item of batch.filter(({ identity }) => this.#mayRepeat?.(identity))) {
        const { line, identity } = item;
        const text = this.#kind.format(item).join("\n");
        const first = firsts.get(identity);
        const earlier = this.at(first?.line ?? line).toLowerCase();
        if (first === undefined) firsts.set(identity, { line, text });
        else if (first.text !== text) this.reject(item, { why: `${earlier} ${why}`, advice });
        else {
          this.#drop(item);
          this.#skipped.duplicates += 1;
          this.#notes.add(`${this.at(line)} is skipped: it repeats ${earlier}.`);
        }
      }
  }

  /** Makes an item a bad row. */
  reject(item: T, invalid: Invalid): void {
    this.#drop(item);
    this.#fail(item.line, invalid);
  }

  #drop({ line, rounding }: T): void {
    this.#dropped.add(line);
    this.#rounding?.remove(rounding);
  }

  #fail(line: number, { why, advice }: Invalid): void {
    const isBad = !advice.startsWith("--");
    this.#skipped.bad += 1;
    if (isBad && this.#run.values.skipBadRows) this.#report(`${this.at(line)} is skipped: ${why}.`);
    else {
      if (isBad) this.#errors.alternative = "; or --skip-bad-rows to import the other rows";
      this.#errors.add(`${this.at(line)}: ${why}.`, advice);
    }
  }

  /** Reads the file again, and yields the items to write, in the file's order. */
  batches(isWanted?: (item: T) => boolean): AsyncGenerator<readonly T[], void, void> {
    return toBatches(this.#items(isWanted), this.#kind.batchRows);
  }

  /**
   * Reads the file again, and yields the unselected rows whose identity has the hash of a selected one.
   * @param isDistinct - yields only the first such row of each identity.
   */
  unselectedRepeats({
    isDistinct,
  }: {
    readonly isDistinct: boolean;
  }): AsyncGenerator<readonly Unselected<T>[], void, void> {
    return toBatches(this.#unselectedRepeats(isDistinct), this.#kind.batchRows);
  }

  async *#unselectedRepeats(isDistinct: boolean): AsyncGenerator<readonly Unselected<T>[], void, void> {
    const seen = new Uint8Array(this.#hashes.size);
    for await (const rows of this.#records.rows())
      yield rows.flatMap((row) => {
        if (row.kind !== "data" || this.isSelected(row)) return [];
        const item = this.#kind.parse(row);
        if (item === undefined || "why" in item) return [];
        const position = this.#hashes.find(item.identity);
        if (position === undefined || (isDistinct && seen[position] === 1)) return [];
        seen[position] = 1;
        return { ...item, row };
      });
  }

  async *#items(isWanted?: (item: T) => boolean): AsyncGenerator<readonly T[], void, void> {
    const { repeats } = this.#kind;
    const occurrences = new Map<string, number>();
    for await (const rows of this.#records.rows())
      yield rows.flatMap((row) => {
        let item = row.kind === "data" ? this.#parse(row) : undefined;
        if (item === undefined || "why" in item) return [];
        if (typeof repeats === "function") {
          const mayRepeat = this.#mayRepeat?.(item.identity) === true;
          const occurrence = mayRepeat ? (occurrences.get(item.identity) ?? 0) + 1 : 1;
          if (mayRepeat) occurrences.set(item.identity, occurrence);
          item = repeats(item, occurrence);
        }
        return this.#dropped.has(item.line) || isWanted?.(item) === false ? [] : item;
      });
  }

  async *#batchesToWrite(): AsyncGenerator<readonly T[], void, void> {
    const { isDeferred, toGroup, batchRows } = this.#kind;
    const passes = [this.#items(isDeferred && ((item) => !isDeferred(item)))];
    if (this.#hasDeferred) passes.push(this.#items(isDeferred));
    for (const items of passes) yield* toBatches(toGroup ? inGroups(items, toGroup) : items, batchRows);
  }

  /** Previews, asks and writes. Returns the exit code. */
  async finish(): Promise<number> {
    const { source, values, terminal } = this.#run;
    const rows = this.#rows;
    const skipped = this.#skipped;
    this.#errors.throwIfAny();
    const total = rows - skipped.bad - skipped.duplicates - skipped.unselected;
    if (total === 0)
      throw new ImportError("The file has no rows to import.", "check the file, and any --where");
    await this.#preview();
    if (values.dryRun) return EXIT.done;
    if (!values.yes && !(await agreed(terminal, source.name))) return EXIT.refused;
    const imported = await withProgress(this.#run, total, (onDone) => this.#write(total, onDone));
    const reasons = [
      `${skipped.existing.toLocaleString("en")} already in the cluster`,
      countOf(skipped.duplicates, "duplicate"),
      `${skipped.unselected.toLocaleString("en")} not selected`,
      countOf(skipped.bad, "bad row"),
    ].filter((reason) => !reason.startsWith("0"));
    const all = `${countOf(rows, "row")} imported`;
    if (values.json) terminal.out(JSON.stringify({ rows, imported, skipped, rounding: this.#rounding }));
    else
      terminal.out(
        imported === rows ? all : `${imported.toLocaleString("en")} of ${all}: skipped ${reasons.join(", ")}`,
      );
    return skipped.bad > 0 && !values.skipBadRows ? EXIT.failed : EXIT.done;
  }

  async #preview(): Promise<void> {
    const { name, columns: all, notes } = this.#records;
    const { columns, format, describe } = this.#kind;
    const sources = Object.entries(columns).flatMap(([title, own]) =>
      own.length === 0 ? [] : `${title}s from ${quote(own.map(label).join("+"))}`,
    );
    this.#report(`${name}: ${countOf(this.#rows, "row")}, ${sources.join(", ")}.`);
    const titles = Object.keys(columns).map((title) => ({ title, widthMax: 60 }));
    for await (const batch of this.batches()) {
      const cells = batch.slice(0, EXAMPLES).map((item) => format(item).map((cell) => visible(cell)));
      for (const line of table(titles, cells)) this.#run.terminal.error(`  ${line}`);
      break;
    }
    const used = [
      ...Object.values(columns).flat(),
      ...this.#kind.category,
      ...this.conditions.flatMap((one) => one.columns),
    ];
    const ignored = all.filter((column) => !used.includes(column));
    if (ignored.length > 0) this.#report(`Ignored columns: ${listNames(ignored)}.`);
    if (this.#skipped.unselected > 0)
      this.#report(`Not selected: ${countOf(this.#skipped.unselected, "row")}.`);
    if (this.#rounding !== undefined) this.#report(this.#rounding.describe(this.#run.values.scale));
    for (const line of [...notes, ...this.#notes.lines(), ...describe()]) this.#report(line);
  }

  /** Reads the next batch while one is being written. Only one is written at a time, so that a subject's events keep their order. */
  async #write(total: number, onDone: (rows: number) => void): Promise<number> {
    let imported = 0;
    let unchanged = 0;
    const write = async (batch: readonly T[]): Promise<void> => {
      const results = await this.#kind.write(batch, (rows) => {
        imported += rows;
        onDone(imported + unchanged);
      });
      for (const [index, result] of results.entries()) {
        if (result === "imported") continue;
        unchanged += 1;
        this.#skipped[result === "existing" ? result : "bad"] += 1;
        if (typeof result === "object")
          this.#report(`${this.at(batch[index]?.line ?? 0)} was refused: ${result.refusal}`);
      }
      onDone(imported + unchanged);
    };
    let writing: Promise<void> | undefined;
    try {
      for await (const batch of this.#batchesToWrite()) {
        await writing;
        writing = write(batch);
        // The request leaves before parsing takes the thread. An error is thrown by the next `await writing`.
        writing.catch(() => undefined);
        await setImmediate();
      }
    } finally {
      await writing;
    }
    if (imported + unchanged !== total)
      throw new ImportError("The file changed during the import.", "import a copy of the file");
    return imported;
  }

  /** Names a position in the file, such as "Line 7". */
  at(line: number): string {
    return `${this.#records.unit} ${line}`;
  }

  #report(sentence: string): void {
    this.#run.terminal.error(printable(sentence));
  }
}
