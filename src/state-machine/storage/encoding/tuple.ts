/** Declares a regular tuple once, for both its encoder and its decoder. The order of the fields is their order on disk. */

import * as wire from "./wire.ts";

export interface Field<Value> {
  encode(value: Value): wire.Wire;
  /** @throws {MalformedBytes} */
  decode(value: unknown): Value;
}

export const COUNT: Field<number> = { encode: (value) => value, decode: wire.decodeCount };
export const TEXT: Field<string> = { encode: wire.wireString, decode: wire.decodeString };
export const FLAG: Field<true | undefined> = optional<true>({ encode: () => true, decode: () => true });

export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    encode: (value) => (value === undefined ? undefined : field.encode(value)),
    decode: (value) => wire.decodeOptional(value, field.decode),
  };
}

export function list<Value>({ encode, decode }: Field<Value>): Field<readonly Value[]> {
  return { encode: (values) => values.map(encode), decode: (value) => wire.decodeArray(value).map(decode) };
}

/** @param absent - how the absent fields at the end are written. Released rows use both ways. */
export function tuple<Row>(
  fields: { readonly [Name in keyof Row]-?: Field<Row[Name]> },
  absent: "omitted" | "null" = "omitted",
): Field<Row> {
  const names = Object.keys(fields) as (keyof Row)[];
  const codecs: Field<unknown>[] = Object.values(fields);
  return {
    encode(row) {
      const values = codecs.map((codec, at) => codec.encode(row[names[at] as keyof Row]));
      return absent === "null" ? values : wire.wireTuple(values);
    },
    decode(value) {
      const values = wire.decodeArray(value);
      const row = {} as Record<keyof Row, unknown>;
      for (let at = 0; at < names.length; at++) row[names[at] as keyof Row] = codecs[at]?.decode(values[at]);
      return row as Row;
    },
  };
}
