/**
 * A value column with an unknown name is chosen by the first rows. In a long file, another column can be empty there, or say
 * "not kept" throughout, and show only later that it could be the value too.
 */

import { type Column, isValueName, refuseRivals } from "./columns.ts";
import { describeContent } from "./content.ts";
import type { LayoutOptions } from "./layout.ts";

/** This many different cells show what a column holds. */
const CELLS_MAX = 20;
/** A longer cell is no number, so its start is enough. */
const CHARACTERS_MAX = 256;

/** Collects the different cells of the ignored columns that the first rows have left open, during one pass over the file. */
export class LateRivals {
  readonly #value: Column;
  readonly #options: LayoutOptions;
  readonly #cells = new Map<Column, Set<string>>();
  #isOpen: boolean;

  constructor(value: Column, options: LayoutOptions) {
    this.#value = value;
    this.#options = options;
    this.#isOpen = options.valueColumn === undefined && !isValueName(value.name);
  }

  /** False if the user or a usual name has chosen the value, and after the first pass. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  add(column: Column, cell: string | undefined): void {
    if (cell === undefined) return;
    const cells = this.#cells.getOrInsertComputed(column, createCells);
    const start = cell.slice(0, CHARACTERS_MAX);
    // The copy keeps the set from retaining the chunk of the file that the cell is a slice of.
    if (cells.size < CELLS_MAX && !cells.has(start)) cells.add(Buffer.from(start).toString());
  }

  /** @throws {ImportError} if one of the columns could be the value. */
  finish(noun: "column" | "field"): void {
    if (!this.#isOpen) return;
    const columns = [...this.#cells].map(([column, cells]) => ({
      ...column,
      ...describeContent([...cells], column.name),
    }));
    refuseRivals({ value: this.#value }, [this.#value, ...columns], this.#options, noun);
    this.#isOpen = false;
  }
}

const createCells = (): Set<string> => new Set();
