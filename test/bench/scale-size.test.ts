import { expect, it } from "vitest";
import { measureSize } from "../../bench/scale/size.ts";
import { requires } from "../support/capability.ts";

it("gives 50,000 counters back as they came in, to the last digit", { timeout: 180_000 }, async (context) => {
  requires(context, "patience");
  const { isEqual, diskMegabytes, memoryMegabytes } = await measureSize({ counters: 50_000, nodes: 3 });
  expect(isEqual).toBe(true);
  expect(diskMegabytes).toBeGreaterThan(1);
  expect(memoryMegabytes).toBeLessThan(400);
});
