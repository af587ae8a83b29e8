import { expect, it } from "vitest";
import { playWatchers } from "../../../bench/scale/watchers.ts";

it("50 watchers of a real cluster each receive all 1,050 increments, without gaps or overlaps", {
  timeout: 180_000,
}, async () => {
  const { total, events, memory } = await playWatchers({ seconds: 3, watchers: 50, rate: 350 });
  expect(total).toBe(1_050);
  // Each flush tells of many increments at once, or nothing would be gained.
  expect(events).toBeLessThan((50 * total) / 3);
  if (memory !== undefined) expect(memory.peak).toBeLessThan(memory.before + 200);
});
