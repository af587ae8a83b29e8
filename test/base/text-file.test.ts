import { describe, expect, it } from "vitest";
import { encodingOf, parseJson } from "../../src/base/index.ts";

function swapped(text: string): Buffer {
  return Buffer.from(text, "utf16le").swap16();
}

describe("the encoding of a text file", () => {
  it.each([
    ["nothing", Buffer.from(""), "utf-8", ""],
    ["one character", Buffer.from("{"), "utf-8", "{"],
    ["UTF-8", Buffer.from("{é"), "utf-8", "{é"],
    ["UTF-8 with its mark", Buffer.from("\ufeff{é"), "utf-8", "{é"],
    ["UTF-16 with its mark", Buffer.from("\ufeff{é", "utf16le"), "utf-16le", "{é"],
    ["UTF-16 without", Buffer.from("{é", "utf16le"), "utf-16le", "{é"],
    ["UTF-16 the other way round, with its mark", swapped("\ufeff{é"), "utf-16be", "{é"],
    ["UTF-16 the other way round, without", swapped("{é"), "utf-16be", "{é"],
  ])("of %s is told from its first bytes, and TextDecoder does the rest", (_, bytes, encoding, text) => {
    expect(encodingOf(bytes)).toBe(encoding);
    expect(new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes)).toBe(text);
  });
});

describe("parseJson", () => {
  it("gives what the text holds", () => {
    expect(parseJson(' {"a":[1]}\r\n')).toEqual({ ok: true, value: { a: [1] } });
  });

  it.each([
    ["", expect.toBeMessage("empty")],
    ["\r\n", expect.toBeMessage("empty")],
    ['{\n  "secret": "hush",\n}', expect.toBeMessage("position", 3, 1)],
    ['{"secret": "hush"', expect.toBeMessage("position", 1, 18)],
    ['{"secret": hush}', expect.toBeMessage("character", '"h"')],
    ["[1,", expect.toBeMessage("cut off")],
  ])("says why %j is none, and quotes no more than a character", (text, fault) => {
    expect(parseJson(text)).toEqual({ ok: false, fault });
  });
});
