import { describe, expect, it } from "vitest";
import { checkSum } from "../../../bench/overload/measure.ts";
import { summarize } from "../../../bench/overload/table.ts";

const STEP = { served: 100, refused: 50, timedOut: 2, failed: 3, unsent: 7, lagMs: 1, cores: 1 };

describe("the overload benchmark", () => {
  const rounds = [[{ ...STEP, served: 900, p50: 4 }], [{ ...STEP, served: 0 }], [{ ...STEP, p50: 8 }]];
  const loads = { rates: [200], seconds: 5 };

  it("reports the median and the range of the calls per second, including a round that served none", () => {
    expect(summarize(rounds, "served", loads)).toEqual([{ median: 20, min: 0, max: 180 }]);
  });

  it("takes latencies only from the rounds that served a call", () => {
    expect(summarize(rounds, "p50", loads)).toEqual([{ median: 6, min: 4, max: 8 }]);
  });

  it.each([200, 210])("accepts a sum of %i after 200 served calls and 10 of unknown outcome", (found) => {
    expect(() => checkSum(found, [STEP, STEP])).not.toThrow();
  });

  it.each([199, 211])("rejects a sum of %i after 200 served calls and 10 of unknown outcome", (found) => {
    expect(() => checkSum(found, [STEP, STEP])).toThrow(`${found}`);
  });
});
