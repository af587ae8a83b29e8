import { expect, it } from "vitest";
import { countOf, formatBytes } from "../../src/base/index.ts";

it("formats sizes in binary units", () => {
  const sizes = [0, 1, 1_023, 1_024, 2 ** 20, 1_234_567_890];
  expect(sizes.map(formatBytes)).toEqual(["0 bytes", "1 byte", "1,023 bytes", "1 KiB", "1 MiB", "1.1 GiB"]);
});

it("formats a count with its noun in the singular or plural", () => {
  expect([0, 1, 2_500].map((count) => countOf(count, "key"))).toEqual(["0 keys", "1 key", "2,500 keys"]);
});
