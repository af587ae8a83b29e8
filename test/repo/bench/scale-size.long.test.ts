import { expect, it } from "vitest";
import { measureSize } from "../../../bench/scale/size.ts";

it("the size benchmark loads 50,000 counters into three nodes, and reads back the same values", {
  timeout: 180_000,
}, async () => {
  const plan = { counters: 50_000, nodes: 3, seconds: 1 };
  const { isEqual, diskMegabytes, memoryMegabytes, loaded } = await measureSize(plan);
  expect(isEqual).toBe(true);
  expect(diskMegabytes).toBeGreaterThan(1);
  expect(memoryMegabytes).toBeLessThan(400);
  expect(loaded.increments).toBeGreaterThan(0);
  expect(loaded.diskMegabytes).toBeGreaterThan(1);
  expect(loaded.memoryMegabytes).toBeGreaterThanOrEqual(memoryMegabytes);
});
