import { describe, expect, it } from "vitest";
import { BackgroundPace } from "../../src/node/decide/background-pace.ts";
import type { Background } from "../../src/state-machine/index.ts";
import type { PackedApplied } from "../../src/store/index.ts";

/** The pace reads no other fields. */
function applied(index: number, backlog: Background["backlog"]): PackedApplied {
  return { index, background: { nextDue: 0, backlog } } as PackedApplied;
}

describe("the pace of background work", () => {
  it("recognizes a hang after 200 ms, however long an apply before the backlog took", () => {
    const pace = new BackgroundPace();
    pace.applied(applied(1, undefined), { tookMs: 100, waitedMs: 100 }, 0);
    expect(pace.takeSlowDown(150, 1_150)).toBe(true);
    expect(pace.takeSlowDown(250, 1_250)).toBe(false);
  });

  it("keeps asking to slow down after a long apply of the backlog", () => {
    const pace = new BackgroundPace();
    pace.applied(applied(1, { counters: 0 }), { tookMs: 100, waitedMs: 100 }, 0);
    expect(pace.takeSlowDown(750, 1_750)).toBe(true);
    expect(pace.takeSlowDown(850, 1_850)).toBe(false);
  });
});
