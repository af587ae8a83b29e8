import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { INT64_MAX, INT64_MIN } from "../../../../src/base/index.ts";
import {
  idempotencyKeyProblem,
  idProblem,
  isInt64,
  keyProblem,
  utf8Bytes,
} from "../../../../src/state-machine/index.ts";
import { hasLoneSurrogate } from "../../../../src/state-machine/validate.ts";
import { anyText } from "../../../support/any-text.ts";
import { cases } from "../../../support/cases.ts";

const anyUnits = fc
  .array(fc.integer({ min: 0, max: 0xffff }), { maxLength: 20 })
  .map((units) => String.fromCharCode(...units));
const anyString = fc.oneof(anyText(), anyUnits);

describe("utf8Bytes", () => {
  it("equals the length that TextEncoder gives, for any string", async () => {
    await fc.assert(
      fc.property(anyString, (text) => utf8Bytes(text) === new TextEncoder().encode(text).length),
      { numRuns: cases(1_000) },
    );
  });
});

describe("hasLoneSurrogate", () => {
  it("is true exactly for the strings that do not survive a UTF-8 round trip", async () => {
    await fc.assert(
      fc.property(anyString, (text) => {
        // A text with a lone surrogate does not come back from UTF-8.
        const back = new TextDecoder("utf-8", { ignoreBOM: true }).decode(new TextEncoder().encode(text));
        return hasLoneSurrogate(text) === (back !== text);
      }),
      { numRuns: cases(1_000) },
    );
  });
});

describe("the validation of counter keys", () => {
  it.each([
    ["of one letter", "a"],
    ["with a colon", "items:acme"],
    ["with a date", "visits:2026-11-21"],
    ["of three dots", "..."],
    ["that starts with a dot", ".a"],
    ["with non-ASCII characters and a space", "größe/€ 😀"],
    ["of 512 ASCII characters", "a".repeat(512)],
    ["of 512 bytes in two-byte characters", "é".repeat(256)],
    ["of 512 bytes in emoji", "😀".repeat(128)],
    ["with URL delimiters", "/a?b=c#d%2F"],
    ["that starts with a byte order mark", "\u{feff}marked"],
  ])("accepts a key %s", (_, key) => {
    expect(keyProblem(key)).toBeUndefined();
  });

  it.each([
    ["is empty", "", /empty/],
    ["is a single dot", ".", /"\."/],
    ["is two dots", "..", /"\.\."/],
    ["has 513 ASCII characters", "a".repeat(513), /at most 512 bytes of UTF-8, but takes 513/],
    ["has 514 bytes in two-byte characters", "é".repeat(257), /takes 514/],
    ["has 513 bytes, mostly in emoji", `${"😀".repeat(128)}a`, /takes 513/],
    ["has a lone surrogate", "a\ud800", /surrogate/],
    ["has a reversed surrogate pair", "\udc00\ud800", /surrogate/],
    ["contains a line feed", "a\nb", /control characters \(one is at position 1\)/],
    ["is a NUL character", "\u0000", /control/],
    ["contains the control character DEL", "a\u007f", /control/],
    ["contains the control character U+0085", "a\u0085", /control/],
  ])("refuses a key that %s", (_, key, problem) => {
    expect(keyProblem(key)).toMatch(problem);
  });
});

describe("the validation of deduplication IDs", () => {
  it("accepts any printable ID of 1 to 512 bytes, including dots and spaces", () => {
    for (const id of ["m", ".", "..", " a b ", "\u{feff}", "é".repeat(256)])
      expect(idProblem(id)).toBeUndefined();
    expect(idProblem("")).toMatch(/empty/);
    expect(idProblem("é".repeat(257))).toMatch(/514/);
    expect(idProblem("\ud800")).toMatch(/surrogate/);
  });

  it.each([
    ["a line feed", "ada\n", 3],
    ["a NUL character", "\u0000", 0],
    ["a tab", "a\tb", 1],
    ["the control character DEL", "a\u007f", 1],
    ["the control character U+0085", "a\u0085", 1],
  ])("refuses an ID that contains %s, and reports its position", (_, id, at) => {
    expect(idProblem(id)).toBe(`must not contain control characters (one is at position ${at})`);
  });
});

describe("the validation of idempotency keys", () => {
  it("accepts printable ASCII keys of up to 255 characters", () => {
    for (const key of ["k", "8e03978e-40d5-43dd-bc93-6894a57f9324", "a b", "~".repeat(255)]) {
      expect(idempotencyKeyProblem(key)).toBeUndefined();
    }
  });

  it.each([
    ["is empty", "", /empty/],
    ["has 256 characters", "k".repeat(256), /at most 255 characters, but has 256/],
    ["is not ASCII", "größe", /ASCII/],
    ["contains a line feed", "a\nb", /ASCII/],
    ["ends with a line feed", "a\n", /ASCII/],
    ["starts with a space", " a", /space/],
    ["ends with a space", "a ", /space/],
  ])("refuses a key that %s", (_, key, problem) => {
    expect(idempotencyKeyProblem(key)).toMatch(problem);
  });
});

describe("isInt64", () => {
  it("accepts the smallest and the largest 64-bit integer, and nothing beyond them", () => {
    expect([INT64_MIN, 0n, INT64_MAX].every(isInt64)).toBe(true);
    expect([INT64_MIN - 1n, INT64_MAX + 1n].some(isInt64)).toBe(false);
    expect([INT64_MIN, INT64_MAX]).toEqual([-9223372036854775808n, 9223372036854775807n]);
  });
});
