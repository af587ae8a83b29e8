/** Splits the long lists of a flush into pieces, because cloning them in one message would hold up applies. */

import type { Flush } from "../../state-machine/index.ts";

/** Cloning this many values takes 1 to 2 ms. */
export const PIECE_VALUES = 8_192;

/** A part of the list `field` in the changes of `table`. */
export interface FlushPiece {
  readonly kind: "piece";
  readonly table: string;
  readonly field: string;
  /** Each byte array is replaced by its length, because cloning it would copy the whole buffer that it shares. */
  readonly values: unknown[];
  /** The positions of the byte arrays in `values`. */
  readonly blobs: readonly number[];
  readonly bytes: Uint8Array;
}

/** Returns the flush with its long lists emptied, and a function that packs each piece of those lists. */
export function splitFlush(flush: Flush): { readonly rows: Flush; readonly pieces: (() => FlushPiece)[] } {
  const rows = new Map(flush);
  const pieces: (() => FlushPiece)[] = [];
  for (const [table, changes] of flush)
    for (const [field, list] of Object.entries(changes as object)) {
      if (!Array.isArray(list) || list.length <= PIECE_VALUES) continue;
      rows.set(table, { ...(rows.get(table) as object), [field]: [] });
      for (let at = 0; at < list.length; at += PIECE_VALUES)
        pieces.push(() => packPiece(table, field, list.slice(at, at + PIECE_VALUES)));
    }
  return { rows, pieces };
}

function packPiece(table: string, field: string, values: unknown[]): FlushPiece {
  const blobs: number[] = [];
  const parts: Uint8Array[] = [];
  values.forEach((value, at) => {
    if (!(value instanceof Uint8Array)) return;
    blobs.push(at);
    parts.push(value);
    values[at] = value.length;
  });
  return { kind: "piece", table, field, values, blobs, bytes: Buffer.concat(parts) };
}

/** Refills the lists that {@link splitFlush} has emptied. */
export function joinFlush(rows: Flush, pieces: readonly FlushPiece[]): void {
  for (const { table, field, values, blobs, bytes } of pieces) {
    let end = 0;
    for (const at of blobs) {
      const start = end;
      end += values[at] as number;
      values[at] = bytes.subarray(start, end);
    }
    (rows.get(table) as Record<string, unknown[]>)[field]?.push(...values);
  }
}
