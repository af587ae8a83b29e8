/** Any valid text. `fc.string` with whole Unicode first makes a table of all characters, which takes a second. */

import * as fc from "fast-check";

const SURROGATES = { first: 0xd800, last: 0xdfff } as const;

const character = fc
  .oneof(fc.nat(0x7f), fc.nat(0xffff), fc.nat(0x10ffff))
  .filter((code) => code < SURROGATES.first || code > SURROGATES.last)
  .map((code) => String.fromCodePoint(code));

export function anyText(length: fc.ArrayConstraints = {}): fc.Arbitrary<string> {
  return fc.array(character, length).map((characters) => characters.join(""));
}
