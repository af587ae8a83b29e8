import { describe, expect, it } from "vitest";
import { divideStopTimeout } from "../../../src/cli/serve/stop-times.ts";

describe("the stop timeout", () => {
  it.each([8_000, 300_000])("of %i ms gives each step before the port closes 500 ms", (timeoutMs) => {
    expect(divideStopTimeout(timeoutMs, 2).stepMs).toBe(500);
  });

  it("gives a single node no time for those steps", () => {
    expect(divideStopTimeout(8_000, 1)).toEqual({ transferMs: 4_000, stepMs: 0, lastResponsesMs: 2_000 });
  });

  it.each([500, 2_000, 8_000])("of %i ms leaves an eighth if every phase reaches its limit", (timeoutMs) => {
    const { transferMs, stepMs, lastResponsesMs } = divideStopTimeout(timeoutMs, 3);
    expect(timeoutMs - transferMs - 2 * stepMs - lastResponsesMs).toBe(timeoutMs / 8);
    expect(lastResponsesMs).toBeGreaterThanOrEqual(4 * stepMs);
  });
});
