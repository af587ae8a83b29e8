/** The cluster settings. They are few and small, so all of them are in memory from their first use. */

import { compareKeys } from "../key-order.ts";
import type { Flush, StoredRows } from "./stored-rows.ts";

export class SettingRows {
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

  beginFlush(): Flush["settings"] {
    const changes = this.#dirty;
    this.#dirty = new Map();
    return changes;
  }

  #loaded(): Map<string, string> {
    this.#values ??= new Map(this.#stored.settings().map(({ name, value }) => [name, value]));
    return this.#values;
  }
}
