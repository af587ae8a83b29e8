import { expect, it } from "vitest";
import { MIB } from "../../src/base/index.ts";
import { findSpareBytes } from "../../src/store/state/spare-memory.ts";

it.each([
  [512, 52, 0],
  [1_024, 128, 128],
  [1_024, 400, 0],
  [2_048, 128, 640],
])(
  "the spare memory budget is (RAM - cache - 640 MiB) / 2, and at least 0: %i MiB of RAM and a %i MiB cache give %i MiB",
  (memoryMib, cacheMib, spareMib) => {
    expect(findSpareBytes(cacheMib * MIB, memoryMib * MIB)).toBe(spareMib * MIB);
  },
);
