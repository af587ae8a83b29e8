/** The cluster settings. They are few and small, so all of them are in memory from their first use. */

import { type Hash52, hash52 } from "../../../base/index.ts";
import { compareKeys } from "../../keys.ts";
import type { SettingRow } from "../../types.ts";
import type { StoredRows, Table } from "../tables/table.ts";

export const SETTINGS: Table<SettingRow, SettingChanges, SettingRows> = {
  name: "settings",
  format: 3,
  schema: `CREATE TABLE settings (
    name TEXT PRIMARY KEY, value TEXT NOT NULL, hash INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;`,
  columns: ["name", "value"],
  keyColumns: 1,
  count: ({ settings }) => settings,
  decode: ([name, value]) =>
    typeof name === "string" && typeof value === "string" ? { name, value } : undefined,
  hash: settingRowHash,
  open: (stored) => new SettingRows(stored),
  write(changes, writer) {
    for (const [name, value] of changes) {
      if (value === undefined) writer.delete(name);
      else writer.put([{ name, value }], (row, to) => to.push(name, value, settingRowHash(row)));
    }
  },
};

const HASH_TAG = 8;

export function settingRowHash({ name, value }: SettingRow): Hash52 {
  return hash52([HASH_TAG, name, value]);
}

/** The new value of each changed setting; undefined for a deleted one. */
type SettingChanges = ReadonlyMap<string, string | undefined>;

export class SettingRows {
  readonly bytes: number = 0;
  readonly unflushedBytes: number = 0;
  readonly #stored: StoredRows;
  #values: Map<string, string> | undefined;
  #dirty: Map<string, string | undefined> = new Map();

  constructor(stored: StoredRows) {
    this.#stored = stored;
  }

  get dirtyRows(): number {
    return this.#dirty.size;
  }

  get(name: string): string | undefined {
    return this.#loaded().get(name);
  }

  /** All settings, sorted by the bytes of their names. */
  all(): ReadonlyMap<string, string> {
    return new Map([...this.#loaded()].sort(([a], [b]) => compareKeys(a, b)));
  }

  /** @param value - undefined deletes the setting. */
  set(name: string, value: string | undefined): void {
    if (value === undefined) this.#loaded().delete(name);
    else this.#loaded().set(name, value);
    this.#dirty.set(name, value);
  }

  beginFlush(): SettingChanges {
    const changes = this.#dirty;
    this.#dirty = new Map();
    return changes;
  }

  endFlush(): void {
    // The flushed values stay in memory.
  }

  #loaded(): Map<string, string> {
    this.#values ??= new Map(Array.from(this.#stored.all(SETTINGS), ({ name, value }) => [name, value]));
    return this.#values;
  }
}
