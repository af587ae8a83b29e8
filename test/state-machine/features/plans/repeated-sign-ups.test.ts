import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { parseAnchorTime } from "../../../../src/state-machine/storage/periods/anchor-time.ts";

describe("parseAnchorTime", () => {
  it("agrees with Date.parse for random timestamps and dates from 1900 to 2500", () => {
    const prng = new Prng(1);
    for (let round = 0; round < 5_000; round++) {
      const time = Date.UTC(
        prng.between(1900, 2500),
        0,
        prng.between(1, 366),
        0,
        0,
        0,
        prng.between(0, 86_399_999),
      );
      const timestamp = new Date(time).toISOString();
      for (const anchor of [timestamp, timestamp.slice(0, 10)])
        expect(parseAnchorTime(anchor), anchor).toBe(Date.parse(anchor));
    }
  });

  it.for(["", "now", "2030-13-01", "2030-01-01T10:00"])("returns undefined for %j", (text) => {
    expect(parseAnchorTime(text)).toBeUndefined();
  });
});
