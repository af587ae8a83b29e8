import { describe, expect, it } from "vitest";
import { parseJson } from "../../src/base/index.ts";

describe("parseJson", () => {
  it("returns the value of valid JSON with surrounding whitespace", () => {
    expect(parseJson(' {"a":[1]}\r\n')).toEqual({ ok: true, value: { a: [1] } });
  });

  it.each([
    ["an empty string, and reports it as empty", "", expect.toBeMessage("empty")],
    ["a lone line break, and reports it as empty", "\r\n", expect.toBeMessage("empty")],
    [
      "text with a trailing comma, and reports the line and column of the error",
      '{\n  "secret": "hush",\n}',
      expect.toBeMessage("position", 3, 1),
    ],
    [
      "text without its closing brace, and reports the line and column of the error",
      '{"secret": "hush"',
      expect.toBeMessage("position", 1, 18),
    ],
    [
      "an unquoted value, and quotes only its first character in the error",
      '{"secret": hush}',
      expect.toBeMessage("character", '"h"', 1),
    ],
    ["an unfinished array, and reports it as truncated", "[1,\n2,\n", expect.toBeMessage("cut off", 2)],
  ])("rejects %s", (_, text, fault) => {
    expect(parseJson(text)).toEqual({ ok: false, fault });
  });

  it.each(["'1m'", "True", "tru", "[80,]", "“day”", "// none", ".5", "NaN", "1m", "", '"\\é"', "😀"])(
    "names the line of the invalid value <%s>, in any line and with any line ending",
    (value) => {
      for (const ending of ["\n", "\r\n", "\r"])
        for (let at = 0; at < 9; at += 1) {
          const lines = Array<string>(8).fill(`"a": [true, -1.5e3, ${JSON.stringify(value)}],`);
          const text = ["{", ...lines.toSpliced(at, 0, `"b": ${value},`), '"c": 1}'].join(ending);
          expect(parseJson(text)).toEqual({ ok: false, fault: expect.stringMatching(`line ${at + 2}\\b`) });
        }
    },
  );
});
