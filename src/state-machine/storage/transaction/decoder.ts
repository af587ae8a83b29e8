/** Decodes the operations of one table of definitions, by their tags. */

import { assert } from "../../../base/index.ts";
import * as wire from "../encoding/wire.ts";
import { MalformedBytes } from "../encoding/wire.ts";
import type { Definition } from "./definition.ts";

type Row<Op> = Pick<Definition<Op>, "tags" | "decode" | "inner">;

export class Decoder<Op> {
  readonly #byTag: Row<Op>[] = [];

  constructor(table: Readonly<Record<string, Row<Op>>>) {
    for (const row of Object.values(table))
      for (const tag of row.tags) {
        assert(this.#byTag[tag] === undefined, "operations: each tag belongs to one kind");
        this.#byTag[tag] = row;
      }
  }

  /** @throws {MalformedBytes} */
  decode(value: unknown): Op {
    const fields = wire.decodeArray(value);
    return this.#find(fields[0]).decode(fields);
  }

  /** Checks only the tags of an operation and of the operations in it. @throws {MalformedBytes} */
  assertKnown(value: unknown): void {
    const [tag, parts] = wire.decodeArray(value);
    const { inner } = this.#find(tag);
    if (inner !== undefined) for (const part of wire.decodeArray(parts)) inner.assertKnown(part);
  }

  #find(tag: unknown): Row<Op> {
    const row = typeof tag === "number" ? this.#byTag[tag] : undefined;
    if (row === undefined) throw new MalformedBytes("an operation of an unknown kind");
    return row;
  }
}
