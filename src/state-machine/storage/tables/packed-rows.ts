/** Keyed tables whose rows have one value, a MessagePack array. */

import { crc32c, digestAdd, digestRemove, type Hash52, hash52 } from "../../../base/index.ts";
import type { OpenTotals, Totals } from "../../types.ts";
import * as wire from "../encoding/wire.ts";
import { WireWriter } from "../encoding/wire-writer.ts";
import { KeyedRows, type KeyedTable, keyedTable } from "./keyed-rows.ts";
import type { StoredRows, WorkingSetOptions } from "./table.ts";

type Values = [Uint8Array];
export type Digest = Pick<OpenTotals, "digest">;
export type PackedTable<Rows> = Omit<KeyedTable<Values>, "open"> & {
  open(stored: StoredRows, totals: Totals, options: WorkingSetOptions): Rows;
};

/** The memory of a `Uint8Array`, apart from its bytes. */
const ARRAY_BYTES = 200;

/** @param column - the name of the column that has the arrays. */
export function packedTable<Rows extends PackedRows>(
  name: string,
  column: string,
  open: (table: KeyedTable<Values>, stored: StoredRows, options: WorkingSetOptions) => Rows,
  format: number = 4,
): PackedTable<Rows> {
  const table = {
    ...keyedTable<Values>({
      name,
      format,
      schema: `CREATE TABLE ${name} (
    key TEXT NOT NULL, member TEXT NOT NULL, ${column} BLOB NOT NULL, hash INTEGER NOT NULL, PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;`,
      columns: ["key", "member", column],
      decodeValues: ([bytes]) => (bytes instanceof Uint8Array ? [bytes] : undefined),
      valueBytes: ([bytes]) => ARRAY_BYTES + bytes.length,
      hash: ({ set, id, values: [bytes] }) => hash52([name, set, id, bytes.length, crc32c(bytes)]),
    }),
    hexColumn: column,
    open: (stored: StoredRows, _: Totals, options: WorkingSetOptions): Rows => open(table, stored, options),
  };
  return table;
}

const scratch = new WireWriter();

const SLAB_BYTES = 16_384;

export class PackedRows extends KeyedRows<Values> {
  /** The latest read from the disk, because a change reads its row again for the old hash. */
  #latest: { readonly set: string; readonly id: string; readonly values: Values | undefined } | undefined;

  protected override read(set: string, id: string): Values | undefined {
    if (this.#latest?.id !== id || this.#latest.set !== set)
      this.#latest = { set, id, values: super.read(set, id) };
    return this.#latest.values;
  }

  override endFlush(): void {
    this.#latest = undefined;
    super.endFlush();
  }

  fields(set: string, id: string): readonly unknown[] | undefined {
    const values = this.get(set, id);
    return values && wire.unpackArray(values[0]);
  }

  /** Stores or replaces a row, and updates the digest. @param fields - undefined deletes the row. */
  replace(totals: Digest, set: string, id: string, fields: wire.Wire): void {
    const before = this.get(set, id);
    if (before !== undefined) {
      totals.digest = digestRemove(totals.digest, this.table.hash({ set, id, values: before }));
      if (fields === undefined) this.delete(set, id);
    }
    if (fields !== undefined) this.insert(totals, set, id, fields);
  }

  /** Removes at most `limit` rows of a set. Returns the number removed. */
  removeLowest(totals: Digest, set: string, limit: number): number {
    return this.deleteLowest(set, limit, (id, values) => {
      totals.digest = digestRemove(totals.digest, this.table.hash({ set, id, values }));
    });
  }

  protected hash(set: string, id: string, fields: wire.Wire): Hash52 {
    scratch.clear();
    scratch.value(fields);
    return this.table.hash({ set, id, values: [scratch.view()] });
  }

  /** Like {@link replace}, for a row that does not exist. */
  insert(totals: Digest, set: string, id: string, fields: wire.Wire): void {
    scratch.clear();
    scratch.value(fields);
    const bytes = scratch.takeShared(SLAB_BYTES);
    this.add(set, id, bytes);
    totals.digest = digestAdd(totals.digest, this.table.hash({ set, id, values: [bytes] }));
  }
}
