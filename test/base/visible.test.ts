import { describe, expect, it } from "vitest";
import { visible } from "../../src/base/index.ts";

describe("escaping text for display", () => {
  it.each([
    ["visits\u00a0", "visits<U+00A0>"],
    ["vi\u200bsits", "vi<U+200B>sits"],
    ["\ufeffvisits", "<U+FEFF>visits"],
    ["vis\u00adits", "vis<U+00AD>its"],
    ["a\u202eb\u2066", "a<U+202E>b<U+2066>"],
    ["  a  b  ", "<U+0020><U+0020>a  b<U+0020><U+0020>"],
    [" ", "<U+0020>"],
    ["a\tb\u001b[2J", "a<U+0009>b<U+001B>[2J"],
    ["a\u3000b\u2009c\u2028", "a<U+3000>b<U+2009>c<U+2028>"],
    ["\u3164\u2800", "<U+3164><U+2800>"],
    ["a\u{e0061}", "a<U+E0061>"],
    ["a\ufe0f", "a<U+FE0F>"],
    ["👩\u200d", "👩<U+200D>"],
    ["cafe\u0301", "cafe<U+0301>"],
  ])("shows invisible characters as code points: %j", (text, shown) => {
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
