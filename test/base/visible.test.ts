import { describe, expect, it } from "vitest";
import { visible } from "../../src/base/index.ts";

describe("escaping text for display", () => {
  it.each([
    ["a no-break space", "visits\u00a0", "visits<U+00A0>"],
    ["a zero-width space", "vi\u200bsits", "vi<U+200B>sits"],
    ["a byte order mark", "\ufeffvisits", "<U+FEFF>visits"],
    ["a soft hyphen", "vis\u00adits", "vis<U+00AD>its"],
    ["bidirectional controls", "a\u202eb\u2066", "a<U+202E>b<U+2066>"],
    ["leading and trailing spaces", "  a  b  ", "<U+0020><U+0020>a  b<U+0020><U+0020>"],
    ["a lone space", " ", "<U+0020>"],
    ["a tab and an escape character", "a\tb\u001b[2J", "a<U+0009>b<U+001B>[2J"],
    ["Unicode spaces and a line separator", "a\u3000b\u2009c\u2028", "a<U+3000>b<U+2009>c<U+2028>"],
    ["a Hangul filler and a blank Braille pattern", "\u3164\u2800", "<U+3164><U+2800>"],
    ["a tag character", "a\u{e0061}", "a<U+E0061>"],
    ["a variation selector after a letter", "a\ufe0f", "a<U+FE0F>"],
    ["a trailing zero-width joiner", "👩\u200d", "👩<U+200D>"],
    ["a combining accent", "cafe\u0301", "cafe<U+0301>"],
  ])("uses U+ notation for %s", (_, text, shown) => {
    expect(visible(text)).toBe(shown);
  });

  it.each([
    "",
    "views:/pricing",
    "two words",
    "café",
    "Zürich 東京",
    "हिन्दी",
    "👩🏽\u200d💻 ❤\ufe0f",
    "a\\b<U+00A0>",
  ])("leaves visible text unchanged: %j", (text) => {
    expect(visible(text)).toBe(text);
  });
});
