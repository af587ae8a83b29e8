import { describe, expect, it } from "vitest";
import { BackgroundPace } from "../../src/node/decide/background-pace.ts";
import type { Background } from "../../src/state-machine/index.ts";
import type { PackedApplied } from "../../src/store/index.ts";

/** The pace reads no other fields. */
function applied(index: number, backlog: Background["backlog"]): PackedApplied {
  return { index, background: { nextDue: 0, backlog } } as PackedApplied;
}

describe("a lagging follower's request that the leader slow down the deletion of expired counters", () => {
  it("stops once the follower's current apply has run for over 200 ms and so counts as hung, even if an earlier ordinary apply was slow", () => {
    const pace = new BackgroundPace();
    pace.applied(applied(1, undefined), { tookMs: 100, waitedMs: 100 }, 0);
    expect(pace.takeSlowDown(150, 1_150)).toBe(true);
    expect(pace.takeSlowDown(250, 1_250)).toBe(false);
  });

  it("is still sent when the current apply has run for 750 ms, if the previous apply of expirations was slow too", () => {
    const pace = new BackgroundPace();
    pace.applied(applied(1, { counters: 0 }), { tookMs: 100, waitedMs: 100 }, 0);
    expect(pace.takeSlowDown(750, 1_750)).toBe(true);
    expect(pace.takeSlowDown(850, 1_850)).toBe(false);
  });
});
