import { describe, expect, it } from "vitest";
import { encodingOf, parseJson } from "../../src/base/index.ts";

function swapped(text: string): Buffer {
  return Buffer.from(text, "utf16le").swap16();
}

describe("detecting the encoding of a text file", () => {
  it.each([
    ["an empty file", Buffer.from(""), "utf-8", ""],
    ["one character", Buffer.from("{"), "utf-8", "{"],
    ["UTF-8", Buffer.from("{é"), "utf-8", "{é"],
    ["UTF-8 with a BOM", Buffer.from("\ufeff{é"), "utf-8", "{é"],
    ["UTF-16LE with a BOM", Buffer.from("\ufeff{é", "utf16le"), "utf-16le", "{é"],
    ["UTF-16LE without a BOM", Buffer.from("{é", "utf16le"), "utf-16le", "{é"],
    ["UTF-16BE with a BOM", swapped("\ufeff{é"), "utf-16be", "{é"],
    ["UTF-16BE without a BOM", swapped("{é"), "utf-16be", "{é"],
  ])("from its first bytes lets TextDecoder decode %s", (_, bytes, encoding, text) => {
    expect(encodingOf(bytes)).toBe(encoding);
    expect(new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes)).toBe(text);
  });
});

describe("parseJson", () => {
  it("returns the value of valid JSON with surrounding whitespace", () => {
    expect(parseJson(' {"a":[1]}\r\n')).toEqual({ ok: true, value: { a: [1] } });
  });

  it.each([
    ["an empty string as empty", "", expect.toBeMessage("empty")],
    ["a lone line break as empty", "\r\n", expect.toBeMessage("empty")],
    [
      "a trailing comma by line and column",
      '{\n  "secret": "hush",\n}',
      expect.toBeMessage("position", 3, 1),
    ],
    [
      "a missing closing brace by line and column",
      '{"secret": "hush"',
      expect.toBeMessage("position", 1, 18),
    ],
    [
      "an unquoted value by its first character only",
      '{"secret": hush}',
      expect.toBeMessage("character", '"h"'),
    ],
    ["an unfinished array as truncated", "[1,", expect.toBeMessage("cut off")],
  ])("fails and reports %s", (_, text, fault) => {
    expect(parseJson(text)).toEqual({ ok: false, fault });
  });
});
